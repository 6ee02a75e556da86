// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Unusual ids and strings, and which runs must be rejected.

import { Annotation, Command, DeltaChannel, interrupt, START, StateGraph } from "@langchain/langgraph";
import { type BaseCheckpointSaver, emptyCheckpoint, MemorySaver } from "@langchain/langgraph-checkpoint";
import { Hawser, HawserError } from "hawserdb";
import { type Server, startServer } from "hawserdb/testing";
import { CheckpointGone, ConcurrentRun, HawserSaver, type HawserSaverOptions, HawserStore } from "../src/index.js";

let hawser: Server;
let prefix: string;
beforeAll(async () => {
  hawser = await startServer();
});
afterAll(() => hawser.stop());
beforeEach(() => {
  prefix = crypto.randomUUID();
});
afterEach(() => vi.restoreAllMocks());

const State = Annotation.Root({
  log: Annotation<string[]>({ reducer: (log, more) => log.concat(more), default: () => [] }),
  delta: () => new DeltaChannel((log: string[], writes: string[][]) => log.concat(...writes), { initialValueFactory: () => [] }),
});
const hello = { log: ["hello"] };
const at = (thread_id: unknown = "t", more = {}) => ({ configurable: { thread_id, ...more } });
const saver = (options: HawserSaverOptions = {}) => new HawserSaver({ hawser, prefix, ...options });

/** Returns a graph of one node, which calls `work`. */
function echo(checkpointer: BaseCheckpointSaver | true, work: () => unknown = () => {}) {
  const node = async () => {
    await work();
    return { log: ["answer"], delta: ["answer"] };
  };
  return new StateGraph(State).addNode("node", node).addEdge(START, "node").compile({ checkpointer });
}

/** Returns a graph whose subgraph has a memory of its own. */
function remembering(checkpointer: BaseCheckpointSaver) {
  return new StateGraph(State).addNode("sub", echo(true)).addEdge(START, "sub").compile({ checkpointer });
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

it("takes no empty id for all threads", async () => {
  const one = saver();
  for (const thread of ["a", "b"]) await echo(one).invoke(hello, at(thread));
  for (const empty of [undefined, null, ""] as string[]) {
    const calls = [
      one.deleteThread(empty),
      one.prune(["a", empty], { strategy: "delete" }),
      one.deleteForRuns([empty]),
      one.copyThread(empty, "copy"),
      one.copyThread("a", empty),
      one.own(empty, async () => {}),
      one.prune("ab" as never, { strategy: "delete" }),
    ];
    await Promise.all(calls.map((call) => expect(call).rejects.toThrow(TypeError)));
  }
  for (const empty of [null, ""]) expect(await all(one.list(at(empty)))).toEqual([]);
  expect(await all(one.list({}))).toHaveLength(6);
});

it("takes any id and any question", async () => {
  const ids = ["Anna", "Anna ", "Anna%20", "cut \ud83d", "订单".repeat(200)];
  const graph = echo(saver(), () => interrupt("Delete\tfile \ud83d?\r\nSoon."));
  for (const id of ids) await graph.invoke({ log: [id] }, { ...at(id), metadata: { run_id: "run\t1" } });
  const { waiting } = (await hawser.call("GET", "waiting", { query: { prefix } })).json() as { waiting: { text: string }[] };
  expect(waiting.map(({ text }) => text)).toEqual(ids.map(() => "Delete file  ?…"));
  expect((await all(saver().threads())).sort()).toEqual(ids.toSorted());
  for (const id of ids) {
    expect((await graph.invoke(new Command({ resume: "yes" }), at(id))).log).toEqual([id, "answer"]);
    await saver().deleteThread(id);
  }
  expect(await all(saver().list({}))).toEqual([]);
});

it("escapes a space at the end of a name as Python does, unless the agent exists", async () => {
  const names = async () => (await all(hawser.agents({ prefix }))).map(({ agent }) => agent.slice(prefix.length + 1)).sort();
  const store = new HawserStore({ hawser, prefix: `${prefix}/store` });
  await hawser.agent(`${prefix}/store/Old `).save({}, { labels: { "hawser.archive": "old" } }); // only with this label do nodes accept a new agent whose name ends in a space
  for (const user of ["Anna ", "Old "]) await store.put([user], "key", { a: 1 });
  await remembering(saver()).invoke(hello, at("Anna "));
  expect(await names()).toEqual(["Anna /sub", "Anna%20", "store/Anna%20", "store/Old "]);
  expect(await store.listNamespaces()).toEqual([["Anna "], ["Old "]]);
  await saver().deleteThread("Anna ");
  expect(await all(saver().list(at("Anna ")))).toEqual([]);
  expect(await all(saver().list(at("Anna ", { checkpoint_ns: "sub" })))).toEqual([]);
});

it("takes no mistake for the default cluster, for one thread, or for a deletion", async () => {
  for (const Kind of [HawserSaver, HawserStore]) {
    expect(new Kind(hawser as never).hawser).toBe(hawser);
    expect(() => new Kind({ hawser: hawser.url as never })).toThrow("new Hawser(url)");
  }
  await expect(echo(saver()).invoke(hello, at({ id: 1 }))).rejects.toThrow("an id must be a string");
  const store = new HawserStore({ hawser, prefix });
  await store.put(["u"], "count", 0 as never);
  expect((await store.get(["u"], "count"))?.value).toBe(0);
});

it("lists the threads of a user without reading others", async () => {
  const one = saver();
  for (let n = 0; n < 4; n++) {
    const metadata = { source: "loop" as const, step: 0, parents: {}, user: `u${n % 2}`, share: n / 2 };
    await one.put(at(`t${n}`), emptyCheckpoint(), metadata, {});
  }
  const loads = vi.spyOn(hawser, "loadAll");
  expect(await all(one.list({}, { filter: { user: "u1" } }))).toHaveLength(2);
  expect(loads.mock.calls.flatMap(([wanted]) => [...wanted])).toHaveLength(2);
  const calls = vi.spyOn(hawser, "call");
  expect(await all(one.threads({ filter: { user: "u1" } }))).toEqual(["t1", "t3"]);
  expect(calls.mock.calls.map(([, path]) => path)).toEqual(["agents"]);
  expect(await all(one.threads({ filter: { share: 0.5 } }))).toEqual(["t1"]);
});

it("continues from no checkpoint that is gone, and keeps what the newest one needs", async () => {
  const one = saver();
  for (let turn = 0; turn < 2; turn++) await echo(one).invoke(hello, at());
  const old = (await all(one.list(at())))[1]?.config as ReturnType<typeof at>;
  await one.putWrites(old, [["other", "late"]], "task");
  const agent = hawser.agent(`${prefix}/t`);
  // Simulate retention, which can remove these versions.
  await agent.remove(...(await all(agent.versions())).slice(1).map(({ version }) => version));
  const idle = echo(one, () => expect.unreachable());
  await expect(idle.invoke(hello, old)).rejects.toThrow(CheckpointGone);
  await expect(idle.updateState(old, hello, "node")).rejects.toThrow(CheckpointGone);
  const { values } = await idle.getState(at());
  expect(values).toEqual({ log: ["hello", "answer", "hello", "answer"], delta: ["answer", "answer"] });
});

it("travels in time with a subgraph and one writer, unless the subgraph's past is gone", async () => {
  const travel = async (graph: ReturnType<typeof remembering>) => {
    for (let turn = 0; turn < 2; turn++) await graph.invoke(hello, at());
    const past = (await all(graph.getStateHistory(at()))).filter(({ next }) => next[0] === "sub");
    const logs = [];
    for (const { config } of past) logs.push((await graph.invoke(null, config)).log);
    return { logs, old: past[0]?.config };
  };
  const graph = remembering(saver({ writers: "one" }));
  const { logs, old } = await travel(graph);
  expect(logs).toEqual((await travel(remembering(new MemorySaver()))).logs);
  await graph.invoke(hello, at());
  const agent = hawser.agent(`${prefix}/t/sub`);
  await agent.remove(...(await all(agent.versions())).slice(1).map(({ version }) => version));
  await expect(graph.invoke(null, old)).rejects.toThrow(CheckpointGone);
});

it("starts the next run after an error, a question or an abort, and 30 s after a breakpoint", async () => {
  const one = saver({ writers: "one" });
  const next = () => echo(one).invoke(hello, at());
  await expect(echo(one, () => Promise.reject(new Error("failed"))).invoke(hello, at())).rejects.toThrow("failed");
  await next();
  await echo(one, () => interrupt("May I?")).invoke(hello, at());
  await next();
  const abort = new AbortController();
  const aborted = echo(one, async () => {
    await vi.waitUntil(async () => (await one.getTuple(at()))?.checkpoint.channel_values["branch:to:node"] === null, 60_000);
    abort.abort();
  });
  await expect(aborted.invoke(hello, { ...at(), signal: abort.signal })).rejects.toThrow();
  await next();

  const began = Date.now();
  await echo(one).invoke(hello, { ...at(), interruptBefore: ["node"] });
  const ended = Date.now();
  const before = await one.getTuple(at());
  const now = vi.spyOn(Date, "now").mockReturnValue(began);
  await expect(echo(one).invoke({ delta: ["late"] }, at())).rejects.toThrow(ConcurrentRun);
  expect(await one.getTuple(at())).toEqual(before);
  now.mockReturnValue(ended + 30_000);
  await next();
});

it("gives a node the time that a large thread needs", async () => {
  const [patient, call] = [saver({ hawser: new Hawser({ url: hawser.url, timeout: 120_000 }) }), Hawser.prototype.call];
  const checkpoint = { ...emptyCheckpoint(), channel_values: { log: "x".repeat(5_100_000) }, channel_versions: { log: 1 } };
  await patient.put(at(), checkpoint, { source: "loop", step: 0, parents: {} }, { log: 1 });
  vi.spyOn(hawser, "call").mockImplementation(async (method, path, more) => {
    if (!path.startsWith("state/") || more?.wait) return call.call(patient.hawser, method, path, more);
    throw new (HawserError as never as new (problem: object) => Error)({ code: "unavailable", reason_code: "timeout" });
  });
  expect((await saver().getTuple(at()))?.checkpoint.id).toBe(checkpoint.id);
});

it("gives the subgraphs of a thread to its owner", async () => {
  const [owner, other] = [saver(), saver()];
  const put = (writer: HawserSaver) =>
    writer.put(at("t", { checkpoint_ns: "new" }), emptyCheckpoint(), { source: "loop", step: 0, parents: {} }, {});
  const work = async () => {
    await expect(put(other)).rejects.toThrow("fenced");
    await put(owner);
    await remembering(owner).invoke(hello, at());
  };
  await owner.own("t", work, { ttl: 600_000 });
  await expect(put(owner)).rejects.toThrow("fenced");
});
