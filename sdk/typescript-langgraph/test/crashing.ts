// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A graph with a subagent, for the tests of takeovers. As a program, this module runs it until the process dies.

import { appendFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { RunnableConfig } from "@langchain/core/runnables";
import { Annotation, interrupt, START, StateGraph } from "@langchain/langgraph";
import { Hawser } from "hawserdb";
import { HawserSaver } from "../src/index.js";

const State = Annotation.Root({ rounds: Annotation<number> });

export const at = (thread_id: string) => ({ configurable: { thread_id }, durability: "sync" as const });

/**
 * Returns a graph whose nodes append their names to a file. Its subagent kills the process when it
 * runs in the thread whose id is `dies`.
 */
export function supervisor(saver: HawserSaver, folder: string, dies = "", interruptBefore: "send"[] = []) {
  const node = (name: string) => (state: typeof State.State, config: RunnableConfig) => {
    const thread = config.configurable?.thread_id;
    appendFileSync(`${folder}/${thread}`, `${name} `);
    if (name === "read" && thread === dies) process.kill(process.pid, "SIGKILL");
    if (name === "send" && thread === "asks") interrupt("Send it?");
    if (name === "send" && thread === "fails") throw new Error(thread);
    if (name === "search" && thread === "closed") return new Promise<never>(() => {});
    return { rounds: state.rounds + 1 };
  };
  const subagent = new StateGraph(State)
    .addNode("search", node("search"))
    .addNode("read", node("read"))
    .addEdge(START, "search")
    .addEdge("search", "read");
  const graph = new StateGraph(State)
    .addNode("plan", node("plan"))
    .addNode("research", subagent.compile())
    .addNode("send", node("send"))
    .addEdge(START, "plan")
    .addEdge("plan", "research")
    .addEdge("research", "send");
  return graph.compile({ checkpointer: saver, name: "supervisor", interruptBefore });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [url, prefix, folder, mode] = process.argv.slice(2) as [string, string, string, string];
  // Use a longer TTL for resuming, because each expired claim counts toward the limit of takeovers.
  const ttl = mode === "resume" ? 8000 : 3000;
  const saver = new HawserSaver({ hawser: new Hawser(url), prefix, ttl });
  const graph = saver.track(supervisor(saver, folder, "dies"));
  const start = { rounds: 0 };
  if (mode === "resume") await saver.resume(graph);
  if (mode === "all") {
    await graph.invoke(start, at("done"));
    await graph.invoke(start, at("asks"));
    await saver.track(supervisor(saver, folder, "", ["send"])).invoke(start, at("breakpoint"));
    await graph.invoke(start, at("fails")).catch(() => {});
    await graph.invoke(start, { ...at("limit"), recursionLimit: 1 }).catch(() => {});
    const stream = await graph.stream(start, at("closed"));
    for await (const _ of stream) break;
    while (!(await saver.hawser.agent(`${prefix}/closed`).show()).version?.labels.status) {
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }
  await graph.invoke(start, at(mode === "exit" ? "done" : "dies"));
}
