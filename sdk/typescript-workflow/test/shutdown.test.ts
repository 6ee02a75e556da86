// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Closing a World waits for the running steps, and starts no more.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Hawser } from "hawserdb";
import {
  begin,
  bytes,
  gate,
  type Handle,
  hawser,
  listen,
  namesBelow,
  queueName,
  relayTo,
  serve,
  until,
  worldOf,
  write,
} from "./harness.js";

const step = { stepName: "pay", input: bytes };

test("close waits for a step, and hands its run over before the next step", async (t) => {
  const [mayEnd, endStep] = gate();
  const log: string[] = [];
  // As the runtime does, this handler reads the log unless the result of a step contains the new events.
  const handlerOf =
    (server: string): Handle =>
    async (runId, world) => {
      let { data: events } = await world.events.list({ runId });
      while (events.length < 8) {
        const id = `step ${(events.length + 1) / 3}`;
        await write(world, runId, "step_started", id, step);
        log.push(`${server} ${id}`);
        await mayEnd;
        await world.events.list({ runId }); // a step may read its own run
        const result = await write(
          world,
          runId,
          "step_completed",
          id,
          { result: bytes },
          { sinceCursor: events.at(-1)?.eventId },
        );
        events = result.events ? [...events, ...result.events] : (await world.events.list({ runId })).data;
      }
    };
  const first = await serve(t, "steps", handlerOf("first"), { grace: Number.POSITIVE_INFINITY });
  await first.queue(queueName, { runId: await begin(first, "run") });
  await until(() => log.length === 1);
  const closed = first.close().then(() => log.push("closed"));
  await first.queue(queueName, { runId: await begin(first, "later") });
  log.push("step ends");
  endStep();
  await closed;
  assert.deepEqual(log.splice(0), ["first step 1", "step ends", "closed"]);
  await serve(t, "steps", handlerOf("second"));
  await until(async () => (await namesBelow("steps/queue")).length === 0);
  assert.deepEqual(log.sort(), ["second step 1", "second step 2", "second step 2"]);
});

test("a message that has lost its lock ends before its next step", async (t) => {
  const outcomes: string[] = [];
  const handle: Handle = async (runId, world, attempt) => {
    if (attempt > 1) return;
    const locks = await hawser.call("GET", "locks", { query: { prefix: "lost/queue" } });
    const { holdings } = locks.json() as { holdings: { holders: { lease: string }[] }[] };
    await hawser.call("DELETE", `leases/${holdings[0]?.holders[0]?.lease}`, { query: { namespace: undefined } });
    const isRefused = () =>
      world.events.list({ runId }).then(
        () => false,
        (error) => error.status === 503,
      );
    await until(isRefused);
    outcomes.push("refused");
  };
  const world = await serve(t, "lost", handle, { ttl: 10_000 });
  await world.queue(queueName, { runId: await begin(world, "run") });
  await until(() => outcomes.length > 0);
});

test("close returns at the end of the grace period, and may be repeated", async (t) => {
  const [hasBegun, begun] = gate();
  const [mayEnd, end] = gate();
  const hang = () => {
    begun();
    return mayEnd;
  };
  const world = await serve(t, "grace", hang, { grace: 10 });
  await world.queue(queueName, { runId: "run" });
  await hasBegun;
  await world.close();
  await world.close();
  assert.equal((await namesBelow("grace/queue")).length, 1);
  end();
  await until(async () => (await namesBelow("grace/queue")).length === 0);
  assert.throws(() => worldOf("grace", { grace: Number.NaN }), RangeError);
});

test("close waits for a step that the follower of another process has offered", async (t) => {
  const [hasBegun, begun] = gate();
  const [mayEnd, end] = gate();
  const { world, baseUrl } = await listen(
    t,
    "remote",
    async (runId, world) => {
      await write(world, runId, "step_started", "s", step);
      begun();
      await mayEnd;
      await write(world, runId, "step_completed", "s", { result: bytes });
    },
    { grace: Number.POSITIVE_INFINITY },
  );
  const follower = worldOf("remote", { baseUrl });
  await follower.queue(queueName, { runId: await begin(follower, "run") });
  await follower.start();
  await hasBegun;
  const status = world.close().then(async () => (await follower.steps.get("run", "s")).status);
  await follower.steps.get("run", "s");
  await follower.steps.get("run", "s");
  end();
  assert.equal(await status, "completed");
  await follower.close();
});

test("a step's result is saved after an outage that is longer than the client's timeout", async (t) => {
  const relay = await relayTo(hawser.url);
  relay.faults = Array(1000).fill("page");
  const error = await new Hawser({ url: relay.url, timeout: 50 })
    .agent("any")
    .show()
    .catch((reason) => reason);
  await relay[Symbol.asyncDispose]();
  const client = new Hawser(hawser.url);
  const flaky = worldOf("outage", { hawser: client });
  const attempts: number[] = [];
  const world = await serve(t, "outage", async (runId, _world, attempt) => {
    attempts.push(attempt);
    await write(flaky, runId, "step_started", "s", step);
    t.mock.method(client, "call", () => Promise.reject(error), { times: 1 });
    await write(flaky, runId, "step_completed", "s", { result: bytes });
  });
  await world.queue(queueName, { runId: await begin(world, "run") });
  await until(async () => (await namesBelow("outage/queue")).length === 0);
  assert.deepEqual([attempts, (await world.steps.get("run", "s")).status], [[1], "completed"]);
});
