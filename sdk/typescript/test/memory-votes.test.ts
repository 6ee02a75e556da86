// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests votes in the leader's memory: their cost, their recovery, and the fallback to stored votes.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { after, before, test } from "node:test";
import { keptLimits } from "../src/agents/kept-states.js";
import { votingTimes } from "../src/agents/voting-session.js";
import { Hawser, HawserError, hasCode, type RunOptions, type ServeOptions, type TxnRequest, VoteNo } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { longTtl, useLongLeases } from "./leases.js";
import { override } from "./override.js";
import { type Relay, relayTo, until } from "./relay.js";
import { long, runners } from "./wallets.js";

let hawser: Server;
before(async () => {
  useLongLeases();
  hawser = await startServer();
});
after(() => hawser.stop());

type Books = { credits: number; steps: number; text: string };
type Options = Partial<RunOptions<Books> & ServeOptions<Books>>;
const start: Books = { credits: 100, steps: 0, text: "" };

function prepare(books: Books, request: TxnRequest): void {
  books.credits += request.json<number>();
  if (books.credits < 0) throw new VoteNo("no funds");
}

async function accounts(prefix: string, count: number, state: object = start, db: Hawser = hawser): Promise<string[]> {
  const names = Array.from({ length: count }, (_, n) => `${prefix}/${n}`);
  for (const name of names) await db.agent(name).save(state);
  return names;
}

/** Votes for agents with a common prefix, until the result is disposed. */
function voting(db: Hawser, runner: "run" | "serve", names: string[], given: Options = {}): AsyncDisposable {
  const stop = new AbortController();
  const options = { start, prepare, ttl: longTtl, signal: stop.signal, log: () => {}, ...given };
  const prefix = String(names[0]).replace(/\/[^/]*$/, "");
  const calls =
    runner === "run"
      ? names.map((name) => db.run<Books>(name, async (turn) => void (await turn.receive()), options))
      : [db.serve<Books>(prefix, async (turn) => void (await turn.receive()), options)];
  const ended = Promise.all(calls.map((call) => call.catch((error) => error === stop.signal.reason || Promise.reject(error))));
  return {
    async [Symbol.asyncDispose]() {
      stop.abort();
      await ended;
    },
  };
}

const booksOf = (name: string, db: Hawser = hawser) => db.agent(name).load<Books>();
const creditsOf = async (names: string[], db: Hawser = hawser) =>
  ((await db.loadAll(names.map((agent) => ({ agent, version: 0 })))) as Books[]).map(({ credits }) => credits);
const count = ({ requests }: Relay, route: string) => requests.filter(({ path }) => path.startsWith(`/v1/${route}`)).length;

for (const runner of runners) {
  test(`${runner}: a transfer between states of 200 KB takes at most 5 requests and 10 KB`, async (t) => {
    override(t, votingTimes, { wait: 10_000, linger: 2000 });
    const [a = "", b = ""] = await accounts(`large-${runner}`, 2, { ...start, text: randomBytes(100_000).toString("hex") });
    await using relay = await relayTo(hawser.url);
    const db = new Hawser(relay.url);
    await using _ = voting(db, runner, [a, b]);
    await db.transact({ [a]: -1, [b]: 1 }, long);
    relay.requests.length = 0;
    const transfers = 10;
    for (let n = 0; n < transfers; n++) await db.transact({ [a]: -1, [b]: 1 }, long);
    const requests = relay.requests.filter(({ path }) => !/^\/v1\/(renew|messages|queues)/.test(path));
    const bytes = requests.reduce((sum, each) => sum + JSON.stringify(each).length + Number(each["content-length"] ?? 0), 0);
    t.diagnostic(`${requests.length / transfers} requests and ${bytes / transfers} bytes per transfer`);
    assert.ok(requests.length <= 5 * transfers, `${requests.length} requests`);
    assert.ok(bytes <= 10_000 * transfers, `${bytes} bytes`);
    assert.deepEqual(await creditsOf([a, b]), [89, 111]);
  });

  test(`${runner}: a migrated state that is too large for a message is uploaded once`, async () => {
    const text = randomBytes(100_000).toString("hex");
    const [name = ""] = await accounts(`migrated-${runner}`, 1, { text });
    await using relay = await relayTo(hawser.url);
    const migrations = { "": (old: unknown) => ({ ...start, ...(old as object) }) };
    await using _ = voting(new Hawser(relay.url), runner, [name], { schema: "books/2", migrations });
    await hawser.transact({ [name]: 1 }, long);
    const uploads = count(relay, "votes/");
    assert.ok(uploads > 0);
    for (const change of [2, 3]) await hawser.transact({ [name]: change }, long);
    assert.deepEqual(await booksOf(name), { ...start, credits: 106, text });
    assert.equal((await hawser.agent(name).show()).version?.schema, "books/2");
    assert.equal(count(relay, "votes/"), uploads);
  });

  test(`${runner}: lost requests and responses leave exact books`, async () => {
    const names = await accounts(`lossy-${runner}`, 3, { ...start, text: "x".repeat(2000) });
    const lost = new HawserError({ code: "outcome_unknown", retry: "same-id" });
    let exchanges = 0;
    const db = new Hawser(hawser.url);
    const call = db.call.bind(db);
    db.call = async (method, path, options) => {
      const number = path === "votes" ? ++exchanges : 1;
      if (number % 11 === 0) throw lost;
      const answer = await call(method, path, options);
      if (number % 7 === 0) throw lost;
      return answer;
    };
    await using _ = voting(db, runner, names);
    const want = await trade(hawser, names, (commits) => exchanges >= 40 && commits >= 20);
    assert.deepEqual(await creditsOf(names), want);
  });

  test(`${runner}: an absent buyer does not stop a seller`, async () => {
    const [seller = "", buyer = ""] = await accounts(`shop-${runner}`, 2);
    const [absent = ""] = await accounts(`absent-${runner}`, 1);
    await using _ = voting(hawser, runner, [seller, buyer]);
    const id = `absent-${runner}`;
    const stuck = hawser.transact({ [seller]: 1, [absent]: -1 }, { ...long, id });
    await until(async () => (await hawser.showTransaction(id).catch(() => {}))?.participants.some(({ vote }) => vote === "yes"));
    for (let n = 0; n < 3; n++) await hawser.transact({ [seller]: 10, [buyer]: -10 }, long);
    assert.equal((await hawser.showTransaction(id)).state, "PENDING");
    await using _late = voting(hawser, runner, [absent], { storedVotes: true });
    await stuck;
    assert.deepEqual(await creditsOf([seller, buyer, absent]), [131, 70, 99]);
  });

  test(`${runner}: votes are stored until the cluster has voting sessions`, async (t) => {
    override(t, votingTimes, { recheck: 200 });
    const [name = ""] = await accounts(`upgraded-${runner}`, 1);
    await using relay = await relayTo(hawser.url);
    relay.intercept = (path) => (path.startsWith("/v1/votes?") ? { code: "unimplemented", retry: "never" } : undefined);
    await using _ = voting(new Hawser(relay.url), runner, [name]);
    let credits = start.credits;
    const isStored = async () => {
      relay.requests.length = 0;
      await hawser.transact({ [name]: 1 }, long);
      credits++;
      return relay.requests.some(({ path, "if-match": base }) => path.startsWith("/v1/votes/") && base);
    };
    assert.deepEqual([await isStored(), await isStored()], [true, true]);
    relay.intercept = () => undefined;
    await until(async () => !(await isStored()));
    assert.deepEqual(await creditsOf([name]), [credits]);
  });

  test(`${runner}: steps and votes do not starve each other`, async () => {
    const prefix = `busy-${runner}`;
    const [name = ""] = await accounts(prefix, 1);
    await hawser.agent(name).send("step");
    const stop = new AbortController();
    const options = { start, prepare, ttl: longTtl, signal: stop.signal };
    let [steps, commits] = [0, 0];
    const step = (turn: { state: Books }) => {
      turn.state.steps = ++steps;
    };
    const running =
      runner === "run"
        ? hawser.run(name, step, options)
        : hawser.serve(
            prefix,
            (turn) =>
              turn
                .receive()
                .then(() => turn.send(name, "step"))
                .then(() => step(turn)),
            options,
          );
    const pay = async () => {
      while (steps < 20 || commits < 100) {
        await hawser.transact({ [name]: 1 }, long);
        commits++;
      }
    };
    await Promise.all(Array.from({ length: 8 }, pay));
    stop.abort();
    await running.catch((error) => assert.equal(error, stop.signal.reason));
    assert.deepEqual(await booksOf(name), { ...start, credits: 100 + commits, steps });
  });
}

/** Makes concurrent transfers, some of which are refused, until `isOver` returns true. It returns the credits they leave. */
async function trade(db: Hawser, names: string[], isOver: (commits: number) => boolean): Promise<number[]> {
  const credits = new Map(names.map((name) => [name, start.credits]));
  let commits = 0;
  const trader = async (_: unknown, number: number) => {
    for (let n = number; !isOver(commits); n++) {
      const changes = { [String(names[n % names.length])]: -40, [String(names[(n + 1) % names.length])]: 40 };
      try {
        await db.transact(changes, long);
      } catch (error) {
        if (hasCode(error, "txn_aborted") && error.reason === "no funds") continue;
        throw error;
      }
      commits++;
      for (const [name, change] of Object.entries(changes)) credits.set(name, (credits.get(name) ?? 0) + change);
    }
  };
  await Promise.all(Array.from({ length: 8 }, trader));
  return [...credits.values()];
}

test("a killed leader leaves exact books", async (t) => {
  const cluster = await startServer({ nodes: 3 });
  t.after(() => cluster.stop());
  const db = new Hawser({ url: cluster.url, ...long });
  const [owned, served] = [await accounts("owned", 2, start, db), await accounts("served", 2, start, db)];
  await using _owners = voting(db, "run", owned);
  await using _worker = voting(db, "serve", served);
  let killed: Promise<void> | undefined;
  let [total, end] = [0, Number.POSITIVE_INFINITY];
  const want = await trade(db, [...owned, ...served], (commits) => {
    total = commits;
    if (commits >= 20)
      killed ??= cluster.killLeader().then(() => {
        end = total + 40;
      });
    return commits >= end;
  });
  await killed;
  assert.deepEqual(await creditsOf([...owned, ...served], db), want);
});

test("a node without the route makes an owner store its votes", async (t) => {
  const old = createServer((request, response) => {
    response.writeHead(307, { Location: String(request.url).replace("/votes?", "/votes/?") }).end();
  });
  await once(old.listen(0, "127.0.0.1"), "listening");
  t.after(() => old.close().closeAllConnections());
  const [db, oldNode] = [new Hawser(hawser.url), new Hawser(`127.0.0.1:${(old.address() as AddressInfo).port}`)];
  const call = db.call.bind(db);
  db.call = (method, path, options) => (path === "votes" ? oldNode.call(method, path, options) : call(method, path, options));
  const [name = ""] = await accounts("old", 1);
  await using _ = voting(db, "run", [name]);
  await hawser.transact({ [name]: 1 }, long);
  assert.deepEqual(await creditsOf([name]), [101]);
});

test("a worker votes without a claim, and loads only the states that it has not cached", async (t) => {
  override(t, votingTimes, { wait: 10_000 });
  const [a = "", b = ""] = await accounts("cached", 2);
  await using relay = await relayTo(hawser.url);
  await using _ = voting(new Hawser(relay.url), "serve", [a, b]);
  const loadsFor = async (...names: string[]) => {
    relay.requests.length = 0;
    for (const name of names) await hawser.transact({ [name]: 1 }, long);
    return count(relay, "state/");
  };
  assert.equal(await loadsFor(a, a, b, a), 2);
  await hawser.agent(a).save({ ...start, credits: 0 }, { overwrite: true }); // a claim would have fenced this save
  assert.equal(await loadsFor(a, b), 1);
  override(t, keptLimits, { maxBytes: 0 });
  await loadsFor(b, a); // the limit applies to b when the worker learns its next decision, which precedes the ask for a
  assert.equal(await loadsFor(b), 1);
  assert.deepEqual(await creditsOf([a, b]), [2, 104]);
});

test("an agent that has only received a message votes from the start state", async () => {
  await hawser.agent("blank/0").send("hello", { create: true });
  const stop = new AbortController();
  const fail = () => Promise.reject(Object.assign(new Error("no step is saved"), { retryAfterMs: 3_600_000 }));
  const lines: string[] = [];
  const serving = hawser.serve("blank", fail, { start, prepare, signal: stop.signal, log: (line) => lines.push(line) });
  await until(() => lines.length > 0);
  await hawser.transact({ "blank/0": 1 }, long).finally(() => stop.abort());
  await serving;
  assert.deepEqual(await creditsOf(["blank/0"]), [101]);
});

test("a worker rolls a rejected state back before its vote", async () => {
  const [name = ""] = await accounts("rejected", 1);
  await hawser.agent(name).save({ ...start, steps: -1, credits: 5 }, { overwrite: true });
  await using _ = voting(hawser, "serve", [name], { check: ({ steps }) => steps >= 0 });
  await hawser.transact({ [name]: 1 }, long);
  assert.deepEqual(await booksOf(name), { ...start, credits: 101 });
});

test("a worker runs at most `concurrency` calls of prepare at once", async () => {
  const names = await accounts("limited", 6);
  let [running, most] = [0, 0];
  const slow = async () => {
    most = Math.max(most, ++running);
    await until(() => most >= 2);
    await hawser.agent("limited/0").show();
    running--;
  };
  await using _ = voting(hawser, "serve", names, { prepare: slow, concurrency: 2 });
  await hawser.transact(Object.fromEntries(names.map((name) => [name, 0])), long);
  assert.equal(most, 2);
});

test("of two workers with nested prefixes, the worker of the agent's queue votes", async () => {
  await hawser.agent("nest/inner/own").save(start);
  await hawser.agent("nest/inner/moved").save(start, { wake: { queue: "nest", at: Date.now() + 3_600_000 } });
  const asked: string[] = [];
  const as = (worker: string) => ({ prepare: (_: Books, { agent }: TxnRequest) => void asked.push(`${worker} ${agent}`) });
  await using _inner = voting(hawser, "serve", ["nest/inner/own"], as("inner"));
  await hawser.transact({ "nest/inner/own": 0 }, long);
  await using _outer = voting(hawser, "serve", ["nest/any"], as("outer"));
  await hawser.transact({ "nest/inner/own": 0, "nest/inner/moved": 0 }, long);
  assert.deepEqual([...new Set(asked)].sort(), ["inner nest/inner/own", "outer nest/inner/moved"]);
});

for (const [what, offset] of Object.entries({ behind: -3_600_000, ahead: 3_600_000 }))
  test(`transact asks for the time only if its estimate is wrong: ${what}`, async (t) => {
    const [name = ""] = await accounts(`clock-${what}`, 1);
    await using _ = voting(hawser, "serve", [name]);
    await using relay = await relayTo(hawser.url);
    const db = new Hawser(relay.url);
    await db.clock.learn();
    t.mock.getter(db.clock, "isCurrent", () => true); // a busy machine could outlast the estimate
    relay.requests.length = 0;
    await db.transact({ [name]: 1 }, long);
    assert.equal(count(relay, "cluster"), 0);
    t.mock.method(db.clock, "now", () => Date.now() + offset);
    await db.transact({ [name]: 1 }, long);
    assert.deepEqual([count(relay, "transactions"), await creditsOf([name])], [3, [102]]);
  });

test("transact reports an unreachable cluster as unavailable", async (t) => {
  const relay = await relayTo(hawser.url);
  await relay[Symbol.asyncDispose]();
  const db = new Hawser(relay.url);
  t.mock.getter(db.clock, "isCurrent", () => true);
  const call = db.call.bind(db);
  db.call = (method, path, options) => call(method, path, { ...options, timeout: 100 });
  await assert.rejects(db.transact({ a: 1 }), { code: "unavailable" });
});
