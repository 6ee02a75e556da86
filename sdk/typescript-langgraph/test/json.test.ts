// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import {
  AIMessage,
  AIMessageChunk,
  ChatMessage,
  HumanMessage,
  RemoveMessage,
  SystemMessage,
  ToolMessage,
} from "@langchain/core/messages";
import { PromptTemplate } from "@langchain/core/prompts";
import { JsonPlusSerializer } from "@langchain/langgraph-checkpoint";
import { reader } from "../src/json.js";

const serde = new JsonPlusSerializer();
const call = { name: "search", args: { deep: { text: '"lc":2' } }, id: "call-1", type: "tool_call" as const };
const usage = { input_tokens: 1, output_tokens: 2, total_tokens: 3 };
const simple: unknown[] = [
  null,
  "ü",
  { a: [1, { b: null }], constructor: 1 },
  [
    new HumanMessage({
      content: [{ type: "text", text: 'says "lc":1' }],
      id: "1",
      name: "anna",
      additional_kwargs: { some_key: { x_y: 1 } },
    }),
    new AIMessage({ content: "", tool_calls: [call], usage_metadata: usage, response_metadata: { model_name: "m" } } as never),
    new AIMessageChunk({
      content: "",
      tool_call_chunks: [{ name: "search", args: "{", index: 0 }],
      usage_metadata: usage,
    } as never),
    new ToolMessage({ content: "c", tool_call_id: "call-1", status: "error", artifact: { of: [new SystemMessage("inner")] } }),
    new ChatMessage("x", "critic"),
    new RemoveMessage({ id: "1" }),
  ],
  {
    nested: {
      message: new AIMessage({ content: "x", custom_field: 1, additional_kwargs: { a: [undefined], b: undefined } } as never),
    },
  },
  { a: undefined, b: [undefined] },
];
const special: unknown[] = [
  new Set([1]),
  { at: PromptTemplate.fromTemplate("x") },
  { lc: 3 },
  new Map([["a", new AIMessage("x")]]),
];

it("reads data and messages as LangGraph does", async () => {
  for (const value of simple) {
    const [kind, data] = await serde.dumpsTyped(value);
    const expected = await serde.loadsTyped(kind, data);
    const read = reader(data);
    expect(read).toBeDefined();
    expect(read?.()).toStrictEqual(expected);
  }
});

it("leaves the rest to LangGraph", async () => {
  const log: unknown[] = Array.from({ length: 100 }, (_, i) => new HumanMessage(`message ${i}`));
  const read = async (value: unknown) => reader((await serde.dumpsTyped(value))[1]);
  for (const value of special) {
    expect(await read(value)).toBeUndefined();
    expect(await read(log)).toBeDefined(); // `reader` caches this value, which shares a prefix with the values below
    expect(await read([...log, value])).toBeUndefined();
    expect(await read([...log, 1, value])).toBeUndefined();
    expect(await read([value, ...log])).toBeUndefined();
    log.push("more");
  }
});
