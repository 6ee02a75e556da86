// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A stream ends with its run and the descendants of that run.

import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { begin, bytes, hawser, queueName, serve, until, type World, worldOf, write, writeAsOldRelease } from "./harness.js";

const beginChild = (world: World, runId: string, $parentRunId: string, $rootRunId = $parentRunId) =>
  begin(world, runId, { attributes: { $parentRunId, $rootRunId }, allowReservedAttributes: true });
const end = (world: World, runId: string) => write(world, runId, "run_cancelled");
const read = async (world: World, runId: string, name = runId) => text((await world.streams.get(runId, name)) as never);
const isDone = async (world: World, runId: string, name = runId) => (await world.streams.getInfo(runId, name)).done;

test("a stream waits for the descendants of its run, and for no other run", async () => {
  const world = worldOf("tree");
  await begin(world, "root");
  await begin(world, "unrelated");
  const parents = { run: "root", sibling: "root", nephew: "sibling", child: "run", grandchild: "child" };
  for (const [runId, parent] of Object.entries(parents)) await beginChild(world, runId, parent, "root");
  const live = read(world, "run");
  const page = "x".repeat(40_000);
  for (const runId of ["run", "child", "grandchild"]) {
    assert.equal(await isDone(world, "run"), false, runId);
    await world.streams.write("run", "run", page);
    await end(world, runId);
  }
  assert.deepEqual(await Promise.all([live, read(world, "run")]), Array(2).fill(page.repeat(3)));
  assert.deepEqual(await world.streams.getInfo("run", "run"), { tailIndex: 2, done: true });
  assert.equal((await world.streams.getChunks("run", "run")).done, true);
});

test("a stream waits for a child that an earlier release has saved", async () => {
  const world = worldOf("earlier");
  await writeAsOldRelease("earlier", "run", "run_created", "pending");
  await beginChild(world, "child", "run");
  await writeAsOldRelease("earlier", "child", "run_started", "running");
  await writeAsOldRelease("earlier", "run", "run_cancelled", "cancelled");
  assert.equal((await hawser.agent("earlier/runs/child").show()).version?.labels.parent, undefined);
  assert.equal(await isDone(world, "run"), false);
  await writeAsOldRelease("earlier", "child", "run_cancelled", "cancelled");
  assert.equal(await isDone(world, "run"), true);
});

test("a child reads the stream of its ended parent to the end", async (t) => {
  const got: string[] = [];
  const world = await serve(t, "reading", async (runId, world) => got.push(await read(world, runId, "strm_parent_user")));
  await beginChild(world, "wrun_child", await begin(world, "wrun_parent"));
  await world.streams.write("wrun_parent", "strm_parent_user", "all");
  await end(world, "wrun_parent");
  await world.queue(queueName, { runId: "wrun_child" });
  await until(() => got.length > 0);
  assert.deepEqual(got, ["all"]);
});

test("a step ends after the writes that the runtime has buffered", async (t) => {
  let tailIndex: number | undefined;
  const world = await serve(t, "buffered", async (runId, world) => {
    await write(world, runId, "step_started", "step", { stepName: "step", input: bytes });
    const drain = async () => {
      for (const chunk of "buffer") await world.streams.write(runId, "out", chunk);
    };
    const drained = drain();
    await write(world, runId, "step_completed", "step", { result: bytes });
    ({ tailIndex } = await world.streams.getInfo(runId, "out"));
    await drained;
  });
  await world.queue(queueName, { runId: await begin(world, "run") });
  await until(() => tailIndex !== undefined);
  assert.equal(tailIndex, 5);
});

test("a reader waits for a missing run only while its message is queued", async () => {
  const world = worldOf("missing");
  const stream = ["wrun_new", "strm_new_user"] as const;
  await assert.rejects(world.streams.get(...stream), { name: "WorkflowRunNotFoundError" });
  await world.queue(queueName, { runId: "wrun_new" });
  await (await world.streams.get(...stream)).cancel();
  assert.equal(await isDone(world, ...stream), false);
});

test("the stream of an expired run ends with its child", async () => {
  const world = worldOf("expired");
  const stream = ["wrun_parent", "strm_parent_user"] as const;
  await beginChild(world, "wrun_child", await begin(world, "wrun_parent"));
  await end(world, "wrun_parent");
  await hawser.agent("expired/runs/wrun_parent").delete();
  const live = await world.streams.get(...stream);
  await world.streams.write(...stream, "late");
  assert.equal(await isDone(world, ...stream), false);
  await end(world, "wrun_child");
  assert.equal(await isDone(world, ...stream), true);
  assert.deepEqual(await Promise.all([text(live as never), read(world, ...stream)]), ["late", "late"]);
});
