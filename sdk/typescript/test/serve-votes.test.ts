// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { ClientRequest } from "node:http";
import { after, before, type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { pollDelay } from "../src/agents/stored-votes.js";
import { type Agent, done, Hawser, type ServeOptions, type ServeStep, type TxnRequest, VoteNo } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { useLongLeases } from "./leases.js";
import { until } from "./relay.js";

let hawser: Server;
before(async () => {
  useLongLeases();
  hawser = await startServer();
});
after(() => hawser.stop());

const long = 120_000; // no claim or transaction expires on a busy machine

function note(state: string[], request: TxnRequest) {
  if (request.json() === "no") throw new VoteNo("refused");
  state.push(request.json());
}

/** Pays the agent that a message names, fails, and books the payment in the repeat. */
const pay: ServeStep<string[]> = async (turn) => {
  const { name } = turn.agent;
  if (turn.state.includes(name)) return void turn.state.push("booked");
  const payee = String((await turn.receive())?.json());
  await turn.save();
  await turn.transact({ [name]: name, [payee]: name }, { timeout: long });
  throw new Error("the step fails after its commit");
};

function serving(prefix: string, options: Partial<ServeOptions<string[]>> = {}, step = pay) {
  const stop = new AbortController();
  const defaults = { start: [], ttl: long, concurrency: 1, prepare: note, signal: stop.signal, log: () => {} };
  const served = hawser.serve(prefix, step, { ...defaults, ...options });
  return {
    [Symbol.asyncDispose]() {
      stop.abort();
      return served;
    },
  };
}

async function account(name: string, options = {}) {
  const agent = hawser.agent(name);
  await agent.save([], options);
  return agent;
}

const stateOf = async (agent: Agent) => (await agent.load()) as string[];

function transact(agents: Agent[], payload = "paid", timeout = long) {
  return hawser.transact(Object.fromEntries(agents.map(({ name }) => [name, payload])), { timeout });
}

/** Makes every step of a test count as short, also on a busy machine. */
function neverPollLate(t: TestContext) {
  const { ms } = pollDelay;
  pollDelay.ms = 10 * long;
  t.after(() => Object.assign(pollDelay, { ms }));
}

for (const [queue, storedVotes] of Object.entries({ memory: false, stored: true }))
  test(`sleeping agents vote with one slot, and keep their timers: ${queue}`, async () => {
    const wake = { queue, at: Date.now() + 3_600_000 };
    const all = await Promise.all([0, 1, 2, 3].map((n) => account(`${queue}/${n}`, { wake })));
    await using _ = serving(queue, { storedVotes });
    await transact(all);
    await assert.rejects(transact(all, "no"), /refused/);
    for (const agent of all) {
      assert.deepEqual(await stateOf(agent), ["paid"]);
      assert.equal((await agent.show()).version?.labels["hawser.wake"], String(wake.at));
    }
  });

for (const [ring, storedVotes] of Object.entries({ "memory-ring": false, "stored-ring": true }))
  test(`served steps that pay each other finish with one slot: ${ring}`, async (t) => {
    neverPollLate(t);
    const all = await Promise.all([0, 1, 2, 3].map((n) => account(`${ring}/${n}`)));
    for (const [n, agent] of all.entries()) await agent.send(`${ring}/${(n + 1) % all.length}`);
    await using _ = serving(ring, { storedVotes });
    for (const agent of all) await until(async () => (await stateOf(agent)).includes("booked"));
    for (const agent of all) assert.equal((await stateOf(agent)).length, 3);
  });

test("a served agent with stored votes commits every transaction of a burst", async () => {
  const agent = await account("burst/a");
  const calls = [0, 1, 2, 3].map(() => transact([agent]));
  await until(async () => ((await agent.db.call("GET", "votes/burst/a")).json() as { queued?: number }).queued === 4);
  await using _ = serving("burst", { concurrency: 2, storedVotes: true });
  await Promise.all(calls);
  assert.equal((await stateOf(agent)).length, 4);
});

test("a failing prepare is retried, and blocks no other served agent", async () => {
  const [first, second] = [await account("retry/a"), await account("retry/b")];
  let hasFailed = false;
  const prepare = async (state: string[], request: TxnRequest) => {
    if (request.json() === "late" && (await stateOf(second)).length === 0) {
      hasFailed = true;
      throw Object.assign(new Error("the database is down"), { transient: true });
    }
    note(state, request);
  };
  await using _ = serving("retry", { prepare });
  const late = transact([first], "late");
  await until(async () => hasFailed);
  await transact([second]);
  await late;
  assert.deepEqual(await stateOf(first), ["late"]);
});

test("a served step cannot wait for a commit, and a finished agent votes no", async () => {
  const agent = await account("finish/a");
  await agent.send("close");
  await using _ = serving("finish", {}, async (turn) => {
    await assert.rejects(turn.wait(), /pass a function/);
    turn.state.push("closed");
    return done;
  });
  await until(async () => (await stateOf(agent)).length > 0);
  await assert.rejects(transact([agent]), /the agent has finished/);
});

test("a stopping worker votes for the partners of its last step", async () => {
  const [payer, payee] = [await account("stop/a"), await account("stop/b")];
  await payer.send("pay");
  const stop = new AbortController();
  const step: ServeStep<string[]> = async (turn) => {
    await turn.receive();
    stop.abort();
    await turn.transact({ "stop/a": "paid", "stop/b": "paid" }, { timeout: long });
    turn.state.push("booked");
  };
  await hawser.serve("stop", step, { start: [], ttl: long, grace: long, prepare: note, signal: stop.signal });
  assert.deepEqual([await stateOf(payer), await stateOf(payee)], [["paid", "booked"], ["paid"]]);
});

test("a timeout names why a served agent cannot vote", async () => {
  const reasons = new Map([
    [await account("why/a"), "the agent is quarantined"],
    [await account("why/b", { schema: "newer" }), "its state cannot be decoded"],
  ]);
  await hawser.call("PUT", "quarantine/why/a", { body: JSON.stringify({ reason: "it spends too much" }) });
  await using _ = serving("why");
  // On a busy machine, the worker may miss a transaction.
  for (const [agent, reason] of reasons)
    await until(async () => {
      const text = String(await transact([agent], "paid", 1000).catch(String));
      return text.includes(reason) && !text.includes("An owner votes only");
    });
});

test("a served step may wait while its state is not JSON, as it could when serve ignored prepare", async () => {
  const agent = await account("unfinished/a");
  await agent.send("hello");
  const failures: string[] = [];
  await using _ = serving("unfinished", { log: (line) => failures.push(line) }, async (turn) => {
    const seen = new Set(turn.state);
    turn.state = seen as never;
    seen.add(String((await turn.receive())?.json()));
    turn.state = [...seen];
  });
  await until(async () => failures.length > 0 || (await stateOf(agent)).length > 0);
  assert.deepEqual(failures, []);
  await transact([agent]);
  assert.deepEqual(await stateOf(agent), ["hello", "paid"]);
});

test("short served steps ask for stored votes once, and keep their connections", async (t) => {
  neverPollLate(t);
  for (let n = 0; n < 100; n++) await hawser.agent(`short/${n % 50}`).send("hello", { create: true });
  const requests: ClientRequest[] = [];
  const record = (event: unknown) => requests.push((event as { request: ClientRequest }).request);
  subscribe("http.client.request.start", record);
  t.after(() => unsubscribe("http.client.request.start", record));
  let steps = 0;
  {
    await using _ = serving("short", { storedVotes: true }, async (turn) => {
      if (await turn.receive()) steps++;
    });
    await until(() => steps === 100, 120);
  }
  const connections = new Set(requests.map(({ socket }) => socket)).size;
  assert.ok(connections < 15, `${connections} connections`);
  const waits = requests.filter(({ path }) => path.includes("/votes/")).map(({ path }) => /wait_ms=(\d+)/.exec(path)?.[1]);
  assert.deepEqual(waits, Array(100).fill("0"));
});

for (const wait of ["long", "momentary"])
  test(`a served step votes during a ${wait} wait`, async () => {
    const agent = await account(`${wait}/a`);
    await agent.send("hello");
    let [hasBegun, isPaid] = [false, false];
    await using _ = serving(wait, {}, async (turn) => {
      await turn.receive();
      hasBegun = true;
      if (wait === "long") await turn.wait(() => until(() => isPaid, 120));
      for (; !isPaid; await sleep(10)) await turn.wait(() => {});
      turn.state.push("stepped");
    });
    await until(() => hasBegun);
    await transact([agent]).finally(() => {
      isPaid = true;
    });
    await until(async () => (await stateOf(agent)).length === 2);
    assert.deepEqual(await stateOf(agent), ["paid", "stepped"]);
  });

test("a served agent with stored votes votes between two steps", async (t) => {
  neverPollLate(t);
  const agent = await account("between/a");
  for (const text of ["first", "second"]) await agent.send(text);
  let call: Promise<unknown> | undefined;
  await using _ = serving("between", { storedVotes: true }, async (turn) => {
    const text = String((await turn.receive())?.json());
    turn.state.push(text);
    if (call) return;
    call = hawser.transact({ [agent.name]: "paid" }, { id: "between", timeout: long }); // the save would wait for a call without an id
    await until(async () => ((await agent.db.call("GET", "votes/between/a")).json() as { turn?: object }).turn);
  });
  await until(async () => (await stateOf(agent)).length === 3);
  await call;
  assert.deepEqual(await stateOf(agent), ["first", "paid", "second"]);
});

for (const [prefix, storedVotes] of Object.entries({ "memory-grace": false, "stored-grace": true }))
  test(`served steps and votes share one grace period: ${prefix}`, async (t) => {
    const [stepping, voting] = [await account(`${prefix}/a`), await account(`${prefix}/b`)];
    await stepping.send("hello");
    const grace = 777;
    let hanging = 0;
    const hang = () => new Promise<undefined>(() => hanging++);
    const worker = serving(prefix, { grace, storedVotes, prepare: hang }, hang);
    const call = transact([voting]);
    await until(() => hanging === 2);
    const timers = t.mock.method(globalThis, "setTimeout");
    await worker[Symbol.asyncDispose]();
    const periods = timers.mock.calls.filter(({ arguments: [, ms = 0] }) => ms > grace - 50 && ms <= grace);
    assert.ok(periods.length <= 1, `${periods.length} grace periods`);
    await using _ = serving(prefix, { storedVotes }, async (turn) => void (await turn.receive()));
    await call; // the stop has given up the vote
  });

test("a served step whose state is not JSON cannot take part in its own transaction, and learns why", async () => {
  const agent = await account("unfit/a");
  await agent.send("hello");
  let failure: unknown;
  await using _ = serving("unfit", {}, async (turn) => {
    await turn.receive();
    turn.state = new Set() as never;
    failure = await turn.transact({ [agent.name]: "paid" }).catch((error) => error);
    turn.state = [];
  });
  await until(() => failure !== undefined);
  assert.equal((failure as { code: string }).code, "invalid");
});

test("prepare learns its agent", async () => {
  const all = [await account("named/a"), await account("named/b")];
  await using _ = serving("named", { prepare: (_, request) => [String(request.agent)] });
  await transact(all);
  assert.deepEqual(await Promise.all(all.map(stateOf)), [["named/a"], ["named/b"]]);
});

for (const [prefix, warnings] of Object.entries({ inside: 0, silent: 0, outside: 1 })) {
  test(`a fleet warns once of questions that block its votes: ${prefix}`, async () => {
    const asked = await account(`asked-${prefix}`);
    const all = await Promise.all([0, 1, 2].map((n) => account(`${prefix}/${n}`)));
    for (const agent of all) await agent.send("ask");
    const step: ServeStep<string[]> = async (turn) => {
      await turn.receive();
      const ask = () => turn.ask(asked.name, "price?", { timeout: 0 });
      await (prefix === "inside" ? turn.wait(ask) : ask());
      turn.state.push("asked");
    };
    const lines: string[] = [];
    const stop = new AbortController();
    const options = { start: [], ttl: long, signal: stop.signal, log: (line: string) => lines.push(line) };
    const served = new Hawser({ url: hawser.url }).serve(
      prefix,
      step,
      prefix === "silent" ? options : { ...options, prepare: note },
    );
    for (const agent of all) await until(async () => (await stateOf(agent)).length > 0);
    stop.abort();
    await served;
    assert.equal(lines.filter((line) => line.includes("asks outside of turn.wait")).length, warnings);
  });
}
