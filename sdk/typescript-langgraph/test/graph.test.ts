// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests with real graphs, and of behavior that LangGraph's own tests do not cover.

import { EventEmitter, once } from "node:events";
import { Annotation, Command, DeltaChannel, interrupt, MessagesAnnotation, START, StateGraph } from "@langchain/langgraph";
import { BaseCheckpointSaver, emptyCheckpoint, uuid6 } from "@langchain/langgraph-checkpoint";
import { type Server, startServer } from "hawserdb/testing";
import { aes, ConcurrentRun, HawserSaver, type HawserSaverOptions } from "../src/index.js";

let hawser: Server;
let savers = 0;
beforeAll(async () => {
  hawser = await startServer();
});
afterAll(() => hawser.stop());

const thread = { configurable: { thread_id: "thread/1 ö" } };
const State = Annotation.Root({
  log: Annotation<string[]>({ reducer: (log, more) => log.concat(more), default: () => [] }),
});

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

/** Returns two independent savers, as in two processes. */
function pair(options: HawserSaverOptions = {}): [HawserSaver, HawserSaver] {
  const prefix = `graphs-${savers++}`;
  const saver = () => new HawserSaver({ hawser, prefix, ...options });
  return [saver(), saver()];
}

/** Returns a graph of two nodes. The first node calls `work`. */
function chain(checkpointer: HawserSaver, work: (log: string[]) => unknown = () => {}) {
  return new StateGraph(State)
    .addNode("a", async ({ log }) => {
      await work(log);
      return { log: ["a"] };
    })
    .addNode("b", () => ({ log: ["b"] }))
    .addEdge(START, "a")
    .addEdge("a", "b")
    .compile({ checkpointer });
}

/**
 * Runs `fast`'s graph while `slow`'s graph is in its first node, and returns the outcome of the
 * slow run.
 */
async function overtake(slow: HawserSaver, fast: HawserSaver): Promise<unknown> {
  const events = new EventEmitter();
  const reached = once(events, "reached");
  const overtaken = once(events, "overtaken");
  const work = () => {
    events.emit("reached");
    return overtaken;
  };
  const result = chain(slow, work).invoke({ log: ["slow"] }, { ...thread, durability: "sync" });
  const ended = result.catch((error) => error);
  await Promise.race([reached, ended]);
  await chain(fast).invoke({ log: ["fast"] }, thread);
  events.emit("overtaken");
  return ended;
}

it("continues a thread in another process", async () => {
  const [one, other] = pair();
  await chain(one).invoke({ log: ["1"] }, thread);
  expect(await chain(other).invoke({ log: ["2"] }, thread)).toEqual({ log: ["1", "a", "b", "2", "a", "b"] });
  expect((await chain(one).getState(thread)).values).toEqual({ log: ["1", "a", "b", "2", "a", "b"] });
});

it("forks from an old checkpoint", async () => {
  const [saver] = pair({ writers: "one" });
  const graph = chain(saver);
  await graph.invoke({ log: ["1"] }, thread);
  const states = await all(graph.getStateHistory(thread));
  expect(states.map(({ values }) => values.log?.length)).toEqual([3, 2, 1, 0]);
  const old = states[1]?.config as typeof thread;
  expect(await graph.invoke(null, old)).toEqual({ log: ["1", "a", "b"] });
  const changed = await graph.updateState(old, { log: ["changed"] }, "a");
  expect(await graph.invoke(null, changed)).toEqual({ log: ["1", "a", "changed", "b"] });
  expect((await graph.getState(thread)).values).toEqual({ log: ["1", "a", "changed", "b"] });
});

it("resumes after an interrupt in a subgraph", async () => {
  const [one, other] = pair({ writers: "one" });
  const build = (checkpointer: HawserSaver) => {
    const inner = new StateGraph(State)
      .addNode("ask", () => ({ log: [interrupt<string, string>("May I?")] }))
      .addEdge(START, "ask")
      .compile();
    return new StateGraph(State).addNode("inner", inner).addEdge(START, "inner").compile({ checkpointer });
  };
  await build(one).invoke({ log: [] }, thread);
  const { tasks } = await build(other).getState(thread);
  expect(tasks[0]?.interrupts[0]?.value).toBe("May I?");
  expect(await build(other).invoke(new Command({ resume: "yes" }), thread)).toEqual({ log: ["yes"] });
  await one.deleteThread(thread.configurable.thread_id);
  expect(await all(other.list({}))).toEqual([]);
});

it("refuses the run that is late if there is to be one", async () => {
  const now = vi.spyOn(Date, "now");
  onTestFinished(() => now.mockRestore());
  const [one, other] = pair({ writers: "one" });
  const events = new EventEmitter();
  const [reached, refused] = [once(events, "reached"), once(events, "refused")];
  const work = () => events.emit("reached") && refused;
  const began = Date.now();
  const first = chain(one, work).invoke({ log: ["first"] }, { ...thread, durability: "sync" });
  await reached;
  now.mockReturnValue(began + 29_000); // a fixed time, independent of this machine's speed
  await expect(chain(other).invoke({ log: ["late"] }, { ...thread, durability: "sync" })).rejects.toThrow(ConcurrentRun);
  now.mockRestore();
  events.emit("refused");
  expect(await first).toEqual({ log: ["first", "a", "b"] });
  expect(await chain(other).invoke({ log: ["again"] }, thread)).toHaveProperty("log.length", 6);
});

it("refuses a run whose thread has gone on without it", async () => {
  const [one] = pair({ writers: "one" });
  const any = new HawserSaver({ hawser, prefix: `graphs-${savers - 1}` });
  expect(await overtake(one, any)).toBeInstanceOf(ConcurrentRun);
  expect((await chain(one).getState(thread)).values.log).toContain("fast");
});

it("keeps what both runs have saved if there may be many", async () => {
  const [one, other] = pair();
  await chain(one).invoke({ log: ["first"] }, thread);
  expect(await overtake(one, other)).toEqual({ log: ["first", "a", "b", "slow", "a", "b"] });
  const states = await all(chain(one).getStateHistory(thread));
  const ends = states.map(({ values }) => values.log?.join(" "));
  expect(ends).toContain("first a b slow a b");
  expect(ends.filter((end) => end?.endsWith("fast a b"))).toHaveLength(1);
});

it("saves writes that overtake their checkpoint or come after the next one", async () => {
  const [saver, other] = pair();
  const first = { ...emptyCheckpoint(), id: uuid6(1) };
  const second = { ...emptyCheckpoint(), id: uuid6(2) };
  const at = ({ id }: { id: string }) => ({ configurable: { ...thread.configurable, checkpoint_ns: "", checkpoint_id: id } });
  const metadata = { source: "loop" as const, step: 0, parents: {} };
  await saver.putWrites(at(first), [["log", "early"]], "task-1");
  expect(await other.getTuple(thread)).toBeUndefined();
  await saver.put(thread, first, metadata, {});
  await other.put(at(first), second, metadata, {});
  await saver.putWrites(at(first), [["log", "late"]], "task-2");
  const writes = [
    ["task-1", "log", "early"],
    ["task-2", "log", "late"],
  ];
  expect((await other.getTuple(at(first)))?.pendingWrites).toEqual(writes);
  expect((await other.getTuple(thread))?.checkpoint.id).toBe(second.id);

  await other.deleteThread(thread.configurable.thread_id);
  await saver.putWrites(at(second), [["log", "too late"]], "task-3");
  expect(await other.getTuple(at(second))).toBeUndefined();
  const agents = await all(hawser.agents({ prefix: `graphs-${savers - 1}` }));
  expect(agents.filter(({ version }) => version)).toEqual([]);
});

it("has the same history of a delta channel as a walk over all checkpoints", async () => {
  const [saver, other] = pair();
  const append = (log: string[], writes: string[][]) => log.concat(...writes);
  const schema = Annotation.Root({
    log: () => new DeltaChannel(append, { snapshotFrequency: 4, initialValueFactory: () => [] }),
  });
  const graph = new StateGraph(schema)
    .addNode("a", () => ({ log: ["a"] }))
    .addEdge(START, "a")
    .compile({ checkpointer: saver });
  for (let turn = 0; turn < 5; turn++) await graph.invoke({ log: [String(turn)] }, thread);
  let histories = 0;
  for await (const { config } of other.list(thread)) {
    const asked = { config, channels: ["log"] };
    const found = await other.getDeltaChannelHistory(asked);
    expect(found).toEqual(await BaseCheckpointSaver.prototype.getDeltaChannelHistory.call(other, asked));
    histories += found.log?.writes.length ?? 0;
  }
  expect(histories).toBeGreaterThan(5);
});

it("has other workers wait for the owner of a thread", async () => {
  const savers = pair();
  const run = (saver: HawserSaver, log: string) => chain(saver).invoke({ log: [log] }, thread);
  const id = thread.configurable.thread_id;
  const patient = { ttl: 60_000 };
  let others: Promise<unknown> | undefined;
  await savers[0].own(
    id,
    async () => {
      others = Promise.all(savers.map((saver) => saver.own(id, () => run(saver, "later"), patient)));
      await run(savers[0], "first");
    },
    patient,
  );
  await others;
  const { values } = await chain(savers[1]).getState(thread);
  expect(values.log.join(" ")).toBe("first a b later a b later a b");
  for (const saver of savers) await expect(run(saver, "without")).rejects.toThrow("fenced");
  const tuples = await all(savers[1].list(thread));
  const first = tuples.at(-1)?.config as typeof thread;
  await savers[1].own(id, () => savers[1].putWrites(first, [["log", "late"]], "task")); // make the agent's newest version hold an old checkpoint, which prune must remove
  await savers[1].prune([id]);
  expect((await all(savers[1].list(thread))).map(({ config }) => config)).toEqual([tuples[0]?.config]);
  await savers[1].deleteThread(id);
  expect(await savers[0].getTuple(thread)).toBeUndefined();
});

it("keeps messages, and of a long thread what is new", async () => {
  const [saver] = pair();
  const graph = new StateGraph(MessagesAnnotation)
    .addNode("answer", ({ messages }) => ({ messages: [{ role: "ai", content: `${messages.length} ${"word ".repeat(200)}` }] }))
    .addEdge(START, "answer")
    .compile({ checkpointer: saver });
  for (let turn = 0; turn < 20; turn++) await graph.invoke({ messages: [{ role: "user", content: "go on" }] }, thread);
  const { messages } = (await graph.getState(thread)).values as typeof MessagesAnnotation.State;
  expect(messages.map((message) => message.type)).toEqual(Array.from({ length: 40 }, (_, i) => (i % 2 ? "ai" : "human")));
  let size = 0;
  let stored = 0;
  for await (const agent of hawser.agents({ prefix: `graphs-${savers - 1}` })) {
    stored += agent.stored_size;
    for await (const version of hawser.agent(agent.agent).versions()) size += version.size;
  }
  expect(stored).toBeLessThan(size / 20);
});

// Claim: the cluster lists an interrupted thread with its question, and the graph resumes with a
// person's answer, also in a subgraph. Encrypted values stay encrypted.
it("people answer interrupts", async () => {
  const ask = () => ({ log: [interrupt("Publish?"), JSON.stringify(interrupt({ sure: true }))] });
  const inner = new StateGraph(State).addNode("ask", ask).addEdge(START, "ask");
  for (const graph of [inner, new StateGraph(State).addNode("inner", inner.compile()).addEdge(START, "inner")]) {
    const prefix = `graphs-${savers++}`;
    const saver = new HawserSaver({ hawser, prefix });
    const compiled = graph.compile({ checkpointer: saver, name: "asker" });
    await compiled.invoke({ log: [] }, thread);
    const answered = saver.answered(compiled);
    for (const [question, answer] of [
      ["Publish?", "yes"],
      ['{"sure":true}', { sure: 1 }],
    ]) {
      const next = answered.next();
      const [found] = await waiting(prefix);
      expect(found?.text).toBe(question);
      await reply(found, answer);
      expect(await waiting(prefix)).toEqual([]);
      await compiled.invoke(null, (await next).value);
    }
    await answered.return(undefined);
    expect((await compiled.getState(thread)).values).toEqual({ log: ["yes", '{"sure":1}'] });
  }

  const prefix = `graphs-${savers++}`;
  const secret = new HawserSaver({ hawser, prefix, cipher: aes("0123456789abcdef") });
  await inner.compile({ checkpointer: secret }).invoke({ log: [] }, thread);
  const [found] = await waiting(prefix);
  expect(found?.text).toBeUndefined();
  await expect(reply(found, "yes")).rejects.toThrow("encrypted");
});

interface Waiting {
  agent: string;
  number: number;
  text?: string;
}

async function waiting(prefix: string): Promise<Waiting[]> {
  return ((await hawser.call("GET", "waiting", { query: { prefix } })).json() as { waiting: Waiting[] }).waiting;
}

async function reply({ agent, number }: Waiting = { agent: "", number: 0 }, answer: unknown): Promise<void> {
  const body = new TextEncoder().encode(JSON.stringify({ version: number, answer }));
  await hawser.call("POST", `answers/${agent}`, { body });
}
