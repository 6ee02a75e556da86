// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A step stays with its message, and only failed deliveries count. The folder trial tests this with the runtime.

import assert from "node:assert/strict";
import { test } from "node:test";
import { begin, bytes, hawser, namesBelow, queueName, serve, until, worldOf, write } from "./harness.js";

for (const [prefix, options] of Object.entries({ unkeyed: {}, keyed: { idempotencyKey: "timer" } })) {
  test(`a running step stays with its ${prefix} message until that message leaves the queue`, async () => {
    const [owner, other] = [worldOf(prefix), worldOf(prefix)];
    const runId = await begin(owner, "run");
    const { messageId: ownerMessageId } = await owner.queue(queueName, { runId }, options);
    const start = (id: string, fields = {}) => write(other, runId, "step_started", id, fields);
    for (const id of ["long", "retried"])
      await write(owner, runId, "step_started", id, { stepName: id, input: bytes, ownerMessageId });
    await assert.rejects(start("long"), { name: "TooEarlyError" });
    assert.equal((await start("long", { ownerMessageId })).step?.attempt, 2);

    await write(owner, runId, "step_retrying", "retried", { error: bytes });
    assert.equal((await start("retried")).step?.attempt, 2);

    for (const name of await namesBelow(`${prefix}/queue`)) await hawser.agent(name).delete();
    await other.queue(queueName, { runId, stepId: "long", stepName: "long" });
    assert.equal((await start("long")).step?.attempt, 3);
  });
}

test("a delay restarts the count of attempts, but the message of a run has only one first attempt", async (t) => {
  t.mock.method(console, "error", () => {});
  const attempts: Record<string, number[]> = { step: [], run: [] };
  const world = await serve(t, "delays", async (runId, _, attempt) => {
    const deliveries = attempts[runId]?.push(attempt);
    if (deliveries === 3) throw new Error("injected");
    return deliveries === 5 ? undefined : { timeoutSeconds: 0 };
  });
  await world.queue(queueName, { runId: "step", stepId: "poll", stepName: "poll" });
  await world.queue(queueName, { runId: "run" });
  await until(async () => (await namesBelow("delays/queue")).length === 0);
  assert.deepEqual(attempts, { step: [1, 1, 1, 2, 1], run: [1, 2, 2, 3, 2] });
});

test("the retry of a step survives a message that has skipped the step", async (t) => {
  const message = { runId: "run", stepId: "step", stepName: "step" };
  const attempts: number[] = [];
  const world = await serve(t, "skipped", async (runId, world, attempt) => {
    if (attempts.push(attempt) > 1) return write(world, runId, "step_completed", "step", { result: bytes });
    await write(world, runId, "step_retrying", "step", { error: bytes });
    return world.queue(queueName, message, { idempotencyKey: "step" });
  });
  await write(world, await begin(world, "run"), "step_started", "step", { stepName: "step", input: bytes });
  await world.queue(queueName, message, { idempotencyKey: "step" });
  await until(async () => (await namesBelow("skipped/queue")).length === 0);
  assert.deepEqual(attempts, [1, 1]);
});
