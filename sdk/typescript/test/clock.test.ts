// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { test } from "node:test";
import { Hawser, type ServeStep } from "../src/index.js";
import { startCluster } from "../src/testing.js";
import { ClusterClock } from "../src/transport/clock.js";
import { until } from "./relay.js";

const day = 86_400_000;
const slack = 600_000; // the time that the test may take on a busy machine

test("sleepFor counts from an advance of the test clock during the step, and a later advance wakes the agent", async (t) => {
  const node = await startCluster(1, ["--test-clock"]);
  t.after(node.stop);
  const hawser = new Hawser({ url: node.url, timeout: 120_000 });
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

test("the estimate is current only after a recent report, without a suspension or a test clock", (t) => {
  let [steady, wall] = [0, 1_000_000];
  t.mock.method(performance, "now", () => steady);
  t.mock.method(Date, "now", () => wall);
  const clock = new ClusterClock(() => Promise.reject(new Error("no request is expected")));
  const isCurrentAfter = (running: number, suspended: number) => {
    clock.observe(wall, steady);
    steady += running;
    wall += running + suspended;
    return clock.isCurrent;
  };
  assert.equal(clock.isCurrent, false);
  assert.deepEqual([isCurrentAfter(5000, 0), isCurrentAfter(60_000, 0), isCurrentAfter(10, 3000)], [true, false, false]);
  clock.observeHeaders(new Headers({ "Test-Clock": String(wall) }), steady);
  assert.equal(isCurrentAfter(0, 0), false);
});
