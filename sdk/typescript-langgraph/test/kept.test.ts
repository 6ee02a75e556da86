// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Thread management: copying, pruning and deleting.

import { Annotation, START, StateGraph } from "@langchain/langgraph";
import type { CheckpointTuple } from "@langchain/langgraph-checkpoint";
import { type Server, startServer } from "hawserdb/testing";
import { HawserSaver } from "../src/index.js";

let hawser: Server;
let savers = 0;
beforeAll(async () => {
  hawser = await startServer();
});
afterAll(() => hawser.stop());

const State = Annotation.Root({
  log: Annotation<string[]>({ reducer: (log, more) => log.concat(more), default: () => [] }),
});
const at = (thread_id: string) => ({ configurable: { thread_id } });

/**
 * Returns a saver and a graph whose subgraph has its own memory, so that a thread has two agents.
 */
function begin() {
  const saver = new HawserSaver({ hawser, prefix: `kept-${savers++}` });
  const inner = new StateGraph(State)
    .addNode("b", ({ log }) => ({ log: [`b${log.length}`] }))
    .addEdge(START, "b")
    .compile({ checkpointer: true });
  const graph = new StateGraph(State)
    .addNode("a", () => ({ log: ["a"] }))
    .addNode("inner", inner)
    .addEdge(START, "a")
    .addEdge("a", "inner")
    .compile({ checkpointer: saver });
  return { saver, graph, other: new HawserSaver({ hawser, prefix: `kept-${savers - 1}` }) };
}

/** Returns the checkpoints of a thread. */
async function all(saver: HawserSaver, thread?: string): Promise<CheckpointTuple[]> {
  const found: CheckpointTuple[] = [];
  for await (const tuple of saver.list(thread ? at(thread) : {})) found.push(tuple);
  return found;
}

it("copies a thread", async () => {
  const { saver, graph, other } = begin();
  await graph.invoke({ log: ["1"] }, at("one"));
  await saver.copyThread("one", "two");
  const [copied, originals] = [await all(other, "two"), await all(other, "one")];
  const strip = ({ checkpoint, metadata, pendingWrites, config }: CheckpointTuple) => {
    return [checkpoint, metadata, pendingWrites, config.configurable?.checkpoint_ns];
  };
  expect(copied.map(strip)).toEqual(originals.map(strip));
  expect(new Set(copied.map(({ config }) => config.configurable?.checkpoint_ns)).size).toBe(2);
  await graph.invoke({ log: ["2"] }, at("two"));
  expect((await graph.getState(at("one"))).values).toEqual((await graph.getState(originals[0]?.config ?? {})).values);
  expect((await all(saver, "two")).length).toBeGreaterThan(originals.length);
});

it("prunes a thread to its newest checkpoint, and goes on with it", async () => {
  const { saver, graph, other } = begin();
  for (const turn of ["1", "2"]) await graph.invoke({ log: [turn] }, at("one"));
  await graph.invoke({ log: ["1"] }, at("two"));
  const before = (await graph.getState(at("one"))).values;
  const others = await all(saver, "two");
  await other.prune(["one", "nobody"]);
  expect(await all(saver, "one")).toHaveLength(2);
  expect((await graph.getState(at("one"))).values).toEqual(before);
  expect(await all(saver, "two")).toEqual(others);
  const { log } = await graph.invoke({ log: ["3"] }, at("one"));
  expect(log.slice(0, before.log.length)).toEqual(before.log);
  await saver.prune(["one"], { strategy: "delete" });
  expect(await all(other, "one")).toEqual([]);
  await expect(saver.prune(["two"], { strategy: "all" as "delete" })).rejects.toThrow("keep_latest");
});

it("deletes what some runs have made", async () => {
  const { saver, graph, other } = begin();
  const runs = ["first", "second", "third"].map((name) => `${name} ${"run ".repeat(50)}`);
  for (const run_id of runs) {
    await graph.invoke({ log: [run_id] }, { ...at("one"), metadata: { run_id } });
    await graph.invoke({ log: [run_id] }, { ...at(run_id), metadata: { run_id } });
  }
  const threads = () => Promise.all(runs.map(async (run) => (await all(other, run)).length > 0));
  expect(await threads()).toEqual([true, true, true]);
  await saver.deleteForRuns(runs.slice(1));
  await saver.deleteForRuns([]);
  expect(await threads()).toEqual([true, false, false]);
  const { values } = await graph.getState(at("one"));
  expect(runs.map((run) => values.log.includes(run))).toEqual([true, false, false]);
  await graph.invoke({ log: ["again"] }, at("one"));
  expect((await graph.getState(at("one"))).values.log).toContain("again");
});
