// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Threads whose process is killed during a run, and the history of threads with subgraphs.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { fileURLToPath } from "node:url";
import { Annotation, START, StateGraph } from "@langchain/langgraph";
import { type Server, startServer } from "hawserdb/testing";
import { ConcurrentRun, HawserSaver, HawserStore } from "../src/index.js";
import { at, supervisor } from "./crashing.js";

const program = fileURLToPath(new URL("../dist/test/crashing.js", import.meta.url));
const until = <T>(check: () => Promise<T>) => vi.waitFor(check, { timeout: 180_000, interval: 100 });

let hawser: Server;
let prefix: string;
let folder: string;
beforeAll(async () => {
  hawser = await startServer();
});
afterAll(() => hawser.stop());
beforeEach(() => {
  prefix = crypto.randomUUID();
  folder = mkdtempSync(`${tmpdir()}/hawser-takeover-`);
});
afterEach(() => rmSync(folder, { recursive: true }));

const saver = (ttl = 10_000) => new HawserSaver({ hawser, prefix, ttl });
const calls = (thread: string) => readFileSync(`${folder}/${thread}`, "utf8").trim();
const labels = async (thread: string) => (await hawser.agent(`${prefix}/${thread}`).show()).version?.labels ?? {};

async function run(mode: string): Promise<unknown> {
  const child = spawn(process.execPath, [program, hawser.url, prefix, folder, mode], { stdio: "inherit" });
  onTestFinished(() => void child.kill("SIGKILL"));
  const [code, signal] = await once(child, "close");
  return signal ?? code;
}

async function crashes(): Promise<string[]> {
  const answer = await hawser.call("GET", "waiting", { query: { prefix } });
  const { waiting } = answer.json() as { waiting: { kind: string; agent: string }[] };
  return waiting.filter(({ kind }) => kind === "crash").map(({ agent }) => agent.slice(prefix.length + 1));
}

/** Runs workers until `work` has finished. */
async function withWorkers(count: number, work: () => Promise<unknown>): Promise<void> {
  const stop = new AbortController();
  const workers = Array.from({ length: count }, () => saver()).map((one) => one.resume(supervisor(one, folder), stop));
  await work().finally(() => stop.abort());
  await Promise.all(workers);
}

it("has one of several workers resume inside the subagent", async () => {
  await withWorkers(3, async () => {
    expect(await run("one")).toBe("SIGKILL");
    await until(async () => expect((await labels("dies")).status).toBe("done"));
  });
  expect(calls("dies")).toBe("plan search read read send");
  expect(await supervisor(saver(), folder).invoke({}, at("dies"))).toEqual({ rounds: 8 });
});

it("yields only the crashed thread as unfinished", async () => {
  expect(await run("all")).toBe("SIGKILL");
  await until(async () => expect(await crashes()).toEqual(["dies"]));
  const ends = { done: "done", asks: "waiting", breakpoint: "waiting", fails: "failed", limit: "failed", closed: "cancelled" };
  for (const [thread, status] of Object.entries(ends)) expect([thread, (await labels(thread)).status]).toEqual([thread, status]);
  const mine = saver();
  const graph = mine.track(supervisor(mine, folder));
  const found: unknown[] = [];
  for await (const config of mine.unfinished(graph)) found.push(config.configurable?.thread_id);
  for await (const config of mine.unfinished(graph)) found.push(await mine.own("dies", () => graph.invoke(null, config)));
  for await (const config of mine.unfinished(graph)) found.push(config);
  expect(found).toEqual(["dies", { rounds: 4 }]);
  expect(calls("dies")).toBe("plan search read read send");
});

it("skips a quarantined thread", async () => {
  expect(await run("one")).toBe("SIGKILL");
  await until(async () => expect(await crashes()).toEqual(["dies"]));
  const [mine, warn] = [saver(), vi.spyOn(console, "warn").mockImplementation(() => {})];
  onTestFinished(() => warn.mockRestore());
  await hawser.call("PUT", `quarantine/${prefix}/dies`, { body: JSON.stringify({ reason: "it spends too much" }) });
  const found: unknown[] = [];
  for await (const config of mine.unfinished(supervisor(mine, folder))) found.push(config);
  expect(found).toEqual([]);
  expect(warn).toHaveBeenCalledWith(expect.stringContaining("it spends too much"));
});

it("leaves a thread that keeps crashing to a person", async () => {
  for (const mode of ["one", "resume", "resume", "resume"]) expect(await run(mode)).toBe("SIGKILL");
  await withWorkers(1, () => until(async () => expect((await labels("dies"))["hawser.crashed"]).toBe("4")));
  expect(calls("dies")).toBe("plan search read read read read");
  expect(await crashes()).toEqual(["dies"]);
});

it("rejects a graph of another saver, and invalid options", async () => {
  const mine = saver();
  const [graph, other] = [supervisor(mine, folder), supervisor(saver(), folder)];
  const signal = AbortSignal.abort();
  expect(() => mine.track(other)).toThrow("compiled with this saver");
  await expect(mine.resume(other, { signal })).rejects.toThrow("compiled with this saver");
  await expect(mine.resume(graph, { signal, run: "invoke" as never })).rejects.toThrow("run must be a function");
  await expect(mine.resume(graph, signal as never)).rejects.toThrow("resume(graph, { signal })");
});

it("warns if run does not start the graph", async () => {
  expect(await run("one")).toBe("SIGKILL");
  const [mine, stop, warn] = [saver(), new AbortController(), vi.spyOn(console, "warn").mockImplementation(() => {})];
  onTestFinished(() => warn.mockRestore());
  const resuming = mine.resume(supervisor(mine, folder), { signal: stop.signal, run: async () => {} });
  await until(async () => expect(warn).toHaveBeenCalledWith(expect.stringContaining("before it started the graph")));
  stop.abort();
  await resuming;
});

it("lets a process exit although its lease is open", async () => {
  expect(await run("exit")).toBe(0);
  expect(await labels("done")).not.toHaveProperty(["hawser.lease"]);
});

it.each([false, true])("rejects a run that has lost its lease only if another process has saved: %s", async (isSaved) => {
  const State = Annotation.Root({ n: Annotation<number> });
  const build = (checkpointer: HawserSaver, work: () => Promise<void>) =>
    new StateGraph(State)
      .addNode("work", () => work().then(() => ({ n: 1 })))
      .addEdge(START, "work")
      .compile({ checkpointer });
  const mine = saver(2000);
  const graph = build(mine, async () => {
    const lease = await until(async () => (await labels("t"))["hawser.lease"] ?? expect.fail("no lease"));
    const { head } = await hawser.agent(`${prefix}/t`).show();
    if (isSaved) await build(saver(), async () => {}).updateState(at("t"), { n: 2 }, "work");
    await hawser.call("DELETE", `leases/${lease}`, { query: { namespace: undefined } });
    if (isSaved)
      await new Promise((resolve) => setTimeout(resolve, 2000)); // the process notices the loss within the TTL
    else await until(async () => expect((await hawser.agent(`${prefix}/t`).show()).head).toBeGreaterThan(head));
  });
  const result = mine.track(graph).invoke({ n: 0 }, at("t"));
  await (isSaved ? expect(result).rejects.toThrow(ConcurrentRun) : expect(result).resolves.toEqual({ n: 1 }));
});

it("rolls back, forks and undeletes a thread with its subgraph", async () => {
  const State = Annotation.Root({ log: Annotation<string[]>({ reducer: (log, more) => log.concat(more), default: () => [] }) });
  const expert = new StateGraph(State)
    .addNode("think", () => ({}))
    .addEdge(START, "think")
    .compile({ checkpointer: true });
  let known: string[] = [];
  const consult = async ({ log }: typeof State.State) => {
    if (log.at(-1) !== "alone") known = (await expert.invoke({ log: log.slice(-1) })).log;
    return {};
  };
  const graph = new StateGraph(State).addNode("consult", consult).addEdge(START, "consult").compile({ checkpointer: saver() });
  const agent = () => hawser.agent(`${prefix}/t`);
  const say = async (text: string, thread = "t") => {
    await graph.invoke({ log: [text] }, at(thread));
    return (await agent().show()).head;
  };
  const [alone, first] = [await say("alone"), await say("first"), await say("poison")];
  await agent().rollback(first);
  expect((await graph.getStateHistory(at("t")).next()).value.values.log).toEqual(["alone", "first"]);
  await agent().fork(`${prefix}/fork`);
  await say("forked", "fork");
  expect(known).toEqual(["first", "forked"]);
  await agent().delete();
  await agent().undelete();
  await say("second");
  expect(known).toEqual(["first", "second"]);
  await agent().rollback(alone);
  await say("third");
  expect(known).toEqual(["third"]);
});

it("accepts the setup calls for PostgreSQL, but not its connection strings", async () => {
  const [mine, store] = [HawserSaver.fromConnString(hawser.url, { prefix }), HawserStore.fromConnString(hawser.url)];
  await Promise.all([mine.setup(), store.setup()]);
  await store.put([prefix], "key", { n: 1 });
  expect(await supervisor(mine, folder).invoke({ rounds: 0 }, at("t"))).toEqual({ rounds: 4 });
  await mine.end();
  for (const kind of [HawserSaver, HawserStore]) {
    expect(() => kind.fromConnString("postgresql://u:hunter2@db/x")).toThrow(
      /^the connection string is for PostgreSQL(?!.*hunter2)/,
    );
  }
});
