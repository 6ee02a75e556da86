// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { Hawser } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import * as aged from "./aged.js";
import { Random } from "./random.js";

const agents = Number(process.env.HAWSER_KILLS || 4);
const together = 8; // the number of agents that share one cluster
const program = fileURLToPath(new URL("../examples/researcher.js", import.meta.url));
const topics = ["ropes", "knots", "anchors", "chains"];
const random = new Random();

/** Runs the example, and calls `onLine` with each line of its output. */
function run(url: string, namespace: string, onLine: (line: string) => void) {
  const env = { ...process.env, HAWSER_URL: url, HAWSER_NAMESPACE: namespace };
  const started = spawn(process.execPath, [program, "30"], { env, stdio: ["ignore", "pipe", "inherit"] });
  createInterface({ input: started.stdout }).on("line", onLine);
  return { started, exit: once(started, "close") };
}

/** Kills the example at a random time, lets another process finish, and returns the counts. */
async function survive(hawser: Server, namespace: string, onLine: () => void): Promise<{ killed: number; repeated: number }> {
  const lines: string[] = [];
  const moment = 1 + random.below(2 * topics.length - 1); // the output line after which the process is killed; never the line of the last search
  const delay = random.below(30);
  const first = run(hawser.url, namespace, (line) => {
    onLine();
    if (lines.push(line) === moment) setTimeout(() => first.started.kill("SIGKILL"), delay);
  });
  const [, signal] = await first.exit; // there is no signal if the process finished before it was killed
  const second = run(hawser.url, namespace, (line) => {
    onLine();
    lines.push(line);
  });
  assert.deepEqual(await second.exit, [0, null]);

  // Check that no effect ran again after it finished, and that the journal recorded every attempt.
  const client = new Hawser({ url: hawser.url, namespace });
  const agent = client.agent("crew/researcher");
  let searches = 0;
  for (const [i, topic] of topics.entries()) {
    const places = lines.flatMap((line, place) => (line === `searching ${topic}` ? [place] : []));
    const known = lines.findIndex((line) => line === `noted ${topic}` || line === `searching ${topics[i + 1]}`);
    assert.ok(places.length > 0 && (known < 0 || places.every((place) => place < known)), lines.join("\n"));
    const answer = await client.call("GET", "effects/crew/researcher", { query: { id: `search ${topic}` } });
    const [effect] = (answer.json() as { effects: { attempts: number }[] }).effects;
    assert.ok(places.length <= (effect?.attempts ?? 0), lines.join("\n"));
    searches += places.length;
  }
  // No step was lost, and none was done twice.
  for (let version = 1; version <= topics.length; version++) {
    const { notes, todo } = await agent.load<{ notes: object; todo: string[] }>({ version: aged.version(version) });
    assert.deepEqual([Object.keys(notes), todo], [topics.slice(0, version), topics.slice(version)]);
  }
  assert.deepEqual(Object.keys((await agent.load<{ notes: object }>()).notes), topics);
  return { killed: signal ? 1 : 0, repeated: searches - topics.length };
}

test("the example survives kill -9 while the leader dies; HAWSER_KILLS says how often", {
  timeout: 60_000 + agents * 30_000,
}, async (t) => {
  const sum = { killed: 0, repeated: 0 };
  for (let rest = agents; rest > 0; rest -= together) {
    const hawser = await startServer({ nodes: 3 });
    const count = Math.min(rest, together);
    let left = 1 + random.below(count * topics.length); // the number of output lines after which the leader is killed
    let death: Promise<void> | undefined;
    const onLine = () => {
      if (--left === 0) death = hawser.killLeader();
    };
    const agents = Array.from({ length: count }, () => survive(hawser, aged.namespace(), onLine));
    for (const { killed, repeated } of await Promise.all(agents)) {
      sum.killed += killed;
      sum.repeated += repeated;
    }
    assert.ok(death);
    await death;
    await hawser.stop();
  }
  assert.ok(sum.killed > 0);
  t.diagnostic(`${sum.killed} of ${agents} agents killed before their end, and the leader of each`);
  t.diagnostic(`0 finished effects ran again, 0 steps lost, ${sum.repeated} searches cut short and repeated`);
});
