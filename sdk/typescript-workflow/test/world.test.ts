// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests the contract of a World, with two Worlds that simulate two processes. The tests that use
// the runtime are in tests/workflow-sdk.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { after, before, test } from "node:test";
import {
  type AnyEventRequest,
  type CreateEventParams,
  type EventResult,
  slotToEventId,
  WorkflowRunSchema,
} from "@workflow/world";
import { Hawser } from "hawserdb";
import { type Server, startServer } from "hawserdb/testing";
import { createWorld } from "../src/index.js";

type World = ReturnType<typeof createWorld>;

let hawser: Server;
let a: World;
let b: World;
before(async () => {
  hawser = await startServer();
  [a, b] = [createWorld({ hawser }), createWorld({ hawser })];
});
after(() => hawser.stop());

const bytes = new Uint8Array([0, 1, 255]);
const start = { deploymentId: "d", workflowName: "order", input: bytes };

function write(world: World, runId: string, type: string, id?: string, eventData?: object, params?: CreateEventParams) {
  const create = world.events.create as (runId: string, event: AnyEventRequest, params?: object) => Promise<EventResult>;
  return create(runId, { eventType: type, correlationId: id, eventData } as AnyEventRequest, params);
}

async function running(workflowName = "order"): Promise<string> {
  const { run } = await a.events.create(null, { eventType: "run_created", eventData: { ...start, workflowName } });
  await write(b, run.runId, "run_started");
  return run.runId;
}

const typesOf = async (runId: string) => (await b.events.list({ runId })).data.map((event) => event.eventType);

test("a run may start before it is created, and ends once", async () => {
  await assert.rejects(a.runs.get("wrun_early"), { name: "WorkflowRunNotFoundError" });
  await write(a, "wrun_early", "run_started", undefined, start);
  await assert.rejects(write(b, "wrun_early", "run_created", undefined, start), { name: "EntityConflictError" });
  assert.equal((await write(b, "wrun_early", "run_started")).run?.status, "running");
  await write(b, "wrun_early", "run_completed", undefined, { output: bytes });
  await assert.rejects(write(a, "wrun_early", "run_cancelled"), { name: "EntityConflictError" });
  await assert.rejects(write(a, "wrun_early", "run_started"), { name: "RunExpiredError" });
  const run = WorkflowRunSchema.parse(await a.runs.get("wrun_early"));
  assert.deepEqual([run.status, run.input, run.output], ["completed", bytes, bytes]);
  assert.equal((await a.runs.get("wrun_early", { resolveData: "none" })).output, undefined);
  assert.deepEqual(await typesOf("wrun_early"), ["run_created", "run_started", "run_completed"]);
});

test("of two workers one creates a step, and the log has no hole", async () => {
  const runId = await running();
  const tries = ["s1", "s2", "s3"].flatMap((id) =>
    [a, b].map((world) => write(world, runId, "step_started", id, { stepName: "pay", input: bytes }).catch((error) => error)),
  );
  const results = await Promise.all(tries);
  assert.equal(results.filter((result) => result.stepCreated).length, 3);
  assert.equal(results.filter((result) => result.name === "EntityConflictError").length, 3);
  for (const world of [a, b]) {
    const { data } = await world.events.list({ runId });
    assert.deepEqual(
      data.map((event) => event.eventId),
      [1, 2, 3, 4, 5, 6, 7, 8].map(slotToEventId),
    );
    assert.deepEqual(
      (await world.steps.list({ runId })).data.map((step) => step.attempt),
      [1, 1, 1],
    );
  }
});

test("a write returns the events that its writer has not seen", async () => {
  const runId = await running();
  await write(b, runId, "wait_created", "w1", { resumeAt: new Date(7) });
  const skipped = await write(a, runId, "wait_created", "w2", { resumeAt: new Date(7) }, { eventCount: 2 });
  assert.deepEqual(
    skipped.events?.map((event) => [event.correlationId, event.eventData]),
    [["w1", { resumeAt: new Date(7) }]],
  );
  const delta = await write(a, runId, "wait_completed", "w1", undefined, { sinceCursor: slotToEventId(3) });
  assert.deepEqual([delta.events?.map((event) => event.correlationId), delta.cursor], [["w2", "w1"], slotToEventId(5)]);
  await assert.rejects(write(b, runId, "wait_completed", "w1"), { name: "EntityConflictError" });
  assert.equal((await b.events.listByCorrelationId({ runId, correlationId: "w1" })).data.length, 2);
});

test("a step waits for its retry, and may end but not start after its run", async () => {
  const runId = await running();
  for (const id of ["late", "slow"]) await write(a, runId, "step_started", id, { stepName: "pay", input: bytes });
  await write(a, runId, "step_retrying", "late", { error: bytes, retryAfter: new Date(Date.now() + 3_600_000) });
  await assert.rejects(write(b, runId, "step_started", "late"), { name: "TooEarlyError" });
  await write(b, runId, "run_cancelled");
  await assert.rejects(write(b, runId, "step_started", "slow"), { name: "RunExpiredError" });
  assert.deepEqual((await write(a, runId, "step_completed", "slow", { result: bytes })).step?.output, bytes);
  await assert.rejects(write(b, runId, "step_failed", "slow", { error: bytes }), { name: "EntityConflictError" });
});

test("one run holds a token, until its hook or the run ends", async () => {
  const token = "order/17 ";
  const runs = [await running(), await running()];
  const made = await Promise.all([a, b].map((world, i) => write(world, runs[i] as string, "hook_created", "h1", { token })));
  const [holder, loser] = (made[0]?.hook ? runs : runs.reverse()) as [string, string];
  assert.deepEqual(made.find((result) => !result.hook)?.event?.eventData, { token, conflictingRunId: holder });
  assert.equal((await b.hooks.getByToken(token)).runId, holder);
  await Promise.all([a, b].map((world) => write(world, holder, "hook_received", "h1", { payload: bytes }, { resumeId: "once" })));
  await write(a, holder, "hook_disposed", "h1");
  assert.deepEqual((await typesOf(holder)).slice(2), ["hook_created", "hook_received", "hook_disposed"]);
  await assert.rejects(write(b, holder, "hook_received", "h1", { payload: bytes }), { name: "HookNotFoundError" });

  await write(b, loser, "hook_created", "h2", { token });
  assert.deepEqual([(await a.hooks.get("h2")).runId, (await a.hooks.list({})).data.length], [loser, 1]);
  const agent = hawser.agent("workflow/hooks/order%2F17%20");
  assert.deepEqual((await agent.show()).version?.tags, ["kind=workflow-hook", `run=${loser}`]);
  const reserved = await agent.load();
  await write(a, loser, "run_failed", undefined, { error: bytes });
  await assert.rejects(agent.load(), { code: "not_found" });
  await agent.save(reserved); // as if the worker had died before it released the token
  await assert.rejects(b.hooks.getByToken(token), { name: "HookNotFoundError" });
  assert.ok((await write(a, holder, "hook_created", "h3", { token })).hook);
});

test("runs are listed by name and status, in pages", async () => {
  const workflowName = "listed".repeat(200);
  const ids = [await running(workflowName), await running(workflowName), await running(workflowName)].sort();
  await write(a, ids[1] as string, "run_cancelled");
  const first = await b.runs.list({ workflowName, pagination: { limit: 2 } });
  const second = await b.runs.list({ workflowName, pagination: { limit: 2, cursor: first.cursor as string } });
  assert.deepEqual([...first.data, ...second.data].map((run) => run.runId).reverse(), ids);
  assert.deepEqual([first.hasMore, second.hasMore], [true, false]);
  assert.deepEqual(
    (await b.runs.list({ workflowName, status: ["cancelled"] })).data.map((run) => run.runId),
    [ids[1]],
  );
  assert.deepEqual((await b.runs.list({ status: [] })).data, []);
});

test("a reader follows a stream of two writers across its pages", async () => {
  const chunks = Array.from({ length: 9 }, (_, i) => String(i).repeat(12_000));
  const read = async (from?: number) => text((await b.streams.get("wrun_s", "out", from)) as never);
  const live = [read(), read(7)];
  for (const [i, chunk] of chunks.entries()) await (i % 4 ? a : b).streams.write("wrun_s", "out", chunk);
  assert.deepEqual(await b.streams.getInfo("wrun_s", "out"), { tailIndex: 8, done: false });
  await a.streams.close("wrun_s", "out");
  await b.streams.write("wrun_s", "out", "too late");
  assert.deepEqual(
    await Promise.all([...live, read(-4), read(20)]),
    [0, 7, 5, 9].map((from) => chunks.slice(from).join("")),
  );
  const first = await a.streams.getChunks("wrun_s", "out", { limit: 4 });
  const rest = await a.streams.getChunks("wrun_s", "out", { cursor: first.cursor as string });
  assert.deepEqual(
    [...first.data, ...rest.data].map(({ index, data }) => [index, Buffer.from(data).toString()]),
    [...chunks.entries()],
  );
  assert.deepEqual([first.hasMore, rest.hasMore, rest.done, await b.streams.list("wrun_s")], [true, false, true, ["out"]]);
});

test("a stream may have a name that just fits into the name of an agent", async () => {
  const name = "n".repeat(512 - "workflow/chunks/".length);
  await a.streams.write("wrun_long", name, "whole");
  await a.streams.close("wrun_long", name);
  assert.equal(await text((await b.streams.get("wrun_long", name)) as never), "whole");
});

test("the server's handler gets a message from the queue, and none from a request", async () => {
  const queueName = "__wkf_workflow_order";
  const got: unknown[] = [];
  const handle = createWorld({ hawser, ttl: 600_000 }).createQueueHandler(
    "__wkf_workflow_",
    async (message, { attempt, messageId }) => {
      got.push([message, attempt, messageId]);
      if (attempt === 1) return { timeoutSeconds: 0 };
      return void server.emit("handled");
    },
  );
  const posts: Promise<Response>[] = [];
  const post = (body: string) => {
    const answer = handle(new Request("http://localhost", { method: "POST", body }));
    posts.push(answer);
    return answer;
  };
  const server = createServer(async (request, answer) => answer.writeHead((await post(await text(request))).status).end());
  await once(server.listen(0, "127.0.0.1"), "listening");
  assert.equal((await post("no JSON")).status, 400);
  assert.equal((await post(JSON.stringify({ queueName, job: "workflow/runs/wrun_early" }))).status, 400);
  await post(JSON.stringify({ queueName, job: "workflow/queue/made-up", runId: "wrun_made_up" }));

  const message = { runId: "wrun_q", runInput: { ...start, specVersion: a.specVersion } };
  const { messageId } = await b.queue(queueName, message);
  const worker = createWorld({ hawser, baseUrl: `http://127.0.0.1:${(server.address() as AddressInfo).port}` });
  await Promise.all([once(server, "handled"), worker.start()]);
  await worker.close();
  await Promise.all(posts); // wait for the handler, which needs the Hawser node to delete the job
  server.close();
  assert.deepEqual(
    got,
    [1, 2].map((attempt) => [message, attempt, messageId]),
  );
});

test("an outage is an error after which the runtime tries again", async () => {
  const server = createServer((_, answer) => answer.writeHead(503).end());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await assert.rejects(createWorld({ hawser: new Hawser({ url, timeout: 50 }) }).runs.get("wrun_1"), {
    name: "WorkflowWorldError",
    status: 503,
  });
  server.close();
});
