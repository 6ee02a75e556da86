// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A resumed run behaves as the interrupted run would have.

import { Annotation, Command, interrupt, RunControl, Send, START, StateGraph } from "@langchain/langgraph";
import { type Server, startServer } from "hawserdb/testing";
import { CannotResume, ConcurrentRun, HawserSaver, type HawserSaverOptions } from "../src/index.js";
import { contentType, pack, unpack } from "../src/record.js";

// biome-ignore lint/suspicious/noExplicitAny: the tests build graphs from lists of nodes
type Any = any;

const State = Annotation.Root({ log: Annotation<string[]>({ reducer: (log, more) => log.concat(more), default: () => [] }) });
const at = { configurable: { thread_id: "t" }, durability: "sync" as const };

let hawser: Server;
let prefix: string;
let calls: string[];
beforeAll(async () => {
  hawser = await startServer();
});
afterAll(() => hawser.stop());
beforeEach(() => {
  [prefix, calls] = [crypto.randomUUID(), []];
});

const saverWith = (options: HawserSaverOptions = {}) => new HawserSaver({ hawser, prefix, ttl: 60_000, ...options });
const labels = async () => (await hawser.agent(`${prefix}/t`).show()).version?.labels ?? {};
const note = (name: string) => () => void calls.push(name);

function chain(nodes: { [name: string]: Any }, options: object = {}): Any {
  const builder: Any = new StateGraph(State);
  for (const [name, node] of Object.entries(nodes)) builder.addNode(name, node);
  for (const [i, name] of Object.keys(nodes).entries()) builder.addEdge(Object.keys(nodes)[i - 1] ?? START, name);
  return builder.compile({ name: "chain", ...options });
}

/** Returns a node that fails at its first call. */
function dies(node: Any): Any {
  let isFirst = true;
  return (...given: unknown[]) => {
    const result = node(...given);
    if (!isFirst) return result;
    isFirst = false;
    throw new Error("crash");
  };
}

/** Leaves the thread as if its process had died directly before the end of `run`. */
async function crash(run: Promise<unknown>, { isOld = false } = {}): Promise<void> {
  await run.catch((error) => expect(error.message).toBe("crash"));
  const agent = hawser.agent(`${prefix}/t`);
  const stored = unpack(await agent.load<Uint8Array>());
  if (isOld) stored.record.request = undefined;
  const { status: _, ...others } = await labels();
  const due = { "hawser.queue": prefix, "hawser.lease": "0".repeat(32), ...(!isOld && { "hawser.topic": "v2:chain" }) };
  await agent.save(pack(stored), { contentType, labels: { ...others, ...due } });
}

async function takeOver(saver: HawserSaver, graph: Any, more: object = {}): Promise<number> {
  let count = 0;
  for await (const config of saver.unfinished(graph)) count += await graph.invoke(null, { ...config, ...more }).then(() => 1);
  return count;
}

it.each(["interruptBefore", "interruptAfter"])(
  "stops at a later %s of the call, and passes it after an approval",
  async (side) => {
    const saver = saverWith();
    const graph = saver.track(
      chain({ plan: dies(note("plan")), draft: note("draft"), pay: dies(note("pay")) }, { checkpointer: saver }),
    );
    const config = { ...at, [side]: [side === "interruptAfter" ? "draft" : "pay"] };
    await crash(graph.invoke({ log: [] }, config));
    await takeOver(saver, graph);
    expect([calls, (await labels()).status]).toEqual([["plan", "plan", "draft"], "waiting"]);
    await crash(graph.invoke(null, config));
    await takeOver(saver, graph);
    expect(calls.slice(3)).toEqual(["pay", "pay"]);
  },
);

it.each([
  [{ interruptBefore: ["pay"] }, false],
  [{ interruptBefore: ["pay"] }, true],
  [{ interruptAfter: ["draft"] }, true],
])("keeps waiting at the reached breakpoint %j, in a subgraph: %s", async (breakpoint, isInner) => {
  const [saver, nodes] = [saverWith(), { draft: note("draft"), pay: note("pay") }];
  const graph = saver.track(
    isInner
      ? chain({ inner: chain(nodes, breakpoint) }, { checkpointer: saver })
      : chain(nodes, { ...breakpoint, checkpointer: saver }),
  );
  await crash(graph.invoke({ log: [] }, at));
  expect([await takeOver(saver, graph), calls, (await labels()).status]).toEqual([1, ["draft"], "waiting"]);
  await graph.invoke(null, at);
  expect(calls).toEqual(["draft", "pay"]);
});

it("restores the config, and the context if it is stored", async () => {
  const [saver, seen] = [saverWith({ storeContext: true }), [] as unknown[]];
  const work = (_: unknown, { configurable, metadata, recursionLimit, context }: Any) =>
    void seen.push([configurable.tools, configurable.model, metadata.model, recursionLimit, context]);
  const graph = saver.track(chain({ work: dies(work) }, { checkpointer: saver }));
  const configurable = { thread_id: "t", tools: ["search"], model: "small" };
  await crash(
    graph.invoke({ log: [] }, { configurable, metadata: { model: "label" }, recursionLimit: 8, context: { dry: true } }),
  );
  await takeOver(saver, graph);
  expect(seen).toEqual(Array(2).fill([["search"], "small", "label", 8, { dry: true }]));
});

it.each([
  [{ context: { user: "hunter2" } }, "context"],
  [{ configurable: { thread_id: "t", apiKey: "hunter2" } }, "apiKey"],
  [{ configurable: { thread_id: "t", pool: new Map([["url", "hunter2"]]) } }, "pool"],
])("does not store %j, and declines unless the program passes it", async (given, reason) => {
  const saver = saverWith();
  const graph = saver.track(chain({ work: dies(note("work")) }, { checkpointer: saver }));
  await crash(graph.invoke({ log: [] }, { ...at, ...given }));
  expect(Buffer.from(await hawser.agent(`${prefix}/t`).load<Uint8Array>()).includes("hunter2")).toBe(false);
  await expect(takeOver(saver, graph)).rejects.toThrow(CannotResume);
  expect([calls, (await labels())["hawser.declined"]]).toEqual([["work"], expect.stringContaining(reason)]);
  await crash(Promise.resolve());
  await takeOver(saver, graph, given);
  expect(calls).toEqual(["work", "work"]);
});

it.each([
  ["apiKey", { apiKey: "own" }, {}],
  ["context", {}, { context: { user: "own" } }],
])("does not replace the call's %s with a default of the graph", async (reason, values, options) => {
  const [saver, seen] = [saverWith(), [] as unknown[]];
  const work = (_: unknown, { configurable, context }: Any) => void seen.push([configurable.apiKey, configurable.dry, context]);
  const defaults = { configurable: { apiKey: "shared", dry: false }, context: { user: "shared" } };
  const graph = saver.track(chain({ work: dies(work) }, { checkpointer: saver }).withConfig(defaults));
  await crash(graph.invoke({ log: [] }, { ...at, ...options, configurable: { thread_id: "t", dry: true, ...values } }));
  await expect(takeOver(saver, graph)).rejects.toThrow(reason);
  await crash(Promise.resolve());
  await takeOver(saver, graph, { ...options, configurable: { thread_id: "t", ...values } });
  expect(seen).toEqual([seen[0], seen[0]]);
});

it("declines a thread without its run's arguments", async () => {
  const saver = saverWith();
  const graph = saver.track(chain({ work: dies(note("work")) }, { checkpointer: saver }));
  await crash(graph.invoke({ log: [] }, at), { isOld: true });
  expect([await takeOver(saver, graph), (await labels())["hawser.declined"]]).toEqual([
    0,
    expect.stringContaining("does not store them"),
  ]);
});

it.each([false, true])("uses an answer once, given by id: %s", async (isById) => {
  const saver = saverWith();
  const inner = chain({ a: () => ({ log: [interrupt("a?")] }), b: dies(note("b")), c: () => ({ log: [interrupt("c?")] }) });
  const graph = saver.track(chain({ inner }, { checkpointer: saver }));
  const { id } = (await graph.invoke({ log: [] }, at)).__interrupt__[0];
  await crash(graph.invoke(new Command({ resume: isById ? { [id]: "yes" } : "yes" }), at));
  await takeOver(saver, graph);
  expect((await graph.invoke(new Command({ resume: "no" }), at)).log).toEqual(["yes", "no"]);
});

it("keeps an answer that no node has saved", async () => {
  const saver = saverWith();
  const graph = saver.track(chain({ ask: dies(() => ({ log: [interrupt("sure?")] })) }, { checkpointer: saver }));
  await graph.invoke({ log: [] }, at);
  await crash(graph.invoke(new Command({ resume: "yes" }), at));
  await takeOver(saver, graph);
  expect((await graph.getState(at)).values.log).toEqual(["yes"]);
});

it("keeps the lease while the sibling of a question runs", async () => {
  const saver = saverWith();
  const slow = async () => {
    await vi.waitFor(async () => expect(await labels()).toHaveProperty(["hawser.asks"]), { timeout: 180_000 });
    return { log: [String("hawser.lease" in (await labels()))] };
  };
  const builder = new StateGraph(State).addNode("ask", () => interrupt("sure?")).addNode("slow", slow);
  const graph = builder
    .addConditionalEdges(START, () => ["ask", new Send("slow", {})])
    .compile({ checkpointer: saver, name: "chain" });
  await saver.track(graph).invoke({ log: [] }, at);
  expect([(await graph.getState(at)).values.log, (await labels()).status]).toEqual([["true"], "waiting"]);
});

it.each([false, true])("yields to a correction, from another saver: %s", async (isOther) => {
  const saver = saverWith();
  const other = chain({ work: note("") }, { checkpointer: isOther ? saverWith() : saver });
  const work = async () => {
    if (calls.push("work") === 1) throw new Error("crash");
    await other.updateState(at, { log: ["correction"] }, "work");
    return { log: ["old"] };
  };
  const graph = saver.track(chain({ work }, { checkpointer: saver }));
  await crash(graph.invoke({ log: [] }, at));
  await expect(takeOver(saver, graph)).rejects.toThrow(ConcurrentRun);
  expect([(await graph.getState(at)).values.log, (await labels()).status]).toEqual([["correction"], undefined]);
});

it("resumes a drained run, and does not count the drains", async () => {
  const saver = saverWith();
  const graph = saver.track(chain({ work: note("work") }, { checkpointer: saver }));
  const control = new RunControl();
  control.requestDrain("sigterm");
  await expect(graph.invoke({ log: [] }, { ...at, control })).rejects.toThrow("drained");
  for (let i = 0; i < 5; i++) await expect(takeOver(saver, graph, { control })).rejects.toThrow("drained");
  expect([await takeOver(saver, graph), calls]).toEqual([1, ["work"]]);
});

it("resumes a subgraph that was drained beside a question", async () => {
  const [saver, control] = [saverWith(), new RunControl()];
  const builder: Any = new StateGraph(State);
  let isDrained = false;
  const ask = async () => {
    await vi.waitFor(() => expect(isDrained).toBe(true), { timeout: 60_000 }); // LangGraph reports the later of the two
    return { log: [interrupt("sure?")] };
  };
  const handleChainError = () => {
    isDrained = true;
  };
  builder.addNode("ask", ask).addEdge(START, "ask");
  builder.addNode("inner", chain({ first: () => void control.requestDrain("sigterm"), second: note("second") }));
  const graph = saver.track(builder.addEdge(START, "inner").compile({ checkpointer: saver, name: "chain" }));
  const run = graph.invoke({ log: [] }, { ...at, control, callbacks: [{ handleChainError }] });
  await run.catch((error: Error) => expect(error.name).toBe("GraphDrained"));
  expect([calls, (await labels()).status]).toEqual([[], undefined]);
  expect([await takeOver(saver, graph), calls, (await labels()).status]).toEqual([1, ["second"], "waiting"]);
});

it("continues an answered thread with its config and breakpoints", async () => {
  const saver = saverWith();
  const ask = (_: unknown, config: Any) => ({ log: [interrupt("sure?"), config.configurable.user] });
  const graph = saver.track(chain({ ask, pay: note("pay") }, { checkpointer: saver }));
  await graph.invoke({ log: [] }, { configurable: { thread_id: "t", user: "anna" }, interruptBefore: ["pay"] });
  const { head: version } = await hawser.agent(`${prefix}/t`).show();
  await hawser.call("POST", `answers/${prefix}/t`, { body: JSON.stringify({ version, answer: "yes" }) });
  for await (const config of saver.answered(graph)) {
    for (let i = 0; i < 2; i++) expect((await graph.invoke(null, config)).log).toEqual(["yes", "anna"]);
    break;
  }
  expect(calls).toEqual([]);
});
