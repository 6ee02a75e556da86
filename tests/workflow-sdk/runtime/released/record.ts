// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Records waiting runs as this tree stores them. Run it in the folder trial:
//
//   node released/record.ts COMMIT

import "./past.ts";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { start } from "workflow/api";
import { getWorld } from "workflow/runtime";
import { type Server, startServer } from "../../../../sdk/typescript/dist/src/testing.js";
import { AppServer, build, until, workflowOf } from "../app.ts";
import { fileOf, pathOf, type Recording, type Sequel, type StoredAgent } from "./recording.ts";

const approved = (token: string) => [`${token} before done`, "approved", `${token} after done`];
const parts = [0, 1, 2, 3, 4].map((i) => `part ${i}`);

/** The workflows in the order of their start. Each is recorded when its log contains `count` events of the type `event`. */
const cases: (Sequel & { workflow: string; event: string; count?: number })[] = [
  { workflow: "finished", event: "run_completed", calls: [], result: "finished done" },
  { workflow: "approval", event: "hook_created", token: "approval", calls: ["approval after"], result: approved("approval") },
  { workflow: "nap", event: "wait_created", calls: ["nap after"], result: ["nap before done", "nap after done"] },
  { workflow: "hibernation", event: "wait_created", needsWakeUp: true, calls: ["hibernation"], result: "hibernation done" },
  { workflow: "retry", event: "step_retrying", calls: ["retry"], result: 2 },
  { workflow: "stream", event: "hook_created", token: "stream", calls: [], chunks: ["a", "b", "approved"], result: "streamed" },
  {
    workflow: "parent",
    event: "step_started",
    count: 2,
    token: "child",
    calls: ["child after", "parent"],
    result: [approved("child"), "parent done"],
  },
  { workflow: "fanOut", event: "step_created", count: 5, calls: parts, result: parts.map((part) => `${part} done`) },
];

async function agentsOf(hawser: Server): Promise<StoredAgent[]> {
  const agents: StoredAgent[] = [];
  for await (const { agent: name, version } of hawser.agents({ prefix: "workflow" })) {
    if (!version) continue;
    const loaded = await hawser.agent(name).load();
    const state = loaded instanceof Uint8Array ? new TextDecoder().decode(loaded) : JSON.stringify(loaded);
    agents.push({
      name,
      contentType: version.content_type,
      labels: version.labels,
      tags: version.tags,
      order: version.order,
      state,
    });
  }
  return agents;
}

const commit = process.argv[2];
if (!commit) throw new Error("usage: node released/record.ts COMMIT");
const source = readFileSync("released/flows.ts", "utf8");
writeFileSync(`workflows/${fileOf(commit)}.ts`, source);
writeFileSync("guide.ts", 'import { getWorld } from "workflow/runtime";\nawait (await getWorld()).start?.();\n');
build();

const hawser = await startServer();
const env: Recording["env"] = {};
Object.assign(process.env, env, { HAWSER_URL: hawser.url, WORKFLOW_TARGET_WORLD: "@hawserdb/workflow" });
const world = await getWorld();
const server = new AppServer({ IS_RECORDING: "1" }, () => {}, ["--import", "./released/past.ts", "server.ts"]);
try {
  await server.ready;
  const runs: Recording["runs"] = [];
  for (const { event, count = 1, ...sequel } of cases) {
    const { runId } = await start(workflowOf(fileOf(commit), sequel.workflow), []);
    const events = async () => (await world.events.list({ runId })).data.filter(({ eventType }) => eventType === event);
    await until(`${event} of ${sequel.workflow}`, async () => (await events()).length >= count);
    const { token } = sequel;
    if (token) await until(`the hook ${token}`, () => world.hooks.getByToken(token).catch(() => undefined));
    runs.push({ ...sequel, runId });
  }
  await server.stop();
  const { runId } = await start(workflowOf(fileOf(commit), "pending"), []);
  runs.push({ workflow: "pending", runId, calls: ["pending"], result: "pending done" });

  const recording: Recording = { source, env, runs, agents: await agentsOf(hawser) };
  mkdirSync(new URL(".", pathOf(commit)), { recursive: true });
  writeFileSync(pathOf(commit), gzipSync(JSON.stringify(recording, null, 1)), { flag: "wx" });
} finally {
  await server.stop();
  await hawser.stop();
}
