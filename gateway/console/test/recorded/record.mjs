// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The LangGraph.js part of record.py, which runs this file in sdk/typescript-langgraph.

import { HawserSaver } from "@hawserdb/langgraph";
import { AIMessage } from "@langchain/core/messages";
import { tool } from "@langchain/core/tools";
import { MessagesAnnotation, START, StateGraph } from "@langchain/langgraph";
import { ToolNode } from "@langchain/langgraph/prebuilt";
import { Hawser } from "hawserdb";
import { z } from "zod";

const usage = { input_tokens: 70, output_tokens: 7, total_tokens: 77 };
const tides = tool(({ port }) => `High tide in ${port} is at 14:05`, { name: "tides", schema: z.object({ port: z.string() }) });
const call = { name: "tides", args: { port: "Hamburg" }, id: "call-1" };
const summary = new StateGraph(MessagesAnnotation)
  .addNode("write", () => ({ messages: [new AIMessage({ content: "Sail at 14:05.", usage_metadata: usage })] }))
  .addEdge(START, "write");
const graph = new StateGraph(MessagesAnnotation)
  .addNode("model", () => ({ messages: [new AIMessage({ content: "", tool_calls: [call], usage_metadata: usage })] }))
  .addNode("tools", new ToolNode([tides]))
  .addNode("summary", summary.compile())
  .addNode("publish", () => {
    throw new RangeError("the harbour office is closed");
  })
  .addEdge(START, "model")
  .addEdge("model", "tools")
  .addEdge("tools", "summary")
  .addEdge("summary", "publish");
const saver = new HawserSaver({ hawser: new Hawser(process.env.RECORD_URL) });
await saver
  .track(graph.compile({ checkpointer: saver }))
  .invoke({ messages: [{ role: "user", content: "When can we sail?" }] }, { configurable: { thread_id: "tides" } })
  .catch((error) => {
    if (!(error instanceof RangeError)) throw error;
  });
