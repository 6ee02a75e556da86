// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs are found by their tags, and expire with their streams. Runs without tags stay listed.

import assert from "node:assert/strict";
import { test } from "node:test";
import type { ListWorkflowRunsParams } from "@workflow/world";
import { Hawser } from "hawserdb";
import { Jobs } from "hawserdb/records";
import { Catalog } from "../src/catalog.js";
import {
  begin,
  bytes,
  hawser,
  namesBelow,
  queueName,
  serve,
  until,
  type World,
  worldOf,
  write,
  writeAsOldRelease,
} from "./harness.js";

/** Returns the ids of all pages. */
async function listed(world: World, { pagination, ...filter }: ListWorkflowRunsParams = {}): Promise<string[]> {
  const ids = [];
  for (let cursor = {}; ;) {
    const page = await world.runs.list({ ...filter, resolveData: "none", pagination: { limit: 2, ...pagination, ...cursor } });
    ids.push(...page.data.map(({ runId }) => runId));
    if (!page.hasMore) return ids;
    cursor = { cursor: page.cursor };
  }
}

/** Returns a run id. Three consecutive ids have the same time. */
const idOf = (i: number) => `wrun_01HZ0000${String(Math.floor(i / 3)).padStart(2, "0")}${String(i).padStart(16, "0")}`;

const labelsOf = async (name: string) => (await hawser.agent(name).show()).version?.labels ?? {};

test("every filter returns the same pages from the index as from the names", async (t) => {
  const client = new Hawser(hawser.url);
  const world = worldOf("pages", { hawser: client });
  const runs = Array.from({ length: 14 }, (_, i) => ({
    id: idOf(i),
    workflowName: i % 2 ? "order" : "é".repeat(300),
    status: i % 5 === 0 ? "cancelled" : i % 5 === 1 ? "failed" : "running",
  }));
  for (const { id, workflowName, status } of runs.toReversed()) {
    await begin(world, id, { workflowName });
    if (status !== "running") await write(world, id, `run_${status}`, undefined, { error: bytes });
  }
  const call = t.mock.method(client, "call");
  await world.runs.list({ status: "failed", pagination: { limit: 1 } });
  const queries = call.mock.calls
    .filter(({ arguments: [, path] }) => path === "agents")
    .map((each) => each.arguments[2]?.query?.tag);
  assert.deepEqual(queries, [["status=failed"]]);

  for (const isIndexed of [true, false]) {
    if (!isIndexed) await hawser.agent("pages/index").delete();
    for (const status of [undefined, ["running"], ["cancelled", "running"], ["pending"]] as ListWorkflowRunsParams["status"][]) {
      for (const workflowName of [undefined, "é".repeat(300)]) {
        const filter = { ...(status && { status }), ...(workflowName && { workflowName }) };
        const matching = runs.filter(
          (run) => (!status || status.includes(run.status as never)) && (workflowName ?? run.workflowName) === run.workflowName,
        );
        const ids = matching.map(({ id }) => id);
        assert.deepEqual(await listed(world, filter), ids.toReversed());
        assert.deepEqual(await listed(world, { ...filter, pagination: { sortOrder: "asc", limit: 5 } }), ids);
      }
    }
  }
  await assert.rejects(world.runs.list({ pagination: { cursor: "no cursor" } }), { status: 400 });
});

test("runs without tags are listed before and after a server has tagged them", async (t) => {
  const [done, open, recent, late] = [0, 3, 6, 9].map(idOf) as [string, string, string, string];
  for (const runId of [done, open]) await writeAsOldRelease("old", runId, "run_created", "pending");
  await writeAsOldRelease("old", done, "run_cancelled", "cancelled");
  const jobs = new Jobs(hawser, "old/queue", { onError: assert.ifError });
  for (const runId of [done, open]) await jobs.add({ queueName, message: { runId } }, { key: runId, delay: 86_400_000 });
  const world = worldOf("old", { deployment: "v1" });
  await begin(world, recent);
  assert.deepEqual(await listed(world), [recent, open, done]);

  const server = await serve(t, "old", async () => {}, { deployment: "v1" });
  await until(async () => (await namesBelow("old/queue")).length === 1);
  await server.close();
  assert.deepEqual(await namesBelow("old/queue"), [`old/queue/${open}.key`]);
  assert.deepEqual(await namesBelow("old/runs", ["deployment=hawser"]), [`old/runs/${open}`, `old/runs/${done}`]);
  assert.equal((await labelsOf(`old/runs/${done}`))["hawser.finished"], "true");

  // The index stays incomplete while a run that was repaired is unfinished.
  const repair = async () => {
    await hawser.agent("old/index").save({ isComplete: false, repairedAt: Date.now() }, { overwrite: true });
    return new Catalog(hawser, "old").repair(async () => assert.fail("all tags are current"), t.signal);
  };
  assert.equal(await repair(), false);
  await writeAsOldRelease("old", open, "run_cancelled", "cancelled");
  await writeAsOldRelease("old", late, "run_created", "pending");
  assert.deepEqual(await listed(world, { status: ["pending", "cancelled"] }), [late, open, done]);
  await write(world, late, "run_cancelled");
  await serve(t, "old", async () => {});
  await until(async () => (await namesBelow("old/runs", ["status=cancelled"])).length === 3);
  assert.equal(await repair(), true);
  assert.deepEqual(await listed(world), [late, recent, open, done]);
});

test("a run is labelled as waiting only while it has no unfinished step", async () => {
  const world = worldOf("labels");
  const waiting = [];
  await begin(world, "run");
  for (const [type, id, data] of [
    ["hook_created", "h", { token: "t" }],
    ["step_created", "s", { stepName: "pay", input: bytes }],
    ["step_completed", "s", { result: bytes }],
    ["run_cancelled", undefined, undefined],
  ] as const) {
    await write(world, "run", type, id, data);
    waiting.push((await labelsOf("labels/runs/run")).waiting);
  }
  assert.deepEqual(waiting, ["true", undefined, "true", undefined]);
});
