// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A `serve` worker keeps the states that it has saved, and a step cannot distinguish them from loaded states.

import assert from "node:assert/strict";
import { after, before, type TestContext, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { KeptStates, keptLimits } from "../src/agents/kept-states.js";
import { limits } from "../src/codec/layout.js";
import { SaveCache } from "../src/codec/save-cache.js";
import { decodeJson, encode } from "../src/codec/state.js";
import { type Agent, Hawser, type ServeOptions, type ServeStep, VoteNo } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { longTtl, useLongLeases } from "./leases.js";
import { Mutator, objectsOf } from "./mutator.js";
import { override } from "./override.js";
import { Random } from "./random.js";
import { until } from "./relay.js";

let hawser: Server;
before(async () => {
  useLongLeases();
  hawser = await startServer();
});
after(() => hawser.stop());

type Chat = { turns: number; messages: { text: string }[] };

const random = new Random();
const reply = () => ({ text: `ü😀 ${random.hex(500)}` });
const chatOf = (count: number): Chat => ({ turns: 0, messages: Array.from({ length: count }, reply) });
const start = chatOf(0);
const maxMoved = 20_000; // bytes of the bodies of one turn

/** Starts a worker with its own client. `moved` counts the bytes of that client's bodies, and `loads` its loads. */
function startWorker<S>(t: TestContext, prefix: string, step: ServeStep<S>, options: ServeOptions<S>) {
  const db = new Hawser({ url: hawser.url, timeout: longTtl });
  const controller = new AbortController();
  const call = db.call.bind(db);
  const worker = { db, moved: 0, loads: 0, logged: [] as string[], isPaused: false, isClaiming: false, stop: async () => {} };
  db.call = async (method, path, given = {}) => {
    if (path !== "queues/claim") return count(path, given.body, await call(method, path, given));
    // A paused worker claims nothing, so that a test can choose the worker of each turn.
    while (worker.isPaused && !controller.signal.aborted) await setTimeout(5);
    worker.isClaiming = true;
    const body = JSON.stringify({ ...JSON.parse(String(given.body)), wait_ms: 20 });
    const answer = await call(method, path, { ...given, body }).finally(() => {
      worker.isClaiming = false;
    });
    return answer.body.length > 200 ? count(path, body, answer) : answer;
  };
  const count = <T extends { body: Uint8Array }>(path: string, body: { length: number } | undefined, answer: T): T => {
    if (path !== "renew") worker.moved += (body?.length ?? 0) + answer.body.length;
    if (path.startsWith("state/") && !body) worker.loads++;
    return answer;
  };
  const log = (line: string) => worker.logged.push(line);
  const served = db.serve(prefix, step, { ttl: longTtl, signal: controller.signal, log, ...options });
  worker.stop = () => {
    controller.abort();
    return served;
  };
  t.after(worker.stop);
  return worker;
}

/** Sends a message, and waits until a claim has consumed it and has ended. */
async function takeTurn(agent: Agent, message: unknown = reply()): Promise<void> {
  await agent.send(message);
  await until(async () => (await agent.inbox(0, 0)).length === 0 && !(await agent.show()).owner);
}

const append: ServeStep<Chat> = async (turn) => {
  const message = await turn.receive();
  if (!message) return;
  turn.state.turns++;
  turn.state.messages.push(message.json());
};

const variants: Record<string, Partial<ServeOptions<Chat>>> = {
  plain: {},
  parse: { parse: (state) => structuredClone(state) as Chat },
  check: { check: (state) => state.messages.splice(0) },
  prepare: { prepare: (state) => void state.turns++ },
  storedVotes: { prepare: (state) => void state.turns++, storedVotes: true },
};
for (const [variant, options] of Object.entries(variants)) {
  test(`a turn moves, parses and encodes only its change: ${variant}`, async (t) => {
    const [agent, expected] = [hawser.agent(`cheap-${variant}/chat`), chatOf(200)];
    await agent.save(expected);
    const worker = startWorker(t, `cheap-${variant}`, append, { start, ...options });
    const [parse, stringify] = [t.mock.method(JSON, "parse"), t.mock.method(JSON, "stringify")];
    for (let i = 0; i < 5; i++) {
      worker.moved = 0;
      parse.mock.resetCalls();
      stringify.mock.resetCalls();
      expected.turns++;
      expected.messages.push(reply());
      await takeTurn(agent, expected.messages.at(-1));
      assert.ok(worker.moved < maxMoved + (i === 0 ? 220_000 : 0), `turn ${i} has moved ${worker.moved} bytes`);
      const texts = [
        ...parse.mock.calls.map((call) => call.arguments[0]),
        ...stringify.mock.calls.map((call) => String(call.result)),
      ];
      if (i > 1) assert.equal(texts.filter((text) => text.length > 10_000).length, 0);
    }
    assert.equal(worker.loads, 1);
    assert.deepEqual(await agent.load(), expected);
  });
}

test("workers that take turns fetch only the changes", async (t) => {
  const [agent, expected] = [hawser.agent("shared/chat"), chatOf(300)];
  await agent.save(expected);
  const workers = Array.from({ length: 3 }, () => startWorker(t, "shared", append, { start }));
  for (let i = 0; i < 9; i++) {
    const worker = workers[i % workers.length] ?? assert.fail();
    await only(worker, workers);
    worker.moved = 0;
    expected.turns++;
    expected.messages.push(reply());
    await takeTurn(agent, expected.messages.at(-1));
    if (i >= workers.length) assert.ok(worker.moved > 0 && worker.moved < maxMoved, `turn ${i} has moved ${worker.moved} bytes`);
  }
  assert.deepEqual(await agent.load(), expected);
});

type Worker = ReturnType<typeof startWorker>;

/** Lets only one of the workers claim agents. */
async function only(worker: Worker, workers: Worker[]): Promise<void> {
  for (const each of workers) each.isPaused = each !== worker;
  await until(() => workers.every((each) => each === worker || !each.isClaiming));
}

for (const storedVotes of [false, true]) {
  test(`steps and ${storedVotes ? "stored votes" : "votes in memory"} share one kept state`, async (t) => {
    const [agent, expected] = [hawser.agent(`voting-${storedVotes}/chat`), chatOf(200)];
    await agent.save(expected);
    const worker = startWorker(t, `voting-${storedVotes}`, append, { start, ...variants.prepare, storedVotes });
    for (let i = 0; i < 3; i++) {
      if (i === 1) worker.moved = 0;
      expected.turns += 2;
      expected.messages.push(reply());
      await takeTurn(agent, expected.messages.at(-1));
      await hawser.transact({ [agent.name]: 1 }, { timeout: longTtl });
    }
    await until(async () => (await agent.load<Chat>()).turns === expected.turns);
    const uploads = storedVotes ? 3 * 220_000 : 0; // a stored vote has the whole state
    assert.ok(worker.moved < 2 * maxMoved + uploads, `the worker has moved ${worker.moved} bytes`);
    assert.deepEqual(await agent.load(), expected);
  });
}

test("a rollback, a manual save, a new agent and a deploy reach a worker that has kept the old state", async (t) => {
  const agent = hawser.agent("changed/chat");
  const first = await agent.save(chatOf(100), { schema: "chat/2" });
  let seen: Chat | undefined;
  const step: ServeStep<Chat> = (turn) => {
    seen = structuredClone(turn.state);
    return append(turn);
  };
  const migrations = { "chat/1": (state: unknown) => ({ ...(state as Chat), turns: -1 }) };
  const worker = startWorker(t, "changed", step, { start, schema: "chat/2", migrations });
  const expectNext = async (change: (handle: Agent, state: Chat) => Promise<unknown>, turns?: number) => {
    await takeTurn(agent);
    await agent.unclaim("a manual change");
    const handle = hawser.agent(agent.name);
    await change(handle, await handle.load<Chat>());
    const stored = await handle.load<Chat>();
    await takeTurn(agent);
    assert.deepEqual(seen, { ...stored, turns: turns ?? stored.turns });
  };
  await expectNext((handle) => handle.rollback(first.version));
  await expectNext((handle, state) => handle.save({ ...state, turns: 7 })); // of the same size
  await expectNext((handle, state) => handle.save(state, { schema: "chat/1" }), -1); // with the same hash
  await expectNext((handle) => handle.delete({ purge: true }).then(() => handle.save(chatOf(100), { schema: "chat/2" })));
  await agent.unclaim("a manual change");
  await hawser.agent(agent.name).save(await agent.load(), { schema: "chat/3", overwrite: true });
  await agent.send(reply());
  await until(() => worker.logged.some((line) => line.includes('has schema "chat/3"')));
});

test("a damaged delta makes the worker load the whole state", async (t) => {
  const [agent, expected] = [hawser.agent("damaged/chat"), chatOf(100)];
  await agent.save(expected);
  const worker = startWorker(t, "damaged", append, { start });
  await takeTurn(agent);
  const { call } = worker.db;
  worker.db.call = async (method, path, given) => {
    const answer = await call(method, path, given);
    if (given?.query?.base) answer.body.fill(1, -1);
    return answer;
  };
  await agent.unclaim("a manual change");
  await agent.save({ ...expected, messages: [...expected.messages, { text: "manual" }] }, { overwrite: true });
  await takeTurn(agent, { text: "last" });
  assert.equal(worker.loads, 3);
  assert.deepEqual(await agent.load(), { turns: 1, messages: [...expected.messages, { text: "manual" }, { text: "last" }] });
});

class Point {
  x = 1;
}

/** Adds things to an object that its JSON omits or changes. */
function hideIn(target: object, random: Random): void {
  const key = Array.isArray(target) ? "extra" : "hidden";
  random.choose([
    () => Object.assign(target, { [Symbol("hidden")]: 1 }),
    () => Object.defineProperty(target, key, { value: () => 1, enumerable: false, configurable: true, writable: true }),
    () => Object.assign(target, { [key]: undefined }),
    () => Object.assign(target, { [key]: new Point() }),
    () => Array.isArray(target) || target instanceof Date || "toJSON" in target || Object.setPrototypeOf(target, null),
    () => Object.freeze(target),
  ])();
}

/** Returns everything that a program can observe of a value, including shared objects and the order of keys. */
function inspect(value: unknown, seen = new Set<unknown>()): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (seen.has(value)) return "a shared object";
  seen.add(value);
  const fields = Reflect.ownKeys(value).map((key) => {
    const { value: field, ...attributes } = Object.getOwnPropertyDescriptor(value, key) ?? {};
    return [key, attributes, inspect(field, seen)];
  });
  return [Object.getPrototypeOf(value) === (Array.isArray(value) ? Array : Object).prototype, Object.isExtensible(value), fields];
}

test("after random steps, a kept state equals a loaded one", async (t) => {
  override(t, limits, { minSize: 60, blockSize: 250, firstItems: 2, maxFields: 8 });
  override(t, keptLimits, { maxGranted: 1 });
  t.mock.method(Math, "random", () => -1); // a failed step is retried at once
  const mutator = new Mutator();
  const agent = hawser.agent("random/chat");
  await agent.save(mutator.state());
  const leaked: object[] = []; // objects that earlier steps, checks and votes have kept
  const spoil = (state: unknown) => {
    const objects = objectsOf(state);
    leaked.push(...objects);
    for (const object of objects) Reflect.set(object, Array.isArray(object) ? 0 : "spoiled", "spoiled");
  };
  let expected = encode(await agent.load());
  let [steps, failure]: [number, unknown] = [0, undefined];
  const step: ServeStep<unknown> = async (turn) => {
    if (!(await turn.receive())) return;
    try {
      for (const object of leaked.splice(0)) Reflect.set(object, Array.isArray(object) ? 0 : "late", "late");
      const loaded = await hawser.agent(agent.name).load();
      assert.deepEqual(encode(loaded), expected, `the save before step ${steps}`);
      assert.deepEqual(inspect(turn.state), inspect(loaded), `the state of step ${steps}`);
    } catch (error) {
      failure ??= error;
    }
    steps++;
    const outcome = mutator.below(10);
    if (outcome === 0) {
      spoil(turn.state);
      throw new Error("the step fails");
    }
    if (outcome === 1) {
      spoil(turn.state);
      Object.assign(turn.state as object, { 0: Number.NaN }); // the save fails
      return;
    }
    for (let changes = mutator.below(4); changes > 0; changes--) mutator.change(turn.state);
    for (let changes = mutator.below(3); changes > 0; changes--) {
      const target = mutator.choose(objectsOf(turn.state));
      if (Object.isExtensible(target)) hideIn(target, mutator);
    }
    expected = encode(decodeJson(encode(turn.state).data));
    leaked.push(...objectsOf(turn.state));
  };
  const prepare = (state: unknown) => {
    spoil(state);
    throw new VoteNo("no");
  };
  const workers = [{}, { check: spoil, prepare }].map((options) => startWorker(t, "random", step, { start: {}, ...options }));
  for (let round = 0; round < 40 && !failure; round++) {
    const worker = workers[Math.floor(round / 4) % 2] ?? assert.fail();
    await only(worker, workers);
    if (mutator.below(3) === 0) await agent.send("two steps under one claim");
    await takeTurn(agent, round);
    if (round % 8 === 5)
      await assert.rejects(hawser.transact({ [agent.name]: 1 }, { timeout: longTtl }), { code: "txn_aborted" });
  }
  assert.ifError(failure);
  const loads = workers.reduce((sum, { loads }) => sum + loads, 0);
  assert.ok(steps >= 40 && loads < 25, `${steps} steps have needed ${loads} loads`);
});

test("a worker keeps the newest states within its limit, and only the bytes of a large one", (t) => {
  override(t, keptLimits, { maxBytes: 500_000 });
  const states = new KeptStates();
  const keep = (name: string, count: number) => {
    const cache = new SaveCache();
    cache.keep(cache.encodeForSave(chatOf(count)).data, true);
    states.keep(name, { version: 1, cache: cache.copy() });
  };
  const keptNames = () => ["a", "b", "c", "large", "huge"].filter((name) => states.get(name));
  for (const name of ["a", "b", "a", "c"]) keep(name, 100);
  assert.deepEqual(keptNames(), ["a", "c"]);
  keep("huge", 600);
  assert.deepEqual(keptNames(), ["a", "c"]);
  keep("large", 400);
  assert.deepEqual(keptNames(), ["large"]);
  assert.equal(states.get("large")?.cache.stringBytes, 0);
});
