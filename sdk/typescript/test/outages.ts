// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs a command against three nodes in $HAWSER_URL, whose leader is killed again and again.
//
//   node outages.js COMMAND [ARGUMENT...]    fails if the command fails, or causes fewer than $TEST_MIN_KILLS (3) kills

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { startServer } from "../src/testing.js";
import { until } from "./relay.js";

// Kills follow the growth of the log, so that a command causes `minKills` on a machine of any speed. Each gap has this
// many entries more than the previous one. A killed worker's lease thus expires, although each new leader extends it.
const gapIncrease = 50;
const minInterval = 5000; // ms between the later kills, so that a command with many writes is not mostly without a leader
const minKills = Number(process.env.TEST_MIN_KILLS ?? 3);

const cluster = await startServer({ nodes: 3 });
const [urls, pids] = [cluster.url.split(","), [...cluster.pids]];
const restarted = new Map<number, ChildProcess>();
const [program, ...args] = process.argv.slice(2) as [string, ...string[]];
const command = spawn(program, args, { stdio: "inherit", env: { ...process.env, HAWSER_URL: cluster.url } });
const isRunning = () => command.exitCode === null && command.signalCode === null;
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => command.kill()); // the code below then stops the nodes

interface Status {
  commit_index: number;
  members: { leader: boolean; http_address: string }[];
}

/** Returns the cluster's status if the log has reached `index` and all nodes are ready. */
async function statusAt(index: number): Promise<Status | undefined> {
  const status = (await cluster.call("GET", "cluster", { query: { namespace: undefined } })).json() as Status;
  if (status.commit_index < index) return undefined;
  for (const url of urls) if (!(await fetch(`${url}/readyz`)).ok) return undefined;
  return status;
}

let kills = 0;
let nextKill = gapIncrease;
for (; isRunning(); await sleep(250)) {
  const status = await statusAt(nextKill).catch(() => undefined);
  const node = urls.indexOf(`http://${status?.members.find((member) => member.leader)?.http_address}`);
  if (!status || node < 0 || !isRunning()) continue;
  const [hawser, ...flags] = readFileSync(`/proc/${pids[node]}/cmdline`, "utf8").split("\0").slice(0, -1);
  process.kill(pids[node] as number, "SIGKILL");
  kills++;
  nextKill = status.commit_index + (kills + 1) * gapIncrease;
  await until(() => !existsSync(`/proc/${pids[node]}`), 120); // the node's ports and directory are then free
  const again = spawn(hawser as string, flags, { stdio: ["pipe", "ignore", "ignore"] }); // the node exits when its stdin closes
  restarted.set(node, again);
  pids[node] = again.pid as number;
  if (kills >= minKills) await sleep(minInterval);
}
await Promise.all([...restarted.values()].map((node) => node.kill() && once(node, "exit")));
await cluster.stop();
console.log(`the leader was killed ${kills} times`);
process.exitCode = command.exitCode === 0 && kills >= minKills ? 0 : 1;
