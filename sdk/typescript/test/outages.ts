// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs a command against three nodes in $HAWSER_URL, whose leader is killed again and again.
//
//   node outages.js COMMAND [ARGUMENT...]    fails if the command fails, or ends before the third kill

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { startServer } from "../src/testing.js";

const period = 5000; // ms between a node's restart and the next kill
// A new leader gives every lease its whole TTL again. Without a longer pause, the lease of a killed worker would never end.
const longPeriod = 20_000;

const cluster = await startServer({ nodes: 3 });
const [urls, pids] = [cluster.url.split(","), [...cluster.pids]];
const restarted = new Map<number, ChildProcess>();
const [program, ...args] = process.argv.slice(2) as [string, ...string[]];
const command = spawn(program, args, { stdio: "inherit", env: { ...process.env, HAWSER_URL: cluster.url } });
const isRunning = () => command.exitCode === null && command.signalCode === null;
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => command.kill()); // the code below then stops the nodes

/** Returns the index of the leader, or -1 unless all nodes are ready. */
async function leader(): Promise<number> {
  for (const url of urls) if (!(await fetch(`${url}/readyz`)).ok) return -1;
  const answer = await cluster.call("GET", "cluster", { query: { namespace: undefined } });
  const { members } = answer.json() as { members: { leader: boolean; http_address: string }[] };
  return urls.indexOf(`http://${members.find((member) => member.leader)?.http_address}`);
}

let kills = 0;
for (await sleep(period); isRunning(); await sleep(kills > 0 && kills % 3 === 0 ? longPeriod : period)) {
  const node = await leader().catch(() => -1);
  if (node < 0 || !isRunning()) continue;
  const [hawser, ...flags] = readFileSync(`/proc/${pids[node]}/cmdline`, "utf8").split("\0").slice(0, -1);
  process.kill(pids[node] as number, "SIGKILL");
  kills++;
  await sleep(500); // wait until the killed node's ports and directory are free
  const again = spawn(hawser as string, flags, { stdio: ["pipe", "ignore", "ignore"] }); // the node exits when its stdin closes
  restarted.set(node, again);
  pids[node] = again.pid as number;
}
await Promise.all([...restarted.values()].map((node) => node.kill() && once(node, "exit")));
await cluster.stop();
console.log(`the leader was killed ${kills} times`);
process.exitCode = command.exitCode === 0 && kills >= 3 ? 0 : 1;
