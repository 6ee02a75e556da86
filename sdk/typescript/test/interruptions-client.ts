// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The TypeScript program of tests/interruptions. See Process in its play.py for the protocol.

import { createHash } from "node:crypto";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { done, Hawser, HawserError, type RunOptions, type ServeTurn, type Turn, VoteNo } from "../src/index.js";

type State = { n: number; answer?: unknown; log?: unknown[] };

/** The methods that the turns of the previous release lack. This program is also compiled with that release. */
interface Asker {
  sendQuestion(agent: string, question: unknown): string;
  withdrawQuestion(agent: string, id: string): void;
}

const [name = "", timeoutSeconds, ttlSeconds] = process.argv.slice(2);
const timeout = 1000 * Number(timeoutSeconds);
const ttl = 1000 * Number(ttlSeconds);
const crowd = 8;
const hour = 3_600_000;
const question = "1".repeat(32); // as in scenes.py

const db = new Hawser({ timeout });
const a = db.agent("a");
/** How often each piece of the program's own code has run. */
const calls: Record<string, number> = {};

function count(name: string): number {
  calls[name] = (calls[name] ?? 0) + 1;
  return calls[name];
}

const outage = () => Object.assign(new Error("the service is down"), { transient: true });

function runOnce(
  step: (turn: Turn<State>) => unknown,
  options: Pick<RunOptions<State>, "prepare"> & { storedVotes?: boolean } = {}, // the previous release lacks that option
): Promise<State> {
  const counted = async (turn: Turn<State>) => {
    count("step");
    await step(turn);
    return done;
  };
  return db.run<State>("a", counted, { start: { n: 0 }, ttl, ...options });
}

function vote(storedVotes: boolean): Promise<State> {
  return runOnce((turn) => turn.receive(), {
    storedVotes,
    prepare(state, request) {
      const amount = request.json<number>();
      if (amount < 0) throw new VoteNo("the amount is negative");
      if (amount === 0) throw outage();
      state.n += amount;
    },
  });
}

function serveVotes(storedVotes: boolean): Promise<void> {
  const stop = new AbortController();
  const step = async (turn: ServeTurn<State>) => {
    await turn.receive();
    count("step");
    stop.abort();
  };
  const prepare: RunOptions<State>["prepare"] = ({ n }, request) => ({ n: n + request.json<number>() });
  const options = { start: { n: 0 }, prepare, storedVotes, ttl, signal: stop.signal, grace: timeout };
  return db.serve<State>("a", step, options);
}

/** Serves the prefix crew until a step returns true. */
function serveUntil(step: (turn: ServeTurn<State>) => Promise<boolean>): Promise<void> {
  const stop = new AbortController();
  const stopping = async (turn: ServeTurn<State>) => {
    if (await step(turn)) stop.abort();
  };
  return db.serve<State>("crew", stopping, { start: { n: 0 }, ttl, signal: stop.signal, grace: timeout });
}

async function save(state: unknown): Promise<number> {
  await a.load();
  return (await a.save(state)).version;
}

const functions: Record<string, () => Promise<unknown>> = {
  nothing: async () => {},
  load: () => a.load(),
  save: () => save({ n: 3 }),
  save_large: () => save(new Uint8Array(createHash("shake128", { outputLength: 300_000 }).digest())),
  async save_all() {
    const b = db.agent("b");
    const versions = await db.saveAll([
      [a, { n: (await a.load<State>()).n + 1 }],
      [b, { n: (await b.load<State>()).n - 1 }],
    ]);
    return versions.map(({ version }) => version);
  },
  rollback: async () => (await a.rollback(1)).version,
  fork: async () => (await a.fork("fork")).head,
  pin: () => a.pin(1),
  remove: () => a.remove(1),
  delete: () => a.delete(),
  purge: () => a.delete({ purge: true }),
  erase: () => a.erase(),
  undelete: async () => (await a.undelete()).version,
  unclaim: () => a.unclaim("a test"),
  resolve_effect: () => a.resolveEffect("e", "retry", { reason: "a test", force: true }),
  set_retention: () => db.setRetention("b", { keepLast: 5 }),
  remove_retention: () => db.removeRetention("b"),
  async advance() {
    await db.call("POST", "clock/advance", { query: { namespace: undefined }, body: JSON.stringify({ by_ms: hour }) });
  },
  observe: () => a.observe({ latency: 200 }),
  async send() {
    const numbers = [await a.send("one"), await a.send("two")];
    await db.close();
    return numbers;
  },
  async effect() {
    const pay = () => count("effect");
    return [await a.effect("e", pay), await a.effect("e", pay)];
  },
  lock: () => db.lock("l", async () => count("lock"), { ttl }),
  async watch() {
    const events = await db.watch({ prefix: "b", kinds: ["VERSION_SAVED"] });
    await a.load();
    const { value } = await events.next();
    events.close();
    return value?.number;
  },
  async follow() {
    const events = [];
    for await (const { id: _, ...event } of db.agent("b").followStream()) events.push(event);
    return events;
  },
  transact: () => db.transact({ p: 1 }, { timeout }),
  step: () => runOnce((turn) => Object.assign(turn.state, { n: 3 })),
  run: () =>
    runOnce(async (turn) => {
      const message = await turn.receive();
      const paid = await turn.effect("e", () => count("effect"));
      turn.state.n += paid;
      await turn.stream(message.json());
      turn.send("b", "done");
    }),
  async chat() {
    db.sendsDeltas = true; // as for a remote node
    const { n } = await runOnce(async (turn) => {
      turn.state.log?.push((await turn.receive()).json());
      turn.state.n += await turn.effect("e", () => count("effect"));
      turn.send("b", "done");
    });
    return n;
  },
  ask: () =>
    runOnce(async (turn) => {
      const answer = await turn.ask("p", "May I?", { timeout: hour });
      turn.state.answer = answer?.json();
    }),
  send_question: () =>
    runOnce(async (turn) => {
      const id = (turn as Turn<State> & Asker).sendQuestion("p", "May I?"); // a random id would change the compared state
      await turn.save();
      const answer = await turn.receive();
      turn.state.answer = answer.labels["hawser.in-reply-to"] === id && answer.json();
    }),
  withdraw_question: () => runOnce((turn) => (turn as Turn<State> & Asker).withdrawQuestion("p", question)),
  vote: () => vote(true),
  memory_vote: () => vote(false),
  serve: () =>
    serveUntil(async (turn) => {
      await turn.receive();
      if (count("step") === 1) throw outage();
      turn.state.n++;
      turn.send("b", "done"); // such a save has a header that older nodes must ignore
      return true;
    }),
  served_vote: () => serveVotes(true),
  unclaimed_vote: () => serveVotes(false),
  crowd: () =>
    serveUntil(async (turn) => {
      await turn.receive();
      count("step");
      while ((calls.step ?? 0) < crowd) await sleep(10);
      for (let n = 0; n < 5; n++) {
        await turn.stream(n);
        await sleep(50);
      }
      return true;
    }),
};

async function report(work: () => Promise<unknown>): Promise<void> {
  try {
    console.log(JSON.stringify({ result: (await work()) ?? null, calls }));
  } catch (error) {
    if (!(error instanceof HawserError)) throw error;
    console.log(JSON.stringify({ error: error.code, text: error.message }));
  }
}

const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
await report(functions[name] ?? (() => Promise.reject(new Error(`there is no function ${name}`))));
await input.next();
await a.claim(
  async (own) => {
    await report(async () => {
      await own.load({ default: null });
      await own.save({ n: 100 });
    });
    await input.next();
  },
  { ttl },
);
