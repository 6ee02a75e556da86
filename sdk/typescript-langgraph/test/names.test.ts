// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A thread is continued only by the graph that ran it. A drained run stands for a crashed one.

import { Annotation, interrupt, RunControl, START, StateGraph } from "@langchain/langgraph";
import { type Server, startServer } from "hawserdb/testing";
import { type Graph, type GraphOptions, HawserSaver } from "../src/index.js";
import { contentType, pack, unpack } from "../src/record.js";

const State = Annotation.Root({ n: Annotation<number> });
const at = (thread_id: string) => ({ configurable: { thread_id }, durability: "sync" as const });
const calls = ["unfinished", "resume", "answered"] as const;
type Call = (typeof calls)[number];

let hawser: Server;
let saver: HawserSaver;
let finished: string[];
let control: RunControl | undefined; // of the run that must stop after its first node
beforeAll(async () => {
  hawser = await startServer();
});
afterAll(() => hawser.stop());
beforeEach(() => {
  saver = new HawserSaver({ hawser, prefix: crypto.randomUUID(), ttl: 60_000 });
  finished = [];
});

const labels = async (thread: string) => (await (await saver.agent(thread)).show()).version?.labels ?? {};
const isDone = async (thread: string) => (await labels(thread)).status === "done";

function graphOf(call: Call, name?: string, node = "model") {
  const builder = new StateGraph(State)
    .addNode("prepare", () => {
      control?.requestDrain();
      return {};
    })
    .addNode(node, (_, config) => {
      if (call === "answered") interrupt("sure?");
      finished.push(`${name} ${config.configurable?.thread_id}`);
      return {};
    });
  return saver.track(
    builder
      .addEdge(START, "prepare")
      .addEdge("prepare", node)
      .compile({ checkpointer: saver, ...(name && { name }) }),
  );
}

/** Leaves a thread due, or with an answer from the console. */
async function leave(call: Call, graph: Graph, thread: string): Promise<void> {
  const agent = await saver.agent(thread);
  if (call === "answered") {
    await graph.invoke({ n: 0 }, at(thread));
    await hawser.call("POST", `answers/${agent.name}`, {
      body: JSON.stringify({ version: (await agent.show()).head, answer: "yes" }),
    });
    return;
  }
  control = new RunControl();
  await expect(graph.invoke({ n: 0 }, { ...at(thread), control })).rejects.toMatchObject({ name: "GraphDrained" });
  control = undefined;
}

/** Continues threads up to `last`, which must have been left last and sort last. */
async function finish(call: Call, graph: Graph, last: string, options: GraphOptions = {}): Promise<void> {
  if (call === "resume") {
    const stop = new AbortController();
    const resuming = saver.resume(graph, { ...options, concurrency: 1, signal: stop.signal });
    await vi.waitUntil(() => isDone(last), { timeout: 180_000 }).finally(() => stop.abort());
    return resuming;
  }
  for await (const config of saver[call](graph, options)) {
    await graph.invoke(null, config);
    if (await isDone(last)) break;
  }
}

it.each(calls)("gives a graph only its own and adopted threads: %s", async (call) => {
  for (const [thread, name] of Object.entries({ a: "support", b: undefined, c: "admin" })) {
    await leave(call, graphOf(call, name), thread);
  }
  await finish(call, graphOf(call, "admin"), "c");
  expect(finished).toEqual(["admin c"]);
  await finish(call, graphOf(call, "helpdesk"), "a", { formerNames: ["support"] });
  await finish(call, graphOf(call, "named"), "b", { formerNames: ["LangGraph"] });
  expect(finished).toEqual(["admin c", "helpdesk a", "named b"]);
});

it("refuses a graph without a name at the call", async () => {
  const unnamed = graphOf("resume");
  await expect(saver.resume(unnamed)).rejects.toThrow(/no name.*formerNames: \["LangGraph"\]/);
  for (const call of ["unfinished", "answered"] as const) {
    expect(() => saver[call](unnamed)).toThrow("no name");
    expect(() => saver[call](undefined as never)).toThrow("pass the graph");
    expect(() => saver[call](graphOf(call, "new"), { formerNames: "old" as never })).toThrow("an array of names");
  }
});

it.each(["unfinished", "answered"] as const)("refuses a config in another graph, and leaves the thread: %s", async (call) => {
  const support = graphOf(call, "support");
  await leave(call, support, "t");
  for await (const config of saver[call](support)) {
    await expect(graphOf(call, "admin").invoke(null, config)).rejects.toThrow('belongs to the graph "support"');
    break;
  }
  await finish(call, support, "t");
  expect(finished).toEqual(["support t"]);
});

it("gives a thread without a stored name to a graph with its node", async () => {
  for (const [thread, node] of Object.entries({ a: "other", b: "model" })) {
    await leave("unfinished", graphOf("unfinished", undefined, node), thread);
    const agent = await saver.agent(thread);
    const stored = pack(unpack(await agent.load<Uint8Array>()));
    await agent.save(stored, { contentType, labels: { ...(await labels(thread)), "hawser.topic": "v2:" } });
  }
  await finish("unfinished", graphOf("unfinished", "admin"), "b");
  await finish("unfinished", graphOf("unfinished", "second", "other"), "a");
  expect(finished).toEqual(["admin b", "second a"]);
});

it("lets a plain call continue the thread of any graph", async () => {
  await leave("resume", graphOf("resume", "support"), "t");
  await graphOf("resume").invoke(null, at("t"));
  await graphOf("resume", "admin").invoke({ n: 1 }, at("t"));
  expect(finished).toEqual(["undefined t", "admin t"]);
});
