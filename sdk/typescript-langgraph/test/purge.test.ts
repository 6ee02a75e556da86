// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A running graph does not bring back a purged thread.

import { AsyncLocalStorage } from "node:async_hooks";
import { Annotation, START, StateGraph } from "@langchain/langgraph";
import { type Server, startServer } from "hawserdb/testing";
import { CheckpointGone, HawserSaver } from "../src/index.js";

let hawser: Server;
beforeAll(async () => {
  hawser = await startServer();
});
afterAll(() => hawser.stop());

const State = Annotation.Root({ log: Annotation<string[]>({ reducer: (a, b) => [...a, ...b], default: () => [] }) });

/** Returns a graph that calls `hook` in each of its nodes "before", "inner" (in a subgraph) and "after". */
function graphOf(hook: (node: string) => Promise<unknown>) {
  const node = (name: string) => async () => {
    await hook(name);
    return {};
  };
  const inner = new StateGraph(State).addNode("inner", node("inner")).addEdge(START, "inner").compile();
  return new StateGraph(State)
    .addSequence({
      before: node("before"),
      sub: async (state: typeof State.State) => void (await inner.invoke(state)),
      after: node("after"),
    })
    .addEdge(START, "before")
    .compile({ checkpointer: new HawserSaver({ hawser }) });
}

async function namesBelow(prefix: string): Promise<string[]> {
  const names = [];
  for await (const { agent, version } of hawser.agents({ prefix })) if (version) names.push(agent);
  return names;
}

const cases = (["sync", "exit"] as const).flatMap((durability) =>
  ["before", "inner", "after"].flatMap((node) => [false, true].map((isReused) => ({ durability, node, isReused }))),
);

it.each(cases)("fails a run after a purge: %o", async ({ durability, node, isReused }) => {
  const thread = `${durability}-${node}-${isReused}`;
  const config = { configurable: { thread_id: thread }, durability };
  const other = graphOf(async () => {});
  const outsideOfGraph = AsyncLocalStorage.snapshot();
  let isArmed = false;
  const graph = graphOf(async (name) => {
    if (!isArmed || name !== node) return;
    isArmed = false;
    await hawser.call("DELETE", `state/langgraph/${thread}`, { query: { purge: "true" } });
    if (isReused) await outsideOfGraph(() => other.invoke({ log: ["new"] }, config));
  });
  await graph.invoke({ log: ["secret"] }, config);
  isArmed = true;
  await expect(graph.invoke({ log: ["more"] }, config)).rejects.toThrow(CheckpointGone);

  if (!isReused) expect(await namesBelow(`langgraph/${thread}`)).toEqual([]);
  for (const name of await namesBelow(`langgraph/${thread}`)) {
    expect(new TextDecoder().decode(await hawser.agent(name).load<Uint8Array>())).not.toContain("secret");
  }
  expect((await graph.invoke({ log: ["next"] }, config)).log).toEqual(isReused ? ["new", "next"] : ["next"]);
});
