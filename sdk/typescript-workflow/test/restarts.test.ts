// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A step that waits for another run outlasts any number of restarts. The folder trial tests this with the runtime.

import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { decodeRow, type Job } from "hawserdb/records";
import {
  begin,
  bytes,
  gate,
  type Handle,
  hawser,
  listen,
  namesBelow,
  queueName,
  until,
  type World,
  worldOf,
  write,
} from "./harness.js";

/** Returns the saved waits of the oldest job. */
async function waitsOf(prefix: string): Promise<string[] | undefined> {
  const [name = ""] = await namesBelow(`${prefix}/queue`);
  return decodeRow<Job<unknown>>(new TextDecoder().decode(await hawser.agent(name).load<Uint8Array>())).waits;
}

/** Ends the locks and the claims of all jobs, as their TTL would. */
async function expire(prefix: string): Promise<void> {
  for (const kind of ["locks", "claims"]) {
    for (const name of await namesBelow(`${prefix}/queue`)) {
      const { holders } = (await hawser.call("GET", `${kind}/${name}`)).json() as { holders: { lease: string }[] };
      for (const { lease } of holders) await hawser.call("DELETE", `leases/${lease}`, { query: { namespace: undefined } });
    }
  }
}

/** Starts a step as the runtime does, and calls its function. */
async function runStep(world: World, id: string, work: () => Promise<unknown>): Promise<void> {
  const isNew = !(await world.steps.list({ runId: "parent" })).data.some(({ stepId }) => stepId === id);
  await write(world, "parent", "step_started", id, { stepName: id, ...(isNew && { input: bytes }) });
  world.telemetry?.recordStepExecution?.(id);
  await work();
}

async function queueParent(prefix: string): Promise<World> {
  const world = worldOf(prefix);
  await begin(world, "child");
  await world.queue(queueName, { runId: await begin(world, "parent") });
  return world;
}

/** Starts a server, and abandons its message when `isReady` returns true. */
async function crash(t: TestContext, prefix: string, handle: Handle, isReady: () => Promise<boolean>): Promise<void> {
  const { world } = await listen(t, prefix, handle, { grace: 0 });
  await world.start();
  await until(isReady);
  await world.close();
  await expire(prefix);
}

const starts = async (world: World, id: string) => (await world.steps.get("parent", id)).attempt;

test("restarts count for a step that works, but not for a step that waits, or for their message", async (t) => {
  const world = await queueParent("restarts");
  const [hasEnded, end] = gate();
  t.after(end);
  const attempts: number[] = [];
  for (let restart = 1; restart <= 5; restart++) {
    let running = 0;
    const handle: Handle = async (_, world, attempt) => {
      attempts.push(attempt);
      const hang = () => {
        running++;
        return hasEnded;
      };
      const wait = async () => {
        if (restart < 4) await world.runs.waitForTerminalStatus?.("child", { timeoutMs: 1 });
        await hang();
      };
      await Promise.all([runStep(world, "waits", wait), runStep(world, "works", hang)]);
    };
    const expected = restart < 4 ? "waits" : undefined;
    await crash(t, "restarts", handle, async () => running === 2 && (await waitsOf("restarts"))?.join() === expected);
  }
  // The fourth start was interrupted before its wait, so the fifth start counts.
  assert.deepEqual([await starts(world, "waits"), await starts(world, "works")], [2, 5]);
  assert.deepEqual(attempts, [1, 2, 2, 2, 2]);
});

test("the end of the grace period is no error of a step that reads another run's stream", async (t) => {
  const world = await queueParent("reader");
  let refusal: { status?: number } | undefined;
  const handle: Handle = (_, world) =>
    runStep(world, "reads", async () => {
      await assert.rejects(text((await world.streams.get("child", "output")) as never));
      await write(world, "parent", "step_retrying", "reads", { error: bytes }).catch((error) => {
        refusal = error;
        throw error;
      });
    });
  const server = await listen(t, "reader", handle, { grace: 0 });
  await server.world.start();
  await until(async () => (await waitsOf("reader")) !== undefined);
  await server.world.close();
  await until(() => refusal !== undefined);
  assert.deepEqual([refusal?.status, (await world.steps.get("parent", "reads")).status], [503, "running"]);
  assert.deepEqual(await waitsOf("reader"), ["reads"]);
});

test("a message for a step that the server is running takes no slot", async (t) => {
  t.mock.method(console, "warn", () => {});
  const world = await queueParent("twice");
  const handled: string[] = [];
  const handle: Handle = async (runId, world) => {
    handled.push(runId);
    if (handled.length > 1) return;
    await runStep(world, "waits", async () => world.runs.waitForTerminalStatus?.("child"));
    await write(world, runId, "step_completed", "waits", { result: bytes });
  };
  const server = await listen(t, "twice", handle, { concurrency: 1, grace: 0 });
  const refusals = () => server.statuses.filter((status) => status === 409).length;
  await server.world.start();
  await until(async () => (await waitsOf("twice")) !== undefined);
  await expire("twice"); // as after an outage
  await until(() => refusals() > 0);
  assert.deepEqual(handled, ["parent"]);

  const { messageId } = await world.queue(queueName, { runId: "parent", stepId: "waits", stepName: "waits" });
  const isRefused = async () => {
    const job = `twice/queue/${messageId?.slice("msg_".length)}`;
    return (await fetch(server.baseUrl, { method: "POST", body: JSON.stringify({ job, queueName }) })).status === 409;
  };
  await until(isRefused);
  assert.deepEqual(handled, ["parent"]);
  await write(world, "child", "run_cancelled");
  await until(async () => (await namesBelow("twice/queue")).length === 0);
});
