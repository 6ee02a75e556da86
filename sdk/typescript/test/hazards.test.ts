// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests that a save does not silently erase a change or a schema.

import assert from "node:assert/strict";
import { after, before, beforeEach, mock, test } from "node:test";
import { ChangedFields } from "../src/agents/changed-fields.js";
import { type Agent, done, type Owned, type Step, type TxnRequest } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

const warn = mock.method(console, "warn", () => {});
beforeEach(() => warn.mock.resetCalls());
const lines = () => warn.mock.calls.map((call) => String(call.arguments[0]));
const long = { timeout: 120_000, ttl: 30_000 }; // nothing may expire on a busy machine
const saveElsewhere = (name: string) => hawser.agent(name).claim((own) => own.save(1), long);

test("a claim never moves a handle past its state", async () => {
  const saves = {
    single: (own: Owned) => own.save(2),
    batch: (own: Owned) => hawser.saveAll([[own, 2]]),
    sending: (own: Owned) => own.save(2, { send: [[own.name, "hello"]] }),
  };
  for (const [name, save] of Object.entries(saves)) {
    const agent = hawser.agent(name);
    await agent.load({ default: 0 });
    // The handle first knows that the agent does not exist, and then knows a version.
    for (let i = 0; i < 2; i++) {
      await saveElsewhere(name);
      await assert.rejects(agent.claim<unknown>(save, long), { code: "conflict" });
      assert.equal(await agent.claim((own) => own.loadNewer(), long), 1);
      await agent.claim<unknown>(save, long);
    }
  }
});

test("a claim saves without a load if its handle has no state, or overwrites", async () => {
  const agent = hawser.agent("blind");
  await saveElsewhere(agent.name);
  await agent.claim((own) => own.save(2), long);
  await saveElsewhere(agent.name);
  await agent.claim((own) => own.save(3, { overwrite: true }), long);
  assert.equal(await agent.load(), 3);
});

test("a claim with a current state is silent", async () => {
  const agent = hawser.agent("current");
  await agent.save(0);
  for (const load of [(own: Owned) => own.load(), () => agent.load()]) {
    await saveElsewhere(agent.name);
    await agent.claim(async (own) => own.save(await load(own)), long);
    await agent.claim((own) => own.save(2), long);
  }
  assert.deepEqual(lines(), []);
});

const wake = { queue: "price", at: 5e12 };

test("a save keeps the schema and the wake time", async () => {
  const saves = {
    single: (agent: Agent) => agent.save(2),
    batch: async (agent: Agent) => (await hawser.saveAll([[agent, 2]]))[0],
    sending: (agent: Agent) => agent.save(2, { send: [[agent.name, "hello"]] }),
    claim: (agent: Agent) => agent.claim((own) => own.save(2), long),
  };
  for (const [name, save] of Object.entries(saves)) {
    const labels = { step: "1", "hawser.topic": "a, b" };
    const { step: _, ...kept } = (await hawser.agent(`price/${name}`).save(1, { schema: "cents", wake, labels })).labels;
    const agent = hawser.agent(`price/${name}`);
    await agent.load();
    for (let i = 0; i < 2; i++) {
      const saved = await save(agent);
      assert.deepEqual([saved?.schema, saved?.labels], ["cents", kept]);
    }
  }
});

test("a save can remove the schema and the wake time", async () => {
  const agent = hawser.agent("price/removed");
  for (const labels of [{}, { step: "2" }]) {
    await agent.save(1, { schema: "cents", wake });
    const saved = await agent.save(2, { schema: "", labels });
    assert.deepEqual([saved.schema, saved.labels], ["", labels]);
  }
});

test("a claim without a load keeps only the wake time", async () => {
  const first = await hawser.agent("price/blind").save(1, { schema: "cents", wake });
  const saved = await hawser.agent("price/blind").claim((own) => own.save(2), long);
  assert.deepEqual([saved.schema, saved.labels], ["", first.labels]);
});

type Wallet = { credits: number; seen: number };
function prepare(state: Wallet, request: TxnRequest): void {
  state.credits += request.json<number>().valueOf();
}
const run = (name: string, step: Step<Wallet>) => hawser.run(name, step, { start: { credits: 100, seen: 0 }, prepare, ...long });

test("a failing prepare is logged by default", async () => {
  await run("failing", async (turn) => {
    await assert.rejects(turn.transact({ failing: null }, long), { code: "txn_aborted" });
    return done;
  });
  assert.match(lines().join(), /prepare failed: TypeError/);
});

test("changed fields", () => {
  const cases: [states: unknown[], now: unknown, path?: string][] = [
    [[1, 2], 3, "/"],
    [
      [[1], [1, 2]],
      [1, 2, 3],
    ],
    [[[1], [1, 2]], [1, 3], "/1"],
    [[{ a: 1 }, {}], { a: 1 }, "/a"],
    [[{}, { a: { b: 1 } }], {}, "/a/b"],
    [[{ a: null }, { a: [] }], { a: null }, "/a"],
    [[{ a: null }, { a: [] }], { a: [1] }],
    [[{ a: 1 }, { a: 2 }, { a: [3] }], { a: [3, 4] }],
  ];
  for (const [states, now, path] of cases) {
    const fields = new ChangedFields();
    for (let i = 1; i < states.length; i++) fields.add(states[i - 1], states[i]);
    assert.equal(fields.changedIn(now), path);
  }
});

test("a block changes only what it changed", async () => {
  const bytes = (text: string) => new TextEncoder().encode(text);
  const wake = { queue: "cart", at: Date.now() + 86_400_000 };
  const versions = [
    await hawser.agent("cart").save({ sum: 0 }, { schema: "cart", labels: { a: "b, c" }, wake }),
    await hawser
      .agent("read")
      .save(bytes('{ "amount": 5.00, "id": 9007199254740993 }'), { contentType: "application/json", schema: "cents" }),
    await hawser.agent("text").save(bytes("a"), { contentType: "text/plain" }),
  ];
  await hawser.transaction(async (t) => {
    (await t.load<{ sum: number }>("cart")).sum += (await t.load<{ amount: number }>("read")).amount;
    await t.save("text", bytes("b"));
  });
  for (const old of versions) {
    const now = await hawser.agent(old.agent).newest();
    for (const field of ["schema", "labels", "content_type"] as const) assert.deepEqual(now?.[field], old[field]);
    assert.equal(now?.sha256 === old.sha256, old.agent === "read");
  }
  assert.deepEqual(lines(), []);
});

test("a block conflicts on an agent that it only read", async () => {
  const source = hawser.agent("source");
  await source.save(1);
  for (const interfere of [() => source.save(2), () => source.delete()]) {
    const copying = hawser.transaction(async (t) => {
      await t.save("copy", await t.load("source"));
      await interfere();
    });
    await assert.rejects(copying, { code: "conflict" });
  }
});

test("a block does not finish a fork", async () => {
  const agent = hawser.agent("finished");
  const { labels } = await agent.save(1, { labels: { "hawser.finished": "true" } });
  const fork = await agent.fork("fork");
  await hawser.transaction(async (t) => t.save("fork", await t.load("finished")));
  assert.deepEqual([(await agent.newest())?.labels, (await fork.newest())?.labels], [labels, {}]);
});
