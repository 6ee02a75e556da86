// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Drives the adapter with the class behind `useChat`, without a browser.

import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once as event } from "node:events";
import { after, afterEach, test } from "node:test";
import { createOpenAI } from "@ai-sdk/openai";
import { Chat } from "@ai-sdk/react";
import { convertToModelMessages, DefaultChatTransport, isStepCount, isToolUIPart, streamText, tool, type UIMessage } from "ai";
import { Hawser, NotDone } from "hawserdb";
import { startServer } from "hawserdb/testing";
import { z } from "zod";
import { violation } from "../examples/chat/services.js";
import { listen } from "../examples/chat/web.js";
import { type ChatContext, HawserChats } from "../src/index.js";
import { eventually, Faulty } from "./faults.js";

const [hawser, services, stop] = [await startServer(), new Faulty(), new AbortController()];
const model = createOpenAI({ baseURL: await listen(services.server), apiKey: "none" }).chat("mock");
const chats = new HawserChats({ hawser });
const logged: string[] = [];
let pay: (order: number) => unknown;

async function respond({ messages, abortSignal, once }: ChatContext) {
  const refund = tool({
    inputSchema: z.object({ order: z.number() }),
    execute: ({ order }, { toolCallId }) => once(toolCallId, () => pay(order)),
  });
  return streamText({
    model,
    messages: await convertToModelMessages(messages),
    abortSignal,
    maxRetries: 0,
    onError: () => {},
    stopWhen: isStepCount(5),
    tools: { refund, track: refund },
    toolApproval: { refund: "user-approval" },
  });
}

const options = { signal: stop.signal, ttl: 60_000, log: (line: string) => logged.push(line) };
const serving = chats.serve(respond, options);

afterEach(() => services.reset());
after(async () => {
  stop.abort();
  await serving;
  services.server.close().closeAllConnections();
  await hawser.stop();
});

async function open(id: string = crypto.randomUUID(), from = chats): Promise<Chat<UIMessage>> {
  const transport = new DefaultChatTransport({
    fetch: (_, init) => (init?.body ? from.send(id, JSON.parse(String(init.body))) : from.resume(id)),
  });
  return new Chat({ id, transport, messages: await from.messages(id) });
}

const user = (text: string) => ({ id: "m", role: "user", parts: [{ type: "text", text }] });
const calls = (chat: Chat<UIMessage>) => chat.messages.flatMap(({ parts }) => parts.filter(isToolUIPart));
const texts = (messages: UIMessage[]) =>
  messages.map(({ parts }) => parts.map((part) => ("text" in part ? part.text : "")).join(""));

async function approve(chat: Chat<UIMessage>): Promise<void> {
  for (const { approval } of calls(chat)) await chat.addToolApprovalResponse({ id: approval?.id ?? "", approved: true });
  await chat.sendMessage();
}

async function assertSaved(chat: Chat<UIMessage>, from = chats): Promise<void> {
  assert.ifError(chat.error);
  assert.deepEqual(await from.messages(chat.id), JSON.parse(JSON.stringify(chat.messages)));
}

test("the mock model rejects a tool call that is separated from its result", () => {
  const call = { role: "assistant", tool_calls: [{ id: "a" }] };
  const result = { role: "tool", tool_call_id: "a", content: "paid" };
  const hi = { role: "user", content: "hi" };
  assert.equal(violation([hi, call, result, hi]), undefined);
  for (const bad of [[call], [call, hi, result], [hi, result], [call, result, result], [{ role: "assistant" }]])
    assert.ok(violation(bad));
});

test("an answer that breaks in the middle is replaced", async (t) => {
  const overloaded = 'data: {"error":{"type":"server_error","message":"injected"}}\n\n';
  for (const fault of ["error", "reset"]) {
    await t.test(fault, async () => {
      const [chat, held] = [await open(), services.hold("-")];
      const sent = chat.sendMessage({ text: "one" });
      await eventually(() => texts(chat.messages), ["one", "You said: one"]);
      if (fault === "reset") (await held.reached).destroy();
      else (await held.reached).end(overloaded);
      held.release();
      await sent;
      assert.deepEqual(texts(chat.messages), ["one", "You said: one - Anything else?"], logged.at(-1));
      await assertSaved(chat);
    });
  }
});

test("a response without a finish reason is reported as an error", async () => {
  const chat = await open();
  services.at("-", (response) => response.end());
  await chat.sendMessage({ text: "one" });
  assert.match(String(chat.error), /the answer failed/);
  assert.match(String(logged.at(-1)), /finish reason is missing/);
  assert.deepEqual(texts(await chats.messages(chat.id)), ["one", "You said: one"]);
});

test("a permanent error reaches the page, saves no empty answer, and keeps a payment", async () => {
  const chat = await open();
  services.fail("request", 400);
  await chat.sendMessage({ text: "one" });
  assert.match(String(chat.error), /the answer failed/);
  assert.match(String(logged.at(-1)), /will not be retried.*injected/);
  assert.deepEqual(texts(await chats.messages(chat.id)), ["one"]);
  await chat.sendMessage({ text: "refund 1" });
  pay = () => "paid";
  services.fail("request", 400);
  await approve(chat);
  assert.ok(chat.error);
  assert.equal(calls(await open(chat.id))[0]?.output, "paid");
});

test("a message that the provider rejects does not fail later answers", async () => {
  const chat = await open();
  const file = { type: "file", mediaType: "application/zip", url: "data:application/zip;base64,AA==" } as const;
  await chat.sendMessage({ text: "one", files: [file] });
  assert.match(String(logged.at(-1)), /application\/zip/);
  await chat.sendMessage({ text: "two" });
  assert.deepEqual(texts(await chats.messages(chat.id)), ["one", "two", "You said: two - Anything else?"]);
});

test("a stop ends the retries of an outage", async () => {
  const [chat, held] = [await open(), services.hold("request")];
  const sent = chat.sendMessage({ text: "one" });
  logged.length = 0;
  (await held.reached).writeHead(503).end();
  await eventually(() => logged.some((line) => line.includes("will retry")), true);
  await chats.stop(chat.id);
  await sent;
  held.release();
  assert.deepEqual(texts(await chats.messages(chat.id)), ["one"]);
});

test("a stop inside a tool call's arguments leaves a valid history", async () => {
  const [chat, held] = [await open(), services.hold("moment.")];
  const sent = chat.sendMessage({ text: "refund 1" });
  const tool_calls = [{ index: 0, id: "a", type: "function", function: { name: "refund", arguments: '{"ord' } }];
  (await held.reached).write(`data: ${JSON.stringify({ choices: [{ index: 0, delta: { tool_calls } }] })}\n\n`);
  await eventually(() => calls(chat).length, 1);
  await chats.stop(chat.id);
  await sent;
  held.release();
  await chat.sendMessage({ text: "two" });
  assert.equal(calls(chat)[0]?.state, "output-error");
  await assertSaved(chat);
});

test("two tabs that approve pay once, and a large result arrives whole", async () => {
  const [chat, paid, receipt] = [await open(), [] as number[], { text: '😀"'.repeat(20_000), total: 1e20 }];
  pay = (order) => {
    paid.push(order);
    if (order === 2) throw new NotDone("declined");
    return receipt;
  };
  await chat.sendMessage({ text: "refund 1, refund 2" });
  const other = await open(chat.id);
  await approve(chat);
  await approve(other);
  assert.match(String(other.error), /do not match the open approval/);
  assert.deepEqual(paid.sort(), [1, 2]);
  assert.deepEqual(calls(chat)[0]?.output, receipt);
  assert.match(String(calls(chat)[1]?.errorText), /declined/);
  await assertSaved(chat);
});

test("a payment with an unknown outcome waits for its resolution", async (t) => {
  const [chat, failing] = [await open(), t.mock.fn(() => Promise.reject(new Error("no response")))];
  pay = failing;
  await chat.sendMessage({ text: "refund 1" });
  const sent = approve(chat);
  await eventually(() => logged.some((line) => line.includes("outcome is unknown")), true);
  await chats
    .agent(chat.id)
    .resolveEffect(calls(chat)[0]?.approval?.id ?? "", "done", { reason: "statement", result: "paid", force: true });
  await sent;
  assert.deepEqual([failing.mock.callCount(), calls(chat)[0]?.output], [1, "paid"]);
  await assertSaved(chat);
});

test("once rejects a tool call without an approval", async () => {
  const chat = await open();
  pay = () => "paid";
  await chat.sendMessage({ text: "track 1" });
  assert.match(String(calls(chat)[0]?.errorText), /once needs a tool call that the user has approved/);
});

test("a message waits for a worker, and an approval outlives the stream", async (t) => {
  const client = new Hawser({ url: hawser.url, streamTtl: 1000 });
  const [brief, lasting] = [client, hawser].map((hawser) => new HawserChats({ hawser, prefix: "brief" })) as [
    HawserChats,
    HawserChats,
  ];
  await (await brief.send("a", { messages: [user("refund 1")] })).body?.cancel();
  assert.deepEqual(texts(await brief.messages("a")), ["refund 1", ""]);
  const serve = (from: HawserChats) => {
    const ending = new AbortController();
    const running = from.serve(respond, { ...options, signal: ending.signal });
    const end = () => Promise.all([ending.abort(), running]);
    t.after(end);
    return end;
  };
  const end = serve(brief);
  await eventually(async () => calls(await open("a", brief)).length, 1);
  await end();
  await eventually(async () => {
    for await (const { type } of brief.agent("a").followStream()) return type;
  }, "expired");
  serve(lasting);
  const chat = await open("a", lasting);
  await chat.resumeStream();
  pay = () => "paid";
  await approve(chat);
  assert.equal(calls(chat)[0]?.output, "paid");
  await assertSaved(chat, lasting);
});

test("invalid requests are refused, and change nothing", async () => {
  const messages = [user("one")];
  const bodies = [
    null,
    { messages: [] },
    { messages: [{ ...user("one"), role: "system" }] },
    { messages: [user("\ud800")] },
    { messages: [{ ...user(""), parts: [{ type: "file", mediaType: "image/png", url: "no URL" }] }] },
    { messages: [{ ...user("one"), role: "assistant" }], trigger: "regenerate-message" },
    { messages, messageId: "m" },
  ];
  for (const body of bodies) assert.equal((await chats.send("bad", body)).status, 400, JSON.stringify(body));
  for (const id of ["", "x".repeat(2000)]) assert.equal((await chats.send(id, { messages })).status, 400);
  assert.equal((await chats.send("bad", { messages: [user("x".repeat(70_000))] })).status, 413);
  assert.deepEqual([(await chats.stop("bad")).status, (await chats.resume("bad")).status], [204, 204]);
  await (await chats.send("bad", { messages })).text();
  assert.match(await (await chats.send("bad", { messages })).text(), /already has a message with this id/);
  assert.equal((await chats.messages("bad")).length, 2);
});

test("the example starts with one command, and replaces a killed worker", async (t) => {
  const env = { ...process.env, HAWSER_URL: hawser.url, HAWSER_NAMESPACE: "example", PORT: "0" };
  const main = fork(new URL("../examples/chat/main.js", import.meta.url), {
    env,
    execArgv: [],
    stdio: ["ignore", "pipe", "inherit", "ipc"],
  });
  t.after(() => main.kill() && event(main, "exit"));
  let output = "";
  main.stdout?.on("data", (text) => {
    output += text;
  });
  await eventually(() => output.includes("kill -9"), true);
  process.kill(Number(/kill -9 (\d+)/.exec(output)?.[1]), "SIGKILL");
  const body = JSON.stringify({ id: "a", messages: [user("refund 1")] });
  const response = await fetch(`${/http\S+/.exec(output)}/api/chat`, { method: "POST", body });
  assert.match(await response.text(), /tool-approval-request/);
  assert.equal((await fetch(response.url, { method: "POST", body: "{" })).status, 400);
  assert.deepEqual(services.points, []); // the example's own worker has answered
});
