// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Compares the store with Mastra's InMemoryStore, against the cluster in $HAWSER_URL. Two stores
// simulate two processes.

import assert from "node:assert/strict";
import { test } from "node:test";
import { createEmptyWorkflowSnapshot, InMemoryStore, type MemoryStorage, type WorkflowsStorage } from "@mastra/core/storage";
import { Hawser } from "hawserdb";
import { HawserStore } from "../src/index.js";

assert.ok(process.env.HAWSER_URL, "run this by npm test");
const hawser = new Hawser();
type Domains = { memory: MemoryStorage; workflows: WorkflowsStorage };
const pair = (prefix: string) => [0, 1].map(() => new HawserStore({ prefix }).stores) as [Domains, Domains];
const at = (second: number) => new Date(Date.UTC(2020, 0, 1, 0, 0, second));
const threadOf = (id: string, resourceId = "ada", time = 0) => ({
  id,
  resourceId,
  title: "~D",
  metadata: {},
  createdAt: at(time),
  updatedAt: at(time),
});
const messageOf = (id: string, threadId: string, resourceId = "ada", time = 0) => {
  const content = { format: 2 as const, parts: [{ type: "text" as const, text: `${id} at ${time}` }] };
  return { id, threadId, resourceId, role: "user" as const, createdAt: at(time), content };
};

/** Returns a result as JSON, without timestamps. */
const plain = (result: unknown) =>
  JSON.parse(JSON.stringify(result ?? null, (_, value) => (Number(new Date(value)) > Number(at(1e8)) ? "now" : value)));

test("random calls have the results of Mastra's own store", async (t) => {
  let seed = Number(process.env.TEST_SEED || 1) % 2 ** 31 || 1;
  t.diagnostic(`TEST_SEED=${seed}`);
  const pick = <T>(...items: T[]): T => {
    seed = (seed * 48271) % (2 ** 31 - 1);
    return items[seed % items.length] as T;
  };
  const [stores, model] = [pair("random"), new InMemoryStore().stores as Domains];
  for (let time = 0; time < 1500; time++) {
    const [threadId, other] = [0, 1].map(() => pick("t1", "t/2 ", "..", "ü".repeat(600))) as [string, string];
    const [id, second] = [pick("m1", "m2", "m3", "m4"), pick("m5", "m6", "m7")];
    const resourceId = pick("ada", "bob", "cy");
    const paging = { page: pick(0, 0, 1), perPage: pick(1, 2, 10) };
    const include = [{ id, withPreviousMessages: 1 }];
    const run = { workflowName: pick("order", "nested"), runId: pick("r1", "r2", "r3") };
    const [status, expectedStatus] = [pick("running", "suspended"), pick("running", "suspended")] as ["running", "running"];
    const result = { status: "success" as const, output: { time }, payload: {}, startedAt: 1, endedAt: 2 };
    const call = pick<(domains: Domains) => Promise<unknown>>(
      ({ memory }) => memory.saveThread({ thread: threadOf(threadId, resourceId, time) }),
      ({ memory }) => memory.getThreadById({ threadId, resourceId }),
      ({ memory }) => memory.updateThread({ id: threadId, metadata: { [id]: time } }),
      ({ memory }) => memory.updateThreadResourceId({ threadId, resourceId }),
      ({ memory }) => (time % 3 ? memory.listThreads({}) : memory.deleteThread({ threadId })),
      ({ memory }) => memory.listThreads({ ...paging, filter: { resourceId } }),
      ({ memory }) =>
        memory.saveMessages({
          messages: [messageOf(id, threadId, resourceId, time), messageOf(second, other, "ada", -time - 1)],
        }),
      ({ memory }) =>
        memory.updateMessages({
          messages: [
            { id: second, threadId },
            { id, role: "assistant" },
          ],
        }),
      ({ memory }) => memory.deleteMessages([id, "none"]),
      ({ memory }) => memory.listMessages({ threadId: [threadId, other], ...paging, include }),
      ({ memory }) => memory.listMessages({ threadId, resourceId }),
      ({ memory }) => memory.listMessagesByResourceId({ resourceId, ...paging, include }),
      ({ memory }) => memory.listMessagesById({ messageIds: [id, second] }),
      ({ memory }) => memory.updateResource({ resourceId, workingMemory: id, metadata: { [second]: time } }),
      ({ memory }) => memory.getResourceById({ resourceId }),
      ({ workflows }) => {
        const snapshot = { ...createEmptyWorkflowSnapshot(run.runId), status, timestamp: 1 };
        return workflows.persistWorkflowSnapshot({ ...run, resourceId, snapshot, expectedStatus, createdAt: at(time) });
      },
      ({ workflows }) => workflows.updateWorkflowState({ ...run, opts: { status, expectedStatus } }),
      ({ workflows }) => workflows.updateWorkflowResults({ ...run, stepId: id, result, requestContext: {} }),
      ({ workflows }) => (time % 3 ? workflows.loadWorkflowSnapshot(run) : workflows.deleteWorkflowRunById(run)),
      ({ workflows }) => workflows.getWorkflowRunById({ runId: run.runId }),
      ({ workflows }) =>
        workflows.listWorkflowRuns(time % 2 ? { status, ...paging } : { workflowName: run.workflowName, resourceId }),
    );
    const [found, expected] = await Promise.all([pick(...stores), model].map((domains) => call(domains).then(plain, String)));
    assert.deepEqual(found, expected, `call ${time}: ${call}`);
  }
  await stores[0].memory.dangerouslyClearAll();
  await stores[1].workflows.dangerouslyClearAll();
  for await (const { agent } of hawser.agents({ prefix: "random" })) assert.fail(`${agent} is left`);
});

test("two processes lose no change of a thread, of working memory or of a run", async () => {
  const stores = pair("races");
  const [{ memory, workflows }, run] = [stores[0], { workflowName: "order", runId: "r" }];
  await memory.saveThread({ thread: threadOf("t") });
  await workflows.persistWorkflowSnapshot({ ...run, snapshot: createEmptyWorkflowSnapshot("r") });
  const result = { status: "success" as const, output: {}, payload: {}, startedAt: 1, endedAt: 2 };
  await Promise.all(
    [...stores, ...stores, ...stores].flatMap((other, i) => [
      other.memory.saveMessages({ messages: [messageOf(`m${i}`, "t", "ada", i)] }),
      other.memory.updateThreadMetadata({ id: "t", update: ({ metadata }) => ({ count: Number(metadata?.count ?? 0) + 1 }) }),
      other.memory.mergeResourceWorkingMemory({ resourceId: "ada", merge: (known = "") => `${known}x` }),
      other.workflows.updateWorkflowResults({ ...run, stepId: `s${i}`, result, requestContext: {} }),
    ]),
  );
  assert.equal((await memory.listMessages({ threadId: "t" })).total, 6);
  assert.deepEqual((await memory.getThreadById({ threadId: "t" }))?.metadata, { count: 6 });
  assert.equal((await memory.getResourceById({ resourceId: "ada" }))?.workingMemory, "xxxxxx");
  assert.equal(Object.keys((await workflows.loadWorkflowSnapshot(run))?.context ?? {}).length, 6);
});

test("a copy of a thread outlasts its source, and deleted threads leave no agent", async () => {
  const [{ memory: a }, { memory: b }] = pair("copies");
  await a.saveThread({ thread: threadOf("t") });
  await a.saveMessages({ messages: [messageOf("m1", "t"), messageOf("m2", "t", "ada", 1)] });
  await assert.rejects(
    a.saveMessages({ messages: [messageOf("m3", "t"), messageOf("m4", "")] }),
    /requires an id and a threadId/,
  );
  const { thread, messageIdMap } = await b.cloneThread({ sourceThreadId: "t", resourceId: "bob" });
  await assert.rejects(b.cloneThread({ sourceThreadId: "t", newThreadId: thread.id }), /already exists/);
  await a.deleteThread({ threadId: "t" });
  assert.equal((await a.listMessagesById({ messageIds: ["m1", ...Object.values(messageIdMap ?? {})] })).messages.length, 2);
  assert.deepEqual((await a.listThreads({ filter: { resourceId: "bob" } })).threads, [thread]);
  await a.deleteThread({ threadId: thread.id });
  for await (const { agent } of hawser.agents({ prefix: "copies" })) assert.fail(`${agent} is left`);
});

test("observational memory has one history in all processes", async () => {
  const [{ memory: a }, { memory: b }] = pair("observed");
  const owner = { threadId: null, resourceId: "ada", scope: "resource" as const, config: {} };
  const [{ id }, same] = await Promise.all([a.initializeObservationalMemory(owner), b.initializeObservationalMemory(owner)]);
  assert.equal(same.id, id);
  await b.updateActiveObservations({ id, observations: "likes ropes", tokenCount: 2, lastObservedAt: at(1) });
  const currentRecord = (await a.getObservationalMemory(null, "ada")) ?? assert.fail();
  assert.deepEqual([currentRecord.activeObservations, currentRecord.lastObservedAt], ["likes ropes", at(1)]);
  const next = await b.createReflectionGeneration({ currentRecord, reflection: "ropes", tokenCount: 1 });
  await a.setObservingFlag(next.id, true);
  const history = await b.getObservationalMemoryHistory(null, "ada");
  assert.deepEqual(
    history.map((record) => [record.activeObservations, record.isObserving]),
    [
      ["ropes", true],
      ["likes ropes", false],
    ],
  );
  assert.equal(await a.getObservationalMemory("thread", "ada"), null);
  await a.clearObservationalMemory(null, "ada");
  await assert.rejects(b.setObservingFlag(id, true), /not found/);
  for await (const { agent } of hawser.agents({ prefix: "observed" })) assert.fail(`${agent} is left`);
});

test("rows that were stored with Mastra 1.85 open", async () => {
  const time = '"createdAt":"~D2020-01-01T00:00:00.000Z","updatedAt":"~D2020-01-01T00:00:00.000Z"';
  const content = JSON.stringify(JSON.stringify(messageOf("m", "t").content));
  const stored = {
    "threads/t": `["threads","t",{"id":"t","resourceId":"ada","title":"~~D","metadata":{},${time}}]
["messages","m",{"id":"m","thread_id":"t","content":${content},"role":"user","type":"text","resourceId":"ada",${time}}]\n`,
    "runs/r": `["workflows","order-r",{"workflow_name":"order","run_id":"r","snapshot":{"status":"suspended"},${time}}]\n`,
  };
  for (const [name, rows] of Object.entries(stored)) await hawser.agent(`old/${name}`).save(new TextEncoder().encode(rows));
  const [{ memory, workflows }] = pair("old");
  assert.deepEqual(await memory.getThreadById({ threadId: "t" }), threadOf("t"));
  assert.deepEqual((await memory.listMessages({ threadId: "t" })).messages[0]?.content, messageOf("m", "t").content);
  assert.deepEqual(await workflows.loadWorkflowSnapshot({ workflowName: "order", runId: "r" }), { status: "suspended" });
});
