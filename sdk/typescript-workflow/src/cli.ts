#!/usr/bin/env node
// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The command hawser-workflow.

import { parseArgs } from "node:util";
import { Hawser } from "hawserdb";
import { type DeploymentInfo, Deployments } from "./deployments.js";
import { defaultDeployment } from "./metadata.js";

const usage = `Usage:
  hawser-workflow deployments [--json]       list the deployments with their unfinished runs and servers
  hawser-workflow deployments --drained ID   exit with 0 if the deployment has no unfinished runs, and with 1 if it has
  hawser-workflow latest [ID]                show the latest deployment, or set it after a rollback

The command reads $HAWSER_URL and $HAWSER_WORKFLOW_PREFIX, as a server does. After an error it exits with 2.`;

function printTable(deployments: DeploymentInfo[]): void {
  const rows = deployments.map(({ deployment, latest, unfinished_runs, servers }) => [
    latest ? `${deployment} (latest)` : deployment,
    String(unfinished_runs),
    String(servers.length),
  ]);
  const width = Math.max(10, ...rows.map(([name = ""]) => name.length));
  for (const [name = "", runs = "", servers] of [["DEPLOYMENT", "UNFINISHED RUNS", "SERVERS"], ...rows]) {
    console.log(`${name.padEnd(width)}  ${runs.padEnd(15)}  ${servers}`);
  }
}

/** Runs the command, and returns its exit code. */
async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    options: { drained: { type: "string" }, json: { type: "boolean" }, help: { type: "boolean", short: "h" } },
    allowPositionals: true,
  });
  if (values.help) {
    console.log(usage);
    return 0;
  }
  const [command, id, ...rest] = positionals;
  const prefix = process.env.HAWSER_WORKFLOW_PREFIX || "workflow";
  const deployments = new Deployments(new Hawser(), prefix);

  if (command === "latest" && rest.length === 0 && Object.keys(values).length === 0) {
    if (id !== undefined) await deployments.setLatest(id);
    const latest = await deployments.latest();
    if (!latest) throw new Error(`no named deployment has started under ${prefix}`);
    console.log(latest);
    return 0;
  }
  if (command !== "deployments" || id !== undefined || values.drained === "") throw new Error(`invalid arguments\n\n${usage}`);

  const all = await deployments.list();
  if (values.drained === undefined) {
    if (values.json) console.log(JSON.stringify(all, null, 2));
    else printTable(all);
    return 0;
  }
  const found = all.find(({ deployment }) => deployment === values.drained);
  // The default deployment is listed only while it has unfinished runs or servers.
  const isKnown = found || (values.drained === defaultDeployment && (await deployments.isPrefixUsed()));
  if (!isKnown) throw new Error(`the deployment ${values.drained} is unknown under ${prefix}; check the name and the prefix`);
  const count = found?.unfinished_runs ?? 0;
  console.log(`${values.drained} has ${count} unfinished ${count === 1 ? "run" : "runs"}`);
  return count > 0 ? 1 : 0;
}

process.exitCode = await main().catch((error: Error) => {
  console.error(`hawser-workflow: ${error.message}`);
  return 2;
});
