// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests that owners vote in transactions, and that their steps stay atomic.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { isTransient } from "../src/base/transient.js";
import { done, Hawser, type Step, type Turn, type TxnRequest, VoteNo } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import * as aged from "./aged.js";
import { relayTo, until } from "./relay.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

type Wallet = { credits: number; log: unknown[] };
const long = { timeout: 120_000 }; // the timeout is long, so that no transaction expires on a busy machine

function prepare(state: Wallet, request: TxnRequest): void {
  state.credits += request.json<number>().valueOf();
  if (state.credits < 0) throw new VoteNo("no funds");
}

const options = { start: { credits: 100, log: [] } as Wallet, prepare, ttl: 30_000 };
const idle: Step<Wallet> = (turn) => turn.receive().then(() => done);
const inbox = (name: string) => hawser.agent(name).inbox(0, 0);

/** Runs an agent, and returns a function that stops it. */
async function wallet(name: string, step = idle): Promise<() => Promise<number>> {
  const running = hawser.run(name, step, options);
  await until(() => hawser.agent(name).newest());
  return async () => {
    await hawser.agent(name).send("end");
    return (await running).credits;
  };
}

test("all change or none", async () => {
  const [alice, bob] = [await wallet("alice"), await wallet("bob")];
  assert.deepEqual(await hawser.transact({ alice: -30, bob: 30 }, long), { alice: aged.version(2), bob: aged.version(2) });
  const no = { code: "txn_aborted", retry: "never", agent: "alice" };
  await assert.rejects(hawser.transact({ alice: -71, bob: 71 }, long), { ...no, reason: "no funds" });
  await assert.rejects(hawser.transact({ alice: null, bob: 1 }, long), { ...no, reason: "prepare failed with TypeError" });
  await hawser.transact({ alice: -70, bob: 70 }, long);
  assert.deepEqual([await alice(), await bob()], [0, 200]);
});

test("an undeleted agent keeps its claim through an aborted transaction", async () => {
  const agent = hawser.agent("undeleted");
  await agent.save(options.start);
  await agent.delete();
  await agent.undelete();
  const lines: string[] = [];
  const running = hawser.run(agent.name, idle, { ...options, log: (line) => lines.push(line) });
  const voteNo = async (_: Wallet, { id }: TxnRequest) => {
    const show = async () => (await hawser.call("GET", `transactions/${id}`)).json() as { participants: { vote: string }[] };
    await until(async () => (await show()).participants.some(({ vote }) => vote === "yes"));
    throw new VoteNo("too late");
  };
  const refusing = hawser.run("refuser", idle, { ...options, prepare: voteNo });
  await until(() => hawser.agent("refuser").newest());
  await assert.rejects(hawser.transact({ undeleted: -30, refuser: 30 }, long), { reason: "too late" });
  await hawser.transact({ undeleted: -1 }, long);
  for (const name of ["undeleted", "refuser"]) await hawser.agent(name).send("end");
  await refusing;
  assert.equal((await running).credits, 99);
  assert.deepEqual(lines, []);
});

test("a partner that is away is transient", async () => {
  await assert.rejects(hawser.transact({ away: 1 }, long), isTransient);
  await hawser.agent("away").save({});
  await assert.rejects(hawser.transact({ away: 1 }, { timeout: 500 }), isTransient);
});

test("a vote saves nothing of the step that waits", async () => {
  await hawser.saveAll([
    [hawser.agent("boss"), options.start],
    [hawser.agent("clerk"), {}],
  ]);
  await hawser.agent("boss").send("order");
  const seen: unknown[] = [];
  const outside = async () => {
    await assert.rejects(hawser.transact({ boss: -60 }, long), { reason: "no funds" }); // the step has spent the funds
    await hawser.transact({ boss: -10 }, { ...long, id: `boss-${seen.length}` });
    seen.push(await hawser.agent("boss").load());
    return "answer";
  };
  const step = async (turn: Turn<Wallet>) => {
    turn.state.log.push((await turn.receive()).json());
    turn.send("clerk", "job");
    turn.state.credits -= 50;
    turn.state.log.push(await turn.wait(outside)); // `turn.state.log` is evaluated before the transaction changes the state
    if (seen.length === 1) throw new Error("HTTP 503");
    return done;
  };
  assert.deepEqual(await hawser.run("boss", step, options), { credits: 30, log: ["order", "answer"] });
  assert.deepEqual(
    seen,
    [90, 80].map((credits) => ({ credits, log: [] })),
  );
  assert.deepEqual([(await inbox("clerk")).length, await inbox("boss")], [1, []]);
});

test("transactions come between busy steps", async () => {
  let steps = 0;
  const end = await wallet("busy", async (turn) => {
    if (await turn.agent.receive({ timeout: 0 })) return done; // unlike turn.receive, this call does not let transactions run
    turn.state.credits += 1000;
    steps++;
    return undefined;
  });
  for (let i = 0; i < 10; i++) await hawser.transact({ busy: 1 }, long);
  assert.equal(await end(), 110 + 1000 * steps);
});

test("a step that changes its state within wait runs again", async () => {
  let attempts = 0;
  const step = async (turn: Turn<Wallet>) => {
    const careless = () => hawser.transact({ careless: 5 }, long).then(() => turn.state.log.push("lost"));
    if (++attempts === 1) await turn.wait(careless).catch(() => {});
    return done;
  };
  assert.deepEqual([await hawser.run("careless", step, options), attempts], [{ credits: 105, log: [] }, 2]);
});

test("a step that overwrites a transaction runs again", async () => {
  const unpaid = new Set(["adder", "number"]);
  const earn = (name: string, credits: number) => async () => {
    if (unpaid.delete(name)) await hawser.transact({ [name]: 5 }, long);
    return credits;
  };
  const adder = async (turn: Turn<Wallet>) => {
    turn.state.credits += await turn.wait(earn("adder", 7));
    return done;
  };
  const number = async (turn: Turn<number>) => {
    turn.state += await turn.wait(earn("number", 5));
    return done;
  };
  assert.equal((await hawser.run("adder", adder, options)).credits, 112);
  assert.equal(await hawser.run("number", number, { ...options, start: 0, prepare: (n, asked) => n + asked.json<number>() }), 10);
});

test("a question is not asked again after a transaction", async () => {
  await hawser.agent("expert").save({});
  const step = async (turn: Turn<Wallet>) => {
    await turn.ask("expert", "Why?", { timeout: 0 });
    await turn.transact({ asker: 1 }, { ...long, id: `asker-${turn.state.credits}` });
    throw new Error(`ends with ${turn.state.credits}`);
  };
  for (const credits of [101, 102, 103])
    await assert.rejects(hawser.run("asker", step, options), { message: `ends with ${credits}` });
  assert.equal((await inbox("expert")).length, 1);
});

test("the yes of an earlier owner binds, and wait returns after a transaction", async () => {
  await hawser.agent("heir").save(options.start);
  await hawser.agent("late").save({});
  const vote = async (method: string, name: string, body: object, headers = {}) => {
    const asked = await hawser.call("GET", `votes/${name}`, { query: { wait_ms: 60_000 }, wait: 60_000 });
    const query = { txn: (asked.json() as { turn: { txn: string } }).turn.txn };
    await hawser.call(method, `votes/${name}`, { query, body: JSON.stringify(body), headers });
  };
  const decision = hawser.transact({ heir: -30, late: 0 }, long);
  const headers = { "Content-Type": "application/json", "If-Match": `"${aged.version(1)}"` };
  await hawser.agent("heir").claim((own) => vote("PUT", "heir", { credits: 70 }, { ...headers, ...own.fence() }), options);
  let next: Promise<unknown> | undefined;
  const step = async (turn: Turn<Wallet>) => {
    if (turn.state.credits === 100) await vote("POST", "late", { yes: true }).then(() => decision);
    else {
      next = hawser.transact({ heir: 7 }, long);
      await turn.wait();
    }
    return done;
  };
  assert.deepEqual(await hawser.run("heir", step, options), { credits: 77 });
  await next;
});

test("run goes back to a version that the check accepts", async () => {
  const agent = hawser.agent("notes");
  for (const state of [{ notes: ["good"] }, null, { notes: 7 }]) await agent.save(state);
  const start = { notes: [] as string[] };
  assert.deepEqual(await hawser.run("notes", () => done, { start, check: (s) => Array.isArray(s.notes) }), { notes: ["good"] });
  await assert.rejects(
    hawser.run("notes", () => done, { start, check: () => false }),
    { code: "corrupt" },
  );
  await assert.rejects(
    async () => hawser.run("notes", () => done, { start, check: { disk() {} } as never }),
    /must be a single function/,
  );
});

/** Returns the options for a transaction with an id. */
function once(id: string) {
  return { id, ...long };
}

test("a repeat returns the first commit, unless a rollback has undone it", async () => {
  const [order, stop] = [once("order-1"), await wallet("buyer")];
  await assert.rejects(hawser.showTransaction(order.id), { code: "not_found" });
  for (const repeated of [false, true])
    assert.deepEqual(await hawser.transact({ buyer: -30 }, order), { versions: { buyer: aged.version(2) }, repeated });
  await assert.rejects(hawser.transact({ buyer: -31 }, order), { code: "request_mismatch" });
  assert.equal(await stop(), 70);
  assert.equal((await hawser.showTransaction(order.id)).state, "COMMITTED");

  await hawser.agent("buyer").claim((own) => own.rollback(aged.version(1)), { ttl: options.ttl });
  await assert.rejects(hawser.transact({ buyer: -30 }, order), { code: "txn_undone" });
  assert.equal((await hawser.showTransaction(order.id)).undone, true);
});

test("an abort may be tried again", async () => {
  const [order, payer, payee] = [once("order-2"), await wallet("payer"), await wallet("payee")];
  const pay = () => hawser.transact({ payer: -101, payee: 101 }, order);
  // The id stays occupied until the deadline. On a starved machine, the call times out.
  const refused = hawser.transact({ payer: -1000, payee: 1000 }, { ...order, timeout: 2000 });
  await assert.rejects(refused, { code: /txn_aborted|outcome_unknown/ });
  await hawser.transact({ payer: 1 }, long);
  assert.equal((await pay()).repeated, false);
  assert.deepEqual([await payer(), await payee()], [0, 201]);
});

test("a lost response is no repeat", async () => {
  const [order, stop] = [once("order-3"), await wallet("unanswered")];
  await using relay = await relayTo(hawser.url);
  const client = new Hawser({ url: relay.url });
  const call = client.call.bind(client);
  client.call = (method, ...rest) => {
    if (method === "POST") relay.faults = ["lose"];
    return call(method, ...rest);
  };
  assert.equal((await client.transact({ unanswered: -30 }, order)).repeated, false);
  assert.deepEqual([relay.lost, await stop()], [1, 70]);
});

test("an invalid id is refused", async () => {
  for (const id of ["", "..", "a/b", "a b?"]) {
    await assert.rejects(hawser.transact({ buyer: 1 }, once(id)), { code: "invalid" });
    await assert.rejects(hawser.showTransaction(id), { code: "invalid" });
  }
});

test("a failing prepare is logged and reported", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const order = once("order-4");
  const failing = async (state: Wallet, { id }: TxnRequest) => {
    const failure = (await hawser.showTransaction(id)).participants[0]?.reason;
    if (!failure) throw Object.assign(new Error("the bank\nis down"), { transient: true });
    state.log.push(failure);
  };
  const step: Step<Wallet> = (turn) => turn.transact({ reporter: 1 }, order).then(() => done);
  const { log } = await hawser.run("reporter", step, { ...options, prepare: failing });
  assert.deepEqual(log, ["Error: the bank is down"]);
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /the bank is down/);
});
