// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests the LangGraph server with every method of LangGraph's JavaScript client, with CopilotKit's agent, and with the
// release of useStream that agent-chat-ui pins.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { LangGraphAgent } from "@ag-ui/langgraph";
import { eventually, serve } from "@hawserdb/test-starter";
import { Client } from "@langchain/langgraph-sdk";
import { useStream } from "chat-ui-sdk/react";
import { createElement, useState } from "react";
import { create } from "react-test-renderer";

const folder = await mkdtemp(join(tmpdir(), "hawser-clients-"));
const env = { HAWSER_URL: `file:${folder}` };
const server = await serve({ project: new URL(".", import.meta.url), env, flags: ["--ttl", "30"] });
const apiUrl = server.url;
after(async () => {
  await server.kill("SIGTERM");
  await rm(folder, { recursive: true });
});

const client = new Client({ apiUrl, apiKey: null });
const input = (content) => ({ messages: [{ type: "human", content }] });
const texts = (messages) => messages.map((message) => message.content);
const turns = (...said) => said.flatMap((text) => [text, `You said ${text}`]);
const saved = async (thread) => (await client.threads.getState(thread)).values;
const leapDay = { schedule: "7 3 29 2 *" };

/** Returns the parts of a stream, up to its end or to an event. */
async function read(parts, last) {
  const found = [];
  for await (const part of parts) {
    found.push(part);
    if (part.event === last) break;
  }
  return found;
}

/** Replaces the methods of an object's class, so that `uncalled` lists each method until its first call. */
function track(prefix, owner, uncalled) {
  for (const name of Object.getOwnPropertyNames(Object.getPrototypeOf(owner)).filter((each) => each !== "constructor")) {
    const method = owner[name];
    uncalled.add(prefix + name);
    owner[name] = (...args) => {
      uncalled.delete(prefix + name);
      return method.apply(owner, args);
    };
  }
}

async function callAssistants(assistants) {
  const { assistant_id: id } = await assistants.create({ graphId: "chat" });
  assert.equal((await assistants.get(id)).graph_id, "chat");
  assert.ok((await assistants.getGraph(id)).nodes.some((node) => node.id === "reply"));
  assert.ok("paid" in (await assistants.getSchemas(id)).state_schema.properties);
  assert.deepEqual(Object.keys(await assistants.getSubgraphs(id)), ["reply"]);
  assert.equal((await assistants.update(id, {})).version, 2);
  assert.equal((await assistants.getVersions(id)).length, 2);
  assert.equal((await assistants.setLatest(id, 1)).version, 1);
  assert.equal((await assistants.search())[0].assistant_id, id);
  await assistants.delete(id);
  assert.equal(await assistants.count(), 1);
}

async function callRuns(runs, thread) {
  assert.deepEqual(texts((await runs.wait(thread, "chat", { input: input("a") })).messages), turns("a"));
  const parts = await read(runs.stream(thread, "chat", { input: input("b") }));
  assert.deepEqual(texts(parts.at(-1).data.messages), turns("a", "b"));
  const { run_id: run } = await runs.create(thread, "chat", { input: input("c") });
  assert.deepEqual(texts((await runs.join(thread, run)).messages), turns("a", "b", "c"));
  assert.deepEqual(texts((await read(runs.joinStream(thread, run))).at(-1).data.messages), turns("a", "b", "c"));
  assert.equal((await runs.get(thread, run)).status, "success");
  await runs.delete(thread, run);

  const delayed = async () => (await runs.create(thread, "chat", { input: input("d"), afterSeconds: 3600 })).run_id;
  await runs.cancel(thread, await delayed());
  await runs.cancelMany({ threadId: thread, runIds: [await delayed()] });
  const statuses = async () => (await runs.list(thread)).map((each) => each.status);
  await eventually(statuses, ["interrupted", "interrupted", "success", "success"]);

  const [batched] = await runs.createBatch([{ assistantId: "chat", input: input("e"), streamMode: ["updates"] }]);
  assert.deepEqual(texts((await read(runs.joinStream(null, batched.run_id))).at(-1).data.reply.messages), turns("e"));
}

async function callCrons(crons, thread) {
  const { cron_id: own } = await crons.createForThread(thread, "chat", leapDay);
  const { cron_id: other } = await crons.create("chat", leapDay);
  assert.equal((await crons.update(own)).schedule, leapDay.schedule);
  assert.equal((await crons.search()).length, 2);
  await crons.delete(other);
  assert.equal(await crons.count(), 1);
}

async function callThreads(threads, thread) {
  assert.equal((await threads.update(thread)).thread_id, thread);
  await threads.patchState(thread, { title: "ropes" });
  assert.equal((await threads.get(thread)).metadata.title, "ropes");
  const { configurable } = await threads.updateState(thread, { values: { paid: ["gas"] } });
  assert.deepEqual((await threads.getState(thread)).values.paid, ["gas"]);
  assert.deepEqual((await threads.getHistory(thread))[0].checkpoint, configurable);
  const parts = await read(threads.joinStream(thread, { lastEventId: "-" }), "values");
  assert.deepEqual(texts(parts.at(-1).data.messages), ["a"]);
  const before = await threads.count();
  const { thread_id: copy } = await threads.copy(thread);
  assert.equal((await threads.search())[0].thread_id, copy);
  assert.deepEqual(await threads.prune([copy]), { pruned_count: 1 });
  await threads.delete(thread);
  assert.equal(await threads.count(), before - 1);

  const stream = threads.stream({ assistantId: "chat" });
  try {
    await stream.run.start({ input: input("a") });
    assert.equal((await stream.output).messages.length, 2);
  } finally {
    await stream.close();
  }
}

async function callStore(store) {
  await store.putItem(["notes"], "a", { text: "hi" });
  assert.deepEqual((await store.getItem(["notes"], "a")).value, { text: "hi" });
  assert.deepEqual(await store.listNamespaces(), { namespaces: [["notes"]] });
  await store.deleteItem(["notes"], "a");
  assert.deepEqual(await store.searchItems(["notes"]), { items: [] });
}

test("client: every method works, except the one for generated UI", async () => {
  const tracked = new Client({ apiUrl, apiKey: null });
  const uncalled = new Set();
  for (const [name, group] of Object.entries(tracked)) {
    if (typeof group === "object") track(`${name}.`, group, uncalled);
  }
  track("", tracked, uncalled);
  assert.ok(uncalled.has("threads.get"));

  const { thread_id: thread } = await tracked.threads.create();
  await callAssistants(tracked.assistants);
  await callRuns(tracked.runs, thread);
  await callCrons(tracked.crons, thread);
  await callThreads(tracked.threads, thread);
  await callStore(tracked.store);
  assert.equal((await tracked.info()).server, "hawser");
  await assert.rejects(tracked["~ui"].getComponent("chat", "card"), { status: 422, message: /\/ui is not supported/ });
  assert.deepEqual([...uncalled], []);
});

test("client: the options with which its stream controllers load and watch a thread", async () => {
  const { thread_id: thread } = await client.threads.create();
  await client.runs.wait(thread, "chat", { input: input("hi") });
  const state = await client.threads.getState(thread, undefined, { select: ["next", "values.paid"] });
  assert.deepEqual(state, { next: [], values: { paid: [] } });
  const [start] = await read(client.threads.joinStream(thread, { lastEventId: "-", streamMode: "lifecycle" }), "metadata");
  assert.equal(start.data.attempt, 1);
});

const answers = {
  "a command": (_, answer) => ({ forwardedProps: { command: { resume: answer, interruptEvent: "Pay?" } } }),
  "resume entries": (question, answer) => ({ resume: [{ interruptId: question.id, status: "resolved", payload: answer }] }),
};

for (const [form, answerWith] of Object.entries(answers)) {
  test(`CopilotKit: ${form} can answer two interrupts, and the chat continues`, async () => {
    const threadId = randomUUID();
    const agent = new LangGraphAgent({ deploymentUrl: apiUrl, graphId: "chat", threadId });
    const run = async (parameters) => {
      const events = [];
      await agent.runAgent(parameters, { onEvent: ({ event }) => void events.push(event) });
      assert.equal(events.at(-1).type, "RUN_FINISHED", events.at(-1).message);
      return events;
    };
    const ask = async (parameters) => (await run(parameters)).find((event) => event.name === "on_interrupt").rawEvent;

    agent.addMessage({ id: randomUUID(), role: "user", content: "pay" });
    const rent = await ask();
    const tax = await ask(answerWith(rent, "yes"));
    assert.deepEqual([rent.value, tax.value], ["Pay the rent?", "Pay the tax?"]);
    const tokens = (await run(answerWith(tax, "no"))).filter((event) => event.type === "TEXT_MESSAGE_CONTENT");
    assert.equal(tokens.map((event) => event.delta).join(""), "You said pay");
    assert.deepEqual((await saved(threadId)).paid, ["rent: yes", "tax: no"]);

    agent.addMessage({ id: randomUUID(), role: "user", content: "thanks" });
    await run();
    assert.deepEqual(texts(agent.messages), turns("pay", "thanks"));
    assert.deepEqual(texts((await saved(threadId)).messages), turns("pay", "thanks"));
  });
}

/** Page calls useStream with the options of agent-chat-ui, and puts its newest result into `tab`. */
function Page({ tab, initialId }) {
  const [threadId, onThreadId] = useState(initialId);
  const stream = useStream({ apiUrl, assistantId: "chat", threadId, onThreadId, fetchStateHistory: true });
  Object.assign(tab, { threadId, stream });
  return null;
}

function openTab(context, initialId = null) {
  const tab = {};
  const root = create(createElement(Page, { tab, initialId }));
  context.after(() => root.unmount());
  return tab;
}

const submitOptions = { streamMode: ["values"], streamSubgraphs: true, streamResumable: true };
const shown = ({ stream }) =>
  stream && !stream.isLoading && [...texts(stream.messages), ...[stream.interrupt?.value ?? []].flat()];
const shows = (tab, ...lines) => eventually(() => shown(tab), lines);
const answer = (tab, resume) => tab.stream.submit({}, { command: { resume } });

test("useStream: each answer counts once, also from a second tab", async (context) => {
  const first = openTab(context);
  await shows(first);
  await first.stream.submit(input("pay"), submitOptions);
  await shows(first, "pay", "Pay the rent?");
  const second = openTab(context, first.threadId);
  await shows(second, "pay", "Pay the rent?");

  await answer(first, "yes");
  await shows(first, "pay", "Pay the tax?");
  await answer(second, "no");
  await eventually(() => second.stream.error?.status, 409);
  await answer(first, "later");
  await shows(first, ...turns("pay"));
  assert.deepEqual((await saved(first.threadId)).paid, ["rent: yes", "tax: later"]);
});

test("useStream: an edited message starts a branch", async (context) => {
  const tab = openTab(context);
  await shows(tab);
  await tab.stream.submit(input("a"), submitOptions);
  await shows(tab, ...turns("a"));
  await tab.stream.submit(input("b"), submitOptions);
  await shows(tab, ...turns("a", "b"));
  const parentOf = (message) => tab.stream.getMessagesMetadata(message)?.firstSeenState?.parent_checkpoint;
  await eventually(() => Boolean(parentOf(tab.stream.messages[2])), true);
  await tab.stream.submit(input("c"), { ...submitOptions, checkpoint: parentOf(tab.stream.messages[2]) });
  await shows(tab, ...turns("a", "c"));
  assert.deepEqual(texts((await saved(tab.threadId)).messages), turns("a", "c"));
});
