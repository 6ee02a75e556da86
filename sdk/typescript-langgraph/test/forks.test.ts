// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A copied thread or namespace has its own identity, and using it never changes the original.

import { Annotation, Command, DeltaChannel, interrupt, START, StateGraph } from "@langchain/langgraph";
import type { BaseCheckpointSaver, CheckpointMetadata, CheckpointTuple } from "@langchain/langgraph-checkpoint";
import { type Server, startServer } from "hawserdb/testing";
import { copies, unchanged } from "../../typescript/dist/test/copies.js";
import { aes, HawserSaver, HawserStore } from "../src/index.js";
import { ThreadLocation } from "../src/location.js";
import { unpack } from "../src/record.js";

let hawser: Server;
let prefix: string;
let saver: HawserSaver;
beforeAll(async () => {
  hawser = await startServer();
});
afterAll(() => hawser.stop());
beforeEach(() => {
  prefix = crypto.randomUUID();
  saver = new HawserSaver({ hawser, prefix, writers: "one" });
});

const long = "订单".repeat(200);
const State = Annotation.Root({
  log: Annotation<string[]>({ reducer: (log, more) => log.concat(more), default: () => [] }),
  delta: () => new DeltaChannel((log: string[], writes: string[][]) => log.concat(...writes), { initialValueFactory: () => [] }),
});
const at = (thread_id: string) => ({ configurable: { thread_id } });
const say = (text: string) => ({ log: [text], delta: [text] });

function echo(checkpointer: BaseCheckpointSaver | true, answer = () => "answer") {
  return new StateGraph(State)
    .addNode("node", () => say(answer()))
    .addEdge(START, "node")
    .compile({ checkpointer });
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

async function threadsIn(checkpoints: AsyncIterable<CheckpointTuple>): Promise<string[]> {
  const configs = (await all(checkpoints)).flatMap(({ config, parentConfig }) => [config, parentConfig ?? config]);
  return [...new Set(configs.map((config) => config.configurable?.thread_id))].sort();
}

test.each(Object.entries(copies))("time travel stays in the copy: %s", async (_, copy) => {
  const secret = new HawserSaver({ hawser, prefix, cipher: aes("0123456789abcdef") });
  const graph = echo(secret);
  await graph.invoke(say("first"), at("real"));
  await copy(hawser, `${prefix}/real`, `${prefix}/trial`);
  await unchanged(hawser, `${prefix}/real`, async () => {
    const [point] = await all(graph.getStateHistory(at("trial")));
    expect(await threadsIn(secret.list({}))).toEqual(["real", "trial"]);
    const log = ["first", "answer", "try", "answer"];
    expect(await graph.invoke(say("try"), point?.config)).toEqual({ log, delta: log });
    await secret.copyThread("trial", "third");
    await secret.prune(["trial"]);
    for (const thread of ["trial", "third"]) {
      expect((await graph.getState(at(thread))).values).toEqual({ log, delta: log });
      expect(await threadsIn(secret.list(at(thread)))).toEqual([thread]);
      await secret.deleteThread(thread);
    }
  });
});

test("hashed ids", async () => {
  await echo(saver).invoke(say("first"), at(long));
  const name = new ThreadLocation(long).path(prefix);
  for (const thread of ["trial ", `${long}2`]) {
    await copies.fork(hawser, name, await new ThreadLocation(thread).agent(hawser, prefix));
    await unchanged(hawser, name, async () => {
      expect(await threadsIn(saver.list(at(thread)))).toEqual([thread]);
      const [listed = ""] = (await all(saver.threads())).filter((id) => id !== long);
      await echo(saver).invoke(say("try"), at(listed));
      expect((await echo(saver).invoke(say("again"), at(thread))).log).toHaveLength(6);
      expect(new Set(await all(saver.threads()))).toEqual(new Set([long, thread]));
      await saver.deleteThread(thread);
    });
  }
});

test("agents to which no thread id maps are not listed", async () => {
  await echo(saver).invoke(say("first"), at("ü"));
  for (const name of ["ü", "50%", "a/b/c"]) await copies.fork(hawser, `${prefix}/%C3%BC`, `${prefix}/${name}`);
  expect(await all(saver.threads())).toEqual(["ü"]);
  expect(await all(saver.list({}))).toHaveLength(3);
});

test.each(["fork", "restorePrefix"] as const)("a subgraph resumes in the copy: %s", async (how) => {
  const inner = echo(true, () => interrupt("sure?"));
  const graph = new StateGraph(State).addNode("sub", inner).addEdge(START, "sub").compile({ checkpointer: saver });
  await graph.invoke(say("go"), at("real"));
  await copies[how](hawser, `${prefix}/real`, `${prefix}/trial`);
  await unchanged(hawser, `${prefix}/real`, async () => {
    expect(await threadsIn(saver.list(at("trial")))).toEqual(["trial"]);
    if (how === "fork") await graph.invoke(null, at("trial")); // the fork lacks the subgraph's agent, so the subgraph starts again
    expect((await graph.invoke(new Command({ resume: "no" }), at("trial"))).log).toContain("no");
  });
});

test("an answer resumes the copy", async () => {
  const graph = echo(saver, () => interrupt("sure?"));
  graph.name = "asker";
  await graph.invoke(say("go"), at("real"));
  const { head: version } = await hawser.agent(`${prefix}/real`).fork(`${prefix}/trial`);
  await unchanged(hawser, `${prefix}/real`, async () => {
    await hawser.call("POST", `answers/${prefix}/trial`, { body: JSON.stringify({ version, answer: "yes" }) });
    for await (const config of saver.answered(graph)) {
      expect(config.configurable?.thread_id).toBe("trial");
      expect((await graph.invoke(null, config)).log).toEqual(["go", "yes"]);
      break;
    }
  });
});

test("a run of the original does not block the copy", async () => {
  const forking = new StateGraph(State).addNode("node", async () => {
    await copies.fork(hawser, `${prefix}/real`, `${prefix}/trial`);
    return {};
  });
  await forking
    .addEdge(START, "node")
    .compile({ checkpointer: saver })
    .invoke(say("first"), { ...at("real"), durability: "sync" });
  expect((await hawser.agent(`${prefix}/trial`).show()).version?.labels).toHaveProperty("running");
  expect((await echo(saver).invoke(say("try"), at("trial"))).log).toEqual(["first", "try", "answer"]);
});

test("thread_id in metadata names the copy", async () => {
  await echo(saver).invoke(say("first"), at("real"));
  const { parentConfig = {}, checkpoint, metadata } = (await saver.getTuple(at("real"))) as CheckpointTuple;
  await saver.put(parentConfig, checkpoint, { ...metadata, thread_id: "real" } as CheckpointMetadata, {});
  await copies.fork(hawser, `${prefix}/real`, `${prefix}/trial`);
  expect((await saver.getTuple(at("trial")))?.metadata).toMatchObject({ thread_id: "trial" });
  for (const thread_id of ["real", "trial"])
    expect(await threadsIn(saver.list({}, { filter: { thread_id } }))).toEqual([thread_id]);
});

test("a fork of a version that names a missing checkpoint survives prune", async () => {
  const graph = echo(saver);
  await graph.invoke(say("first"), at("real"));
  const { config } = await graph.getState(at("real"));
  await graph.invoke(say("second"), at("real"));
  await saver.putWrites(config, [["other", 1]], "late");
  const real = hawser.agent(`${prefix}/real`);
  const trial = await real.fork(`${prefix}/trial`, { version: (await real.show()).head - 1 });
  const { record, newest } = unpack(await trial.load<Uint8Array>());
  expect(record.id < newest).toBe(true);
  await saver.prune(["trial"]);
  expect((await graph.getState(at("trial"))).values.log).toEqual(["first", "answer"]);
});

test("an undeleted thread accepts writes", async () => {
  await echo(saver).invoke(say("first"), at("t"));
  const { config } = await echo(saver).getState(at("t"));
  await saver.deleteThread("t");
  await hawser.agent(`${prefix}/t`).undelete();
  await saver.putWrites(config, [["other", 1]], "task");
  expect((await saver.getTuple(at("t")))?.pendingWrites).toEqual([["task", "other", 1]]);
});

test.each(Object.entries(copies))("a copied namespace is listed under its own name: %s", async (_, copy) => {
  const store = new HawserStore({ hawser, prefix });
  await store.put(["users", long], "likes", { food: "pizza" });
  const original = (await all(hawser.agents({ prefix })))[0]?.agent as string;
  await copy(hawser, original, `${prefix}/users/trial`);
  await copies.fork(hawser, original, `${prefix}/users/50%`); // no namespace maps to this name
  await unchanged(hawser, original, async () => {
    expect((await store.listNamespaces()).map(([, user]) => user)).toEqual(["trial", long]);
    const [{ namespace = [] } = {}] = await store.search(["users", "trial"]);
    await store.put(namespace, "likes", { food: "soup" });
    expect((await store.get(["users", "trial"], "likes"))?.value).toEqual({ food: "soup" });
    await store.delete(namespace, "likes");
  });
});

test("thread_tags tags a thread and its new copies, but not its subgraphs", async () => {
  const graph = new StateGraph(State).addNode("sub", echo(true)).addEdge(START, "sub").compile({ checkpointer: saver });
  await graph.invoke(say("one"), { configurable: { thread_id: "t", thread_tags: ["user=anna"] } });
  await graph.invoke(say("two"), at("t"));
  await graph.invoke(say("one"), at("other"));
  await saver.copyThread("t", "copy");
  await new HawserSaver({ hawser, prefix }).copyThread("t", "other");
  const found = await all(hawser.agents({ prefix, tags: ["user=anna"] }));
  expect(found.map(({ agent }) => agent)).toEqual([`${prefix}/copy`, `${prefix}/t`]);
});
