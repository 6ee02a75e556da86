// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A message that waits for another run holds no slot.

import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { Jobs } from "hawserdb/records";
import { Follower } from "../src/follower.js";
import type { Message } from "../src/queue.js";
import {
  begin,
  bytes,
  type Handle,
  hawser,
  listen,
  namesBelow,
  queueName,
  serve,
  until,
  type World,
  worldOf,
  write,
} from "./harness.js";

const none = { resolveData: "none" } as const;

const ways: Record<string, (world: World, child: string) => Promise<unknown>> = {
  async waiting(world, child) {
    while ((await world.runs.waitForTerminalStatus?.(child, none))?.status !== "completed");
  },
  polling: (world, child) => until(async () => (await world.runs.get(child, none)).status === "completed", 300),
  reading: async (world, child) => text((await world.streams.get(child, `output of ${child}`)) as never),
};

/** Returns a handler for which each parent starts a child, and waits for it. */
function family(wait: (world: World, child: string) => Promise<unknown>): Handle {
  return async (runId, world) => {
    if (runId.startsWith("parent")) {
      const child = await begin(world, `child of ${runId}`);
      await world.queue(queueName, { runId: child });
      await wait(world, child);
    }
    await world.streams.close(runId, `output of ${runId}`);
    await write(world, runId, "run_completed", undefined, { output: bytes });
  };
}

async function queueParents(prefix: string, count: number): Promise<void> {
  const world = worldOf(prefix);
  for (let i = 0; i < count; i++) await world.queue(queueName, { runId: await begin(world, `parent ${i}`) });
}

const completed = async (prefix: string) => (await namesBelow(`${prefix}/runs`, ["status=completed"])).length;

for (const [way, wait] of Object.entries(ways)) {
  test(`parents that are ${way} leave the only slot to their children`, async (t) => {
    await queueParents(way, 2);
    await serve(t, way, family(wait), { concurrency: 1, grace: 0 });
    await until(async () => (await completed(way)) === 4, 120);
  });
}

test("at the limit of waits, the awaited runs still run, and other runs pause", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  let [waiting, most] = [0, 0];
  const wait = async (world: World, child: string) => {
    most = Math.max(most, ++waiting);
    await ways.waiting?.(world, child);
    waiting--;
  };
  await queueParents("limit", 4);
  const { baseUrl } = await listen(t, "limit", family(wait));
  const stop = new AbortController();
  const follower = new Follower({ baseUrl, maxWaiting: 2, pausePerWait: 600_000, signal: stop.signal });
  const jobs = new Jobs<Message>(hawser, "limit/queue", { concurrency: 1, onError: assert.ifError });
  const following = jobs.follow((...args) => follower.offer(...args), stop.signal);
  await until(async () => (await completed("limit")) === 8 && (await namesBelow("limit/queue")).length === 0, 120);
  stop.abort();
  await following;
  assert.equal(most, 2);
  assert.match(warn.mock.calls[0]?.arguments[0], /2 messages wait for other runs/);
});

test("above the limit of waits, a run that the awaited runs need still gets its turn", async (t) => {
  t.mock.method(console, "warn", () => {});
  const parents = 4;
  // The children wait without a message, as for a hook, until a run that no message awaits completes them.
  const handle: Handle = async (runId, world) => {
    if (runId === "approver") {
      for (let i = 0; i < parents; i++) await write(world, `child of parent ${i}`, "run_completed", undefined, { output: bytes });
    } else await ways.waiting?.(world, await begin(world, `child of ${runId}`));
  };
  await queueParents("above", parents);
  const { baseUrl, world } = await listen(t, "above", handle);
  const stop = new AbortController();
  const follower = new Follower({ baseUrl, maxWaiting: 2, pausePerWait: 50, signal: stop.signal });
  const jobs = new Jobs<Message>(hawser, "above/queue", { concurrency: 1, onError: () => {} });
  const following = jobs.follow((...args) => follower.offer(...args), stop.signal);
  t.after(() => Promise.all([stop.abort(), following]));
  await until(async () => (await namesBelow("above/runs")).length === 2 * parents, 120);
  await world.queue(queueName, { runId: await begin(world, "approver") });
  await until(async () => (await namesBelow("above/queue")).length === 0, 120);
});

test("a message keeps its slot if it only reads another run once, or reads an ended run", async (t) => {
  const world = worldOf("busy");
  await begin(world, "open");
  await write(world, await begin(world, "ended"), "run_cancelled");
  const server = await listen(t, "busy", async (runId, world) => {
    for (const id of ["open", "ended", "ended", runId, runId]) await world.runs.get(id, none);
    await world.runs.waitForTerminalStatus?.("ended");
  });
  await world.queue(queueName, { runId: await begin(world, "run") });
  await server.world.start();
  await until(() => server.statuses.length > 0);
  assert.deepEqual(server.statuses, [204]);
});

test("a wait ends with the run, its timeout, its signal or the World", async () => {
  const world = worldOf("ends");
  const wait = async (id: string, params = {}) => (await world.runs.waitForTerminalStatus?.(id, params))?.status;
  await assert.rejects(wait("missing"), { name: "WorkflowRunNotFoundError" });
  await write(world, "run", "run_created", undefined, { deploymentId: "hawser", workflowName: "order", input: bytes });
  assert.equal(await wait("run", { timeoutMs: 20 }), "pending");
  assert.equal(await wait("run", { signal: AbortSignal.timeout(20) }), "pending");
  const status = wait("run");
  await write(world, "run", "run_started");
  await write(world, "run", "run_cancelled");
  assert.equal(await status, "cancelled");
  const interrupted = wait(await begin(world, "other"));
  await world.close();
  assert.equal(await interrupted, "running");
});
