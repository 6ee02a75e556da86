// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// `answered` passes no breakpoint in a process that never calls `track` or `resume`.

import { createRequire } from "node:module";
import * as imported from "@langchain/langgraph";
import { type Server, startServer } from "hawserdb/testing";
import { HawserSaver } from "../src/index.js";

let hawser: Server;
beforeAll(async () => {
  hawser = await startServer();
});
afterAll(() => hawser.stop());

/** Runs a graph with a breakpoint up to its question, and answers that question as the console does. */
async function answer({ StateGraph, MessagesAnnotation, START, interrupt }: typeof imported, saver: HawserSaver, thread: string) {
  const graph = new StateGraph(MessagesAnnotation)
    .addSequence({ ask: () => ({ messages: [interrupt<string, string>("sure?")] }), pay: () => ({}) })
    .addEdge(START, "ask")
    .compile({ checkpointer: saver, name: "asker" });
  await graph.invoke({ messages: [] }, { configurable: { thread_id: thread }, interruptBefore: ["pay"] });
  const agent = await saver.agent(thread);
  await hawser.call("POST", `answers/${agent.name}`, {
    body: JSON.stringify({ version: (await agent.show()).head, answer: "yes" }),
  });
  return graph;
}

it("keeps the breakpoints of a call, and declines the thread of another copy of LangGraph", async () => {
  const saver = new HawserSaver({ hawser });
  await answer(createRequire(import.meta.url)("@langchain/langgraph"), saver, "a");
  const graph = await answer(imported, saver, "team/7");
  for await (const config of saver.answered(graph)) {
    await graph.invoke(null, config);
    break;
  }
  expect((await graph.getState({ configurable: { thread_id: "team/7" } })).next).toEqual(["pay"]);
  expect((await (await saver.agent("a")).show()).version?.labels["hawser.declined"]).toContain("saver.track");
});
