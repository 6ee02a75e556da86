// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Version } from "../src/api";
import { conversationIn } from "../src/conversation";
import { Exact, parse, readText } from "../src/decode";
import { columnOf, owners } from "../src/lanes";
import { unpack } from "../src/msgpack";
import { type Row, update } from "../src/screens/agents";
import { valuesInTail } from "../src/tail";

/** Formats a conversation as "Person: hello | Agent: search({...})". */
function describe(value: unknown): string {
  const turns = conversationIn(value) ?? [];
  return turns
    .map(({ who, pieces }) => `${who}: ${pieces.map(({ kind, name, text }) => `${kind} ${name}${text}`).join(" + ")}`)
    .join(" | ");
}

// Claim: the console finds the messages in each framework's state, and converts them to the same
// conversation.
test("conversations of many frameworks", () => {
  const want = 'Person: text hi | Agent: call search{"q":1} | Tool: result search7';
  const call = '{"q":1}';
  const forms: Record<string, unknown> = {
    "OpenAI chat": {
      messages: [
        { role: "user", content: "hi" },
        {
          role: "assistant",
          content: null,
          tool_calls: [{ id: "1", type: "function", function: { name: "search", arguments: call } }],
        },
        { role: "tool", name: "search", tool_call_id: "1", content: "7" },
      ],
    },
    LangChain: {
      channel: {
        messages: [
          { type: "human", content: "hi" },
          { type: "ai", content: "", tool_calls: [{ name: "search", args: call, id: "1", type: "tool_call" }] },
          { type: "tool", name: "search", content: "7" },
        ],
      },
    },
    "LangChain for JavaScript": [
      { lc: 1, type: "constructor", id: ["langchain_core", "messages", "HumanMessage"], kwargs: { content: "hi" } },
      {
        lc: 1,
        type: "constructor",
        id: ["x", "AIMessage"],
        kwargs: { content: "", tool_calls: [{ name: "search", args: call, type: "tool_call" }] },
      },
      { lc: 1, type: "constructor", id: ["x", "ToolMessage"], kwargs: { content: "7", name: "search" } },
    ],
    "Google ADK": [
      { author: "user", content: { role: "user", parts: [{ text: "hi" }] } },
      { author: "model", content: { role: "model", parts: [{ function_call: { name: "search", args: call } }] } },
      { author: "model", content: { role: "user", parts: [{ function_response: { name: "search", response: "7" } }] } },
    ],
    "Pydantic AI": [
      { kind: "request", parts: [{ part_kind: "user-prompt", content: "hi" }] },
      { kind: "response", parts: [{ part_kind: "tool-call", tool_name: "search", args: call }] },
      { kind: "request", parts: [{ part_kind: "tool-return", tool_name: "search", content: "7" }] },
    ],
  };
  for (const [name, value] of Object.entries(forms)) assert.equal(describe(value), want, name);

  const claude = [
    { type: "summary", summary: "x" },
    { type: "user", message: { role: "user", content: "hi" } },
    {
      type: "assistant",
      message: {
        role: "assistant",
        content: [
          { type: "thinking", thinking: "hm" },
          { type: "tool_use", name: "ls", input: {} },
        ],
      },
    },
    {
      type: "user",
      message: { role: "user", content: [{ type: "tool_result", tool_use_id: "1", content: [{ type: "text", text: "7" }] }] },
    },
  ];
  assert.equal(describe(claude), "Person: text hi | Agent: thought hm + call ls{} | Tool: result 7");
  const responses = [
    { type: "message", role: "user", content: [{ type: "input_text", text: "hi" }] },
    { type: "function_call", name: "ls", arguments: "{}" },
    { type: "function_call_output", output: "7" },
    { type: "message", role: "assistant", content: [{ type: "output_text", text: "bye" }] },
  ];
  assert.equal(describe({ items: responses }), "Person: text hi | Agent: call ls{} | Tool: result 7 | Agent: text bye");
});

// Claim: the search for messages never throws, and finds no messages in a state without a
// conversation.
test("states without a conversation", () => {
  const strange = [
    null,
    1,
    "x",
    [],
    {},
    [1, 2],
    { steps: [{ type: "file", content: "x" }] },
    [{ role: 7 }],
    { a: { b: { c: { d: {} } } } },
  ];
  for (const value of strange) assert.equal(conversationIn(value), undefined, JSON.stringify(value));
  const hostile = { toString: 1, valueOf: 1 };
  const parts = [[hostile], { type: hostile, name: hostile, text: hostile }, { type: "tool_use", name: hostile, input: hostile }];
  assert.match(describe([{ role: "user", content: parts }]), /^Person: text /);
});

// Claim: wherever a state is cut, its end gives the complete messages in it, and no others.
test("the end of a state", () => {
  const messages = ["a", 'b "],[{', "c\\", "d\n", "e"].map((content) => ({ role: "user", content }));
  const state = { first: [1], chat: { messages, step: 2 }, last: { list: [3, "]"] } };
  const lines = messages.map((message) => `${JSON.stringify(message)}\n`).join("");
  for (const text of [JSON.stringify(state), `${JSON.stringify(state, null, 2)}\n`, lines]) {
    const starts = Array.from(text.matchAll(/\{\s*"role"/g), ({ index }) => index);
    for (let cut = 1; cut < text.length; cut++) {
      const found = valuesInTail(text.slice(cut)).map(describe).find(Boolean) ?? "";
      const whole = starts.filter((start) => start >= cut).length;
      const allowed = [whole, Math.max(0, whole - 1)].map((n) => describe(messages.slice(messages.length - n)));
      const isListWhole = cut < (starts[0] ?? 0) && text !== lines; // its key may be cut, and the console then loads more
      assert.ok(allowed.includes(found) || (isListWhole && found === ""), `${text.slice(cut)} gives ${found}`);
    }
  }
});

test("MessagePack", () => {
  const read = (...bytes: number[]) => unpack(Uint8Array.from(bytes));
  assert.deepEqual(read(0x82, 0xa1, 97, 0x93, 1, 0xff, 0xc3, 0xa1, 98, 0xc0), { a: [1, -1, true], b: null });
  // A Python object is encoded as its module, class and fields.
  assert.deepEqual(read(0xc7, 9, 5, 0x93, 0xa1, 109, 0xa1, 67, 0x81, 0xa1, 120, 7), { x: 7 });
  assert.throws(() => read(0x92, 1), RangeError);
  assert.throws(() => read(...Array(500).fill(0x91)), RangeError);
});

test("numbers and text stay what they are", () => {
  const value = parse('{"fence":7711720922222166019}') as { fence: unknown };
  assert.ok(value.fence instanceof Exact);
  assert.equal(value.fence.digits, "7711720922222166019");
  assert.deepEqual(parse('{"a":1}\n{"a":2}\n'), [{ a: 1 }, { a: 2 }]);
  assert.equal(parse("{"), undefined);
  assert.equal(readText(new TextEncoder().encode("né").subarray(0, 2)), "n");
  assert.equal(readText(Uint8Array.of(0xff, 0xfe)), undefined);
});

const version = (number: number, seconds: number, epoch = 1, instance = "a") =>
  ({ version: number, created_at: new Date(1000 * seconds).toISOString(), epoch, instance }) as Version;

test("lanes", () => {
  const versions = [version(1, 0), version(2, 10), version(4, 20, 2), version(5, 30, 2, "b")];
  assert.deepEqual(
    owners(versions).map(({ first, end, text }) => [first, end, text]),
    [
      [0, 2, "a"],
      [2, 3, "a"],
      [3, 4, "b"],
    ],
  );
  const effect = { id: "x", state: "done", version: 0, begun_at: "" } as never as Parameters<typeof columnOf>[0];
  assert.equal(columnOf({ ...effect, finished_at: new Date(15_000).toISOString() }, versions), 2);
  assert.equal(columnOf(effect, versions), 4);
});

// Claim: applying events to a list gives the same rows as reloading the list.
test("rows follow events", () => {
  const row = (agent: string): Row => ({ agent, head: 3, savedAt: "", owner: "", inbox: 1, sizes: [1], stored: 1 });
  const event = { revision: 1, time: "t", namespace: "default" };
  const events = [
    { ...event, kind: "VERSION_SAVED", name: "b", number: 3, size: 9 }, // the row already has this version
    { ...event, kind: "VERSION_SAVED", name: "b", number: 4, size: 2 },
    { ...event, kind: "MESSAGE_CONSUMED", name: "b", number: 1, last: 1 },
    { ...event, kind: "CLAIM_GRANTED", name: "d", instance: "host" },
    { ...event, kind: "AGENT_DELETED", name: "e" },
    { ...event, kind: "VERSION_SAVED", name: "c", number: 1, size: 5 },
    { ...event, kind: "VERSION_SAVED", name: "z", number: 1, size: 5 },
  ];
  const after = update([row("b"), row("d"), row("e")], events, false, "");
  assert.deepEqual(
    after.map(({ agent, head, owner, inbox, sizes }) => [agent, head, owner, inbox, sizes.join()]),
    [
      ["b", 4, "", 0, "1,2"],
      ["c", 1, "", 0, "5"],
      ["d", 3, "host", 1, "1"],
    ],
  );
  assert.equal(update([], events.slice(-1), true, "Z").length, 1);
  assert.equal(update([], events.slice(-1), true, "y").length, 0);
});
