// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { findProgram } from "../src/base/program.js";
import { Hawser, type ServeStep } from "../src/index.js";
import { freeBase } from "../src/testing.js";
import { until } from "./relay.js";

const day = 86_400_000;
const slack = 600_000; // the time that the test may take on a busy machine

/** Runs `hawser dev --test-clock`, on other ports if another test has taken the first ones. */
async function startNode() {
  for (let attempt = 0; attempt < 20; attempt++) {
    const base = await freeBase(1);
    const dev = spawn(findProgram(), ["dev", "--test-clock", "--base-port", String(base)], {
      stdio: ["ignore", "pipe", "ignore"],
    });
    const ended = once(dev, "exit");
    await Promise.race([once(dev.stdout, "data"), ended]); // the command prints nothing until the node is ready
    if (dev.exitCode !== null) continue;
    return {
      hawser: new Hawser({ url: `http://127.0.0.1:${base + 60}`, timeout: 120_000 }),
      async [Symbol.asyncDispose]() {
        dev.kill("SIGINT");
        await ended;
      },
    };
  }
  throw new Error("hawser dev --test-clock does not start");
}

test("sleepFor counts from an advance of the test clock during the step, and a later advance wakes the agent", async () => {
  await using node = await startNode();
  const { hawser } = node;
  const advance = async (by_ms: number) => {
    const answer = await hawser.call("POST", "clock/advance", {
      query: { namespace: undefined },
      body: JSON.stringify({ by_ms }),
    });
    return (answer.json() as { time_ms: number }).time_ms;
  };
  const step: ServeStep<boolean[]> = async (turn) => {
    turn.state.push(turn.woke);
    if (!(await turn.receive())) return;
    await advance(10 * day);
    turn.sleepFor(day);
  };
  const agent = hawser.agent("chat/a");
  await agent.save([]);
  await agent.send("hello");
  const stop = new AbortController();
  const served = hawser.serve("chat", step, { start: [], ttl: 120_000, signal: stop.signal });
  try {
    await until(async () => (await agent.load<boolean[]>()).length > 0 && !(await agent.show()).owner);
    assert.deepEqual(await agent.load(), [false]);
    const left = Number((await agent.show()).version?.labels["hawser.wake"]) - (await advance(0));
    assert.ok(day - slack < left && left < day + 1000, `the agent wakes in ${left} ms`);
    await advance(day);
    await until(async () => (await agent.load<boolean[]>()).length > 1);
    assert.deepEqual(await agent.load(), [false, true]);
  } finally {
    stop.abort();
    await served;
  }
});
