// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A save with messages sends a remote node only the change of a large state.

import assert from "node:assert/strict";
import { after, before, type TestContext, test } from "node:test";
import { cacheLimits } from "../src/codec/save-cache.js";
import { done, Hawser, type RunOptions, type Turn } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { longTtl, useLongLeases } from "./leases.js";
import { Random } from "./random.js";
import { type Relay, relayTo, until } from "./relay.js";

let hawser: Server;
before(async () => {
  useLongLeases();
  hawser = await startServer();
});
after(() => hawser.stop());

type Chat = { steps: number; messages: { text: string }[] };

const random = new Random();
const maxSent = 5000; // bytes of a save that adds a reply
const reply = () => ({ text: random.hex(1300) });
const chatOf = (count: number): Chat => ({ steps: 8, messages: Array.from({ length: count }, reply) });
const start = chatOf(0);
const keyframeNeeded = { code: "keyframe_needed", retry: "never" };

/** Returns a client that treats the node as remote, and the relay between them. */
async function connect(t: TestContext, timeout = 120_000): Promise<{ db: Hawser; relay: Relay }> {
  const relay = await relayTo(hawser.url);
  t.after(() => relay[Symbol.asyncDispose]());
  const db = new Hawser({ url: relay.url, timeout });
  db.sendsDeltas = true;
  return { db, relay };
}

const savesOf = (relay: Relay) => relay.requests.filter(({ path }) => path.startsWith("/v1/save-all"));
const formsOf = (relay: Relay) => savesOf(relay).map((save) => (Number(save["content-length"]) < maxSent ? "delta" : "whole"));

/** Leaves no space in the process's save caches until the end of a test. */
function fillCaches(t: TestContext): void {
  const { maxBytes } = cacheLimits;
  cacheLimits.maxBytes = 1;
  t.after(() => Object.assign(cacheLimits, { maxBytes }));
}

/** Creates an agent with a conversation and messages, and returns the state after a reply to each message. */
async function createChat(name: string, size: number, count: number): Promise<Chat> {
  const chat = chatOf(size);
  await hawser.agent(name).save(chat);
  for (let i = 0; i < count; i++) {
    const message = reply();
    await hawser.agent(name).send(message);
    chat.messages.push(message);
    chat.steps++;
  }
  return chat;
}

async function chatStep(turn: Pick<Turn<Chat>, "state" | "effect"> & { receive(): Promise<{ json<T>(): T } | undefined> }) {
  const message = await turn.receive();
  if (!message) return;
  turn.state.steps++;
  turn.state.messages.push(await turn.effect(`reply ${turn.state.steps}`, () => message.json<{ text: string }>()));
}

const variants: Record<string, Partial<RunOptions<Chat>>> = {
  plain: {},
  parsed: { parse: (state) => structuredClone(state) as Chat },
};
for (const [variant, options] of Object.entries(variants)) {
  for (const size of [10, 200]) {
    test(`run sends deltas beyond the caches, for a ${variant} state of ${size} replies`, async (t) => {
      fillCaches(t);
      const { db, relay } = await connect(t);
      const name = `run/${variant}-${size}`;
      const expected = await createChat(name, size, 4);
      const step = async (turn: Turn<Chat>) => {
        await chatStep(turn);
        return turn.state.steps === expected.steps ? done : undefined;
      };
      await db.run(name, step, { ...options, start });
      assert.deepEqual(formsOf(relay), Array(4).fill("delta"));
      assert.deepEqual(await hawser.agent(name).load(), expected);
    });
  }
}

test("run keeps the layout beyond the caches, and so sends deltas to a local node too", async (t) => {
  fillCaches(t);
  const { db, relay } = await connect(t);
  db.sendsDeltas = false;
  const expected = await createChat("local", 100, 4);
  const step = async (turn: Turn<Chat>) => {
    await chatStep(turn);
    return turn.state.steps === expected.steps ? done : undefined;
  };
  await db.run("local", step, { start });
  assert.deepEqual(formsOf(relay), ["whole", "delta", "delta", "delta"]);
  assert.deepEqual(await hawser.agent("local").load(), expected);
});

test("serve sends deltas beyond the caches", async (t) => {
  fillCaches(t);
  const { db, relay } = await connect(t);
  const expected = [await createChat("served/short", 10, 3), await createChat("served/long", 200, 3)];
  const stop = new AbortController();
  const served = db.serve("served", chatStep, { start, ttl: longTtl, signal: stop.signal });
  const load = () =>
    hawser.loadAll([
      { agent: "served/short", version: 0 },
      { agent: "served/long", version: 0 },
    ]) as Promise<Chat[]>;
  await until(async () => (await load()).every(({ steps }) => steps === 11));
  stop.abort();
  await served;
  assert.deepEqual(formsOf(relay), Array(6).fill("delta"));
  assert.deepEqual(await load(), expected);
});

test("the first save after a rollback or a transaction is a delta", async (t) => {
  const { db, relay } = await connect(t);
  const expected = await createChat("rolled", 50, 1);
  await hawser.agent("rolled").save({ ...chatOf(1), steps: -1 }, { overwrite: true });
  const step = async (turn: Turn<Chat>) => {
    await chatStep(turn);
    return turn.state.steps > 100 ? done : undefined;
  };
  const prepare = (state: Chat) => ({ ...state, steps: 100 });
  const running = db.run("rolled", step, { start, prepare, check: ({ steps }) => steps >= 0 });
  await until(async () => (await hawser.agent("rolled").load<Chat>()).steps === expected.steps);
  await hawser.transact({ rolled: null }, { timeout: longTtl });
  await hawser.agent("rolled").send({ text: "last" });
  await running;
  assert.deepEqual(formsOf(relay), ["delta", "delta"]);
  assert.deepEqual(await hawser.agent("rolled").load(), { steps: 101, messages: [...expected.messages, { text: "last" }] });
});

/** Returns a function that appends to a large state, and sends a message to the agent itself with the same save. */
async function appender(db: Hawser, name: string) {
  const [agent, chat] = [db.agent(name), chatOf(50)];
  await agent.save(chat);
  return (labels: Record<string, string> = {}) => {
    chat.messages.push(reply());
    return agent.save(chat, { send: [[name, "sent"]], labels });
  };
}

test("neither an invalid save nor a lost base ends the deltas", async (t) => {
  const { db, relay } = await connect(t);
  const append = await appender(db, "refused");
  relay.faults = [keyframeNeeded];
  await append();
  await assert.rejects(append({ "": "no name" }), { code: "invalid" });
  await append();
  const [afterInvalid] = savesOf(relay).slice(-1);
  assert.deepEqual(formsOf(relay).slice(0, -1), ["delta", "whole", "delta"]);
  assert.ok(Number(afterInvalid?.["content-length"]) < 2 * maxSent); // it has two replies
});

test("a delta whose response is lost executes once if its retry needs the whole state", async (t) => {
  const { db, relay } = await connect(t);
  const name = "lost";
  const append = await appender(db, name);
  relay.faults = ["lose", keyframeNeeded];
  const { version } = await append();
  assert.deepEqual(formsOf(relay), ["delta", "delta", "whole"]);
  assert.equal(savesOf(relay).at(-1)?.["hawser-attempt"], "2");
  assert.equal((await hawser.agent(name).show()).head, version);
  assert.equal((await hawser.agent(name).inbox(0, 0)).length, 1);
});

test("the outcome of a delta stays unknown if the whole state reaches no node", async (t) => {
  const { db, relay } = await connect(t);
  const append = await appender(db, "unknown");
  const now = performance.now.bind(performance);
  let offset = 0;
  t.mock.method(performance, "now", () => now() + offset);
  relay.faults = ["lose", keyframeNeeded];
  relay.intercept = () => {
    offset += 3_600_000; // ends the call's timeout
    return { code: "unavailable", retry: "backoff" };
  };
  await assert.rejects(append(), { code: "outcome_unknown" });
  assert.equal(formsOf(relay).at(-1), "whole");
});
