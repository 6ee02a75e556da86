// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type Agent, type Call, done, Hawser } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import * as aged from "./aged.js";
import { relayTo, until } from "./relay.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

type Account = { balance: number };

test("a transaction changes several agents or none", async () => {
  const pay = (amount: number, meanwhile?: () => Promise<unknown>) =>
    hawser.transaction(async (t) => {
      const [alice, bob] = await Promise.all([t.load<Account>("alice"), t.load<Account>("bob")]);
      assert.equal(await t.load("alice"), alice);
      alice.balance -= amount;
      bob.balance += amount;
      await meanwhile?.();
      return alice.balance;
    });
  await assert.rejects(pay(1), { code: "not_found" });
  await hawser.transaction(async (t) => {
    (await t.load("alice", { default: { balance: 0 } })).balance = 100;
    await t.save("bob", { balance: 0 });
  });
  assert.equal(await pay(30), 70);
  await assert.rejects(
    pay(1, () => hawser.agent("bob").save({ balance: 0 }, { overwrite: true })),
    { code: "conflict" },
  );
  await assert.rejects(
    pay(1, () => Promise.reject(new Error("a bug"))),
    { message: "a bug" },
  );
  assert.deepEqual(
    [await hawser.agent("alice").load(), (await hawser.agent("bob").show()).head],
    [{ balance: 70 }, aged.version(3)],
  );
});

test("a transaction checks that a missing agent is still missing", async () => {
  const veto = hawser.agent("veto");
  const approve = (order: number, meanwhile?: () => Promise<unknown>) =>
    hawser.transaction(async (t) => {
      await assert.rejects(t.load("veto"), { code: "not_found" });
      await t.save("approved", order);
      await meanwhile?.();
    });
  await approve(1);
  await assert.rejects(veto.show(), { code: "not_found" });
  await assert.rejects(
    approve(2, () => veto.save("no")),
    { code: "conflict" },
  );
  assert.equal(await hawser.agent("approved").load(), 1);
});

test("many states come with one request", async () => {
  const bytes = new Uint8Array([1, 10, 2]);
  await hawser.saveAll([
    [hawser.agent("many/1"), { ü: 1 }],
    [hawser.agent("many/2"), bytes],
  ]);
  await hawser.agent("many/1").save("newer", { overwrite: true });
  const wanted = [
    ["many/2", 0],
    ["many/1", aged.version(1)],
    ["nobody", 0],
    ["many/1", aged.version(7)],
    ["many/1", 0],
  ] as const;
  const states = await hawser.loadAll(wanted.map(([agent, version]) => ({ agent, version })));
  assert.deepEqual(states, [bytes, { ü: 1 }, undefined, undefined, "newer"]);
  assert.deepEqual(await hawser.loadAll([]), []);
  await assert.rejects(hawser.loadAll([{ agent: "no//name", version: 0 }]), { code: "invalid" });
});

test("a history is loaded by differences", async () => {
  const agent = hawser.agent("history");
  const bytes = (text: string) => new TextEncoder().encode(text);
  const states: (Uint8Array | undefined)[] = [];
  let log = Array.from({ length: 2000 }, (_, n) => n * n).join(" ");
  for (let number = 1; number <= 80; number++) {
    log += ` and ${number}`;
    states.push(bytes(`${number}: ${log}`)); // 80 versions need more than one chain of deltas
    await agent.save(states.at(-1));
  }
  await agent.remove(...[3, 20, 21, 22, 78].map(aged.version));
  for (const number of [3, 20, 21, 22, 78]) states[number - 1] = undefined;
  const client = new Hawser({ url: hawser.url });
  const call = client.call.bind(client);
  const sizes: number[] = [];
  client.call = async (...request) => {
    const answer = await call(...request);
    sizes.push(answer.body.length);
    if (sizes.length === 1) answer.body.fill(0, -3); // corrupts the last delta, so the state is reloaded in full
    return answer;
  };
  const every = states.map((_, i) => ({ agent: "history", version: aged.version(i + 1) }));
  assert.deepEqual(await client.loadAll(every), states);
  assert.equal(sizes.length, 2);
  assert.ok((sizes[0] as number) < 5 * log.length, `${sizes}`);
  assert.deepEqual(await client.loadAll(every.toReversed()), states.toReversed());
});

test("a response that ends early omits no state", async () => {
  const agent = hawser.agent("cut");
  for (const state of [11, 22, 33]) await agent.save(state);
  const client = new Hawser({ url: hawser.url });
  const call = client.call.bind(client);
  const load = (length: (first: number) => number, versions = [1, 2, 3].map(aged.version)) => {
    client.call = async (...request) => {
      client.call = call;
      const answer = await call(...request);
      answer.body = answer.body.slice(0, length(answer.body.indexOf(10) + 3)); // the first state has two bytes
      return answer;
    };
    return client.loadAll(versions.map((version) => ({ agent: "cut", version })));
  };
  for (const length of [() => 0, () => 5, (first: number) => first - 1])
    await assert.rejects(load(length), { code: "unavailable" });
  for (const more of [0, 5]) assert.deepEqual(await load((first) => first + more), [11, 22, 33]);
  const newest = load((first) => first, [aged.version(1), 0]);
  await assert.rejects(newest, { code: "unavailable" });
});

test("states are asked for again when a node stops between them", async () => {
  const client = new Hawser({ url: hawser.url });
  const call = client.call.bind(client);
  const problem = { code: "unavailable", retry: "backoff", detail: "this node is stopping" };
  let calls = 0;
  client.call = async (...request) => {
    const answer = await call(...request);
    if (++calls > 1) return answer;
    const second = answer.body.indexOf(10) + 1 + 1; // skips the first version's header line and state
    const stopping = new TextEncoder().encode(
      `${JSON.stringify({ agent: "stops", version: aged.version(2), size: 0, problem })}\n`,
    );
    answer.body = Uint8Array.from([...answer.body.subarray(0, second), ...stopping]);
    return answer;
  };
  const agent = hawser.agent("stops");
  for (const state of [1, 2, 3]) await agent.save(state);
  assert.deepEqual(await client.loadAll([1, 2, 3].map(aged.version).map((version) => ({ agent: "stops", version }))), [1, 2, 3]);
  assert.equal(calls, 2);
  calls = 0; // the next load must fail, because a request for a newest version cannot be continued in a second request
  const newest = client.loadAll([aged.version(1), 0].map((version) => ({ agent: "stops", version })));
  await assert.rejects(newest, { code: "unavailable" });
});

test("transfers keep the sum", async () => {
  const accounts = ["sum/0", "sum/1", "sum/2"];
  await hawser.transaction(async (t) => {
    for (const account of accounts) await t.save(account, 100);
  });
  const transfer = async (from: string, to: string) => {
    for (;;) {
      try {
        return await hawser.transaction(async (t) => {
          await t.save(from, (await t.load<number>(from)) - 1);
          await t.save(to, (await t.load<number>(to)) + 1);
        });
      } catch (error) {
        assert.equal((error as { code?: string }).code, "conflict");
      }
    }
  };
  const name = (n: number) => accounts[n % 3] as string;
  const transfers = async (n: number) => {
    for (let i = 0; i < 5; i++) await transfer(name(n + i), name(n + i + 1));
  };
  await Promise.all([0, 1, 2, 3].map(transfers));
  const left = await Promise.all(accounts.map((account) => hawser.agent(account).load<number>()));
  assert.equal(
    left.reduce((sum, balance) => sum + balance),
    300,
  );
});

test("saveAll saves each on top of what its handle knows", async () => {
  const [one, two] = [hawser.agent("all/1"), hawser.agent("all/2")];
  const numbers = async (states: [Agent, unknown][]) => (await hawser.saveAll(states)).map((version) => version.version);
  const bytes = new Uint8Array([255, 10]);
  assert.deepEqual(
    await numbers([
      [one, bytes],
      [two, "ä"],
    ]),
    [aged.version(1), aged.version(1)],
  );
  assert.deepEqual(
    await numbers([
      [one, 1],
      [two, 2],
    ]),
    [aged.version(2), aged.version(2)],
  );
  assert.deepEqual(await one.load({ version: aged.version(1) }), bytes);
  await assert.rejects(
    hawser.saveAll([
      [one, 3],
      [hawser.agent("all/2"), 3],
    ]),
    { code: "conflict" },
  );
  assert.equal(await one.load(), 1);
});

test("messages belong to saves", async () => {
  const [writer, poet] = [hawser.agent("crew/writer"), hawser.agent("crew/poet")];
  await hawser.saveAll([writer, poet].map((agent) => [agent, 0]));
  assert.equal(await poet.receive({ timeout: 0 }), undefined);
  const waiting = poet.receive();
  await Promise.all([poet.send({ topic: "🪢" }, { labels: { kind: "task" } }), poet.send(new Uint8Array([255]))]);
  const task = await waiting;
  assert.deepEqual([task.json(), task.labels, task.from], [{ topic: "🪢" }, { kind: "task" }, undefined]);
  const bytes = await poet.receive();
  assert.deepEqual(bytes.payload, new Uint8Array([255]));
  assert.deepEqual(await hawser.agent("crew/poet").receive(), task); // the message stays in the inbox until a save consumes it
  await poet.save(1, {
    consume: [task, bytes],
    send: [
      ["crew/writer", "a poem"],
      ["crew/writer", new Uint8Array([254])],
    ],
  });
  assert.equal(await hawser.agent("crew/poet").receive({ timeout: 0 }), undefined);
  const poem = await writer.receive();
  assert.deepEqual([poem.json(), poem.from?.agent, poem.from?.version], ["a poem", "crew/poet", aged.version(2)]);
  await assert.rejects(poet.save(2, { consume: [task] }), { code: "message_gone" });
  await assert.rejects(poet.save(2, { consume: [task], overwrite: true }), { code: "invalid" });
  await assert.rejects(poet.receive({ signal: AbortSignal.timeout(10) }), { name: "TimeoutError" });
});

/** A client with an adjustable timeout. */
class Impatient extends Hawser {
  timeout = 10_000;

  override call(method: string, path: string, call: Call = {}) {
    return super.call(method, path, { ...call, timeout: this.timeout });
  }
}

test("a lost answer repeats no message and no save", { timeout: 60_000 }, async () => {
  const agent = hawser.agent("inbox");
  await agent.save(0);
  await using relay = await relayTo(hawser.url);
  const client = new Impatient({ url: relay.url });
  const mine = client.agent("inbox");
  /**
   * Runs `work` while the proxy injects `faults` and then only error pages. Expects `work` to fail
   * with `code`.
   */
  const cutOff = async (code: RegExp, faults: typeof relay.faults, work: () => Promise<unknown>) => {
    const lost = relay.lost + faults.filter((fault) => fault === "lose").length;
    relay.faults = [...faults, ...Array(100).fill("page")];
    client.timeout = 200;
    await assert.rejects(work(), { code });
    await until(() => relay.lost === lost);
    client.timeout = 10_000;
    relay.faults = [];
  };
  await cutOff(/overloaded|outcome_unknown/, Array(100).fill({ code: "overloaded", retry: "backoff" }), () => mine.send(0));
  relay.faults = ["lose"];
  await mine.send(1);
  await cutOff(/outcome_unknown/, ["lose"], () => mine.send(2));
  await mine.send(3);
  await mine.load();
  await cutOff(/outcome_unknown/, ["lose"], () => mine.save(1, { send: [["inbox", 4]] }));
  assert.equal((await mine.save(1, { send: [["inbox", 4]] })).version, aged.version(2));
  await cutOff(/outcome_unknown/, ["lose"], () => mine.save(2));
  assert.equal((await mine.save(3)).version, aged.version(4)); // the save whose response was lost has created version 3
  const received: unknown[] = [];
  for (let message = await agent.receive({ timeout: 0 }); message; message = await agent.receive({ timeout: 0 }))
    received.push(message.json());
  assert.deepEqual(received, [1, 2, 3, 4]);
});

test("a repetition elsewhere has the same key", async () => {
  await using one = await relayTo(hawser.url);
  await using two = await relayTo(hawser.url);
  const agent = new Hawser({ url: `${one.url},${two.url}` }).agent("repeated");
  await agent.save(1);
  one.faults = ["lose"];
  two.faults = ["page", { code: "overloaded", retry: "backoff" }];
  assert.equal((await agent.save(2)).version, aged.version(2));
  const sent = [...one.requests, ...two.requests].slice(1);
  assert.ok(sent.length >= 3);
  assert.equal(new Set(sent.map((headers) => `${headers["idempotency-key"]} ${headers["hawser-seen"]}`)).size, 1);
  assert.equal(sent.filter((headers) => !headers["hawser-attempt"]).length, 1);
});

test("steps take and send messages", async () => {
  const [agent, other] = [hawser.agent("steps"), hawser.agent("steps/other")];
  await hawser.saveAll([
    [agent, []],
    [other, 0],
  ]);
  for (const number of [1, 2, 3, 4]) await agent.send(number);
  let failures = 1;
  const got = await hawser.run<number[]>(
    "steps",
    async (turn) => {
      const number = (await turn.receive()).json<number>();
      turn.state.push(number);
      turn.send("steps/other", { got: number });
      if (failures-- > 0) throw Object.assign(new Error("busy"), { status: 503 });
      return number === 3 ? done : undefined;
    },
    { start: [] },
  );
  assert.deepEqual(got, [1, 2, 3]);
  assert.equal((await hawser.agent("steps").receive()).json(), 4);
  for (const number of got) assert.deepEqual((await other.receive()).json(), { got: number });
  assert.equal(await other.receive({ timeout: 0 }), undefined);

  const stop = new AbortController();
  const wait = hawser.run("steps", async (turn) => void (await turn.receive()), { start: [], signal: stop.signal });
  await agent.send(5);
  stop.abort(new Error("enough"));
  await assert.rejects(wait, { message: "enough" });
});

test("a refused message does not hold up the next", async () => {
  const agent = hawser.agent("after/refusals");
  await agent.save({});
  for (const payload of ["one", "two"]) {
    await assert.rejects(hawser.agent("after/nobody").send("lost"), { code: "not_found" });
    await agent.send(payload);
  }
  const found = await agent.inbox(0, 0);
  assert.deepEqual(
    found.map((message) => message.json()),
    ["one", "two"],
  );
  const [first, second] = found.map((message) => message.id.replace(/-\d+$/, ""));
  assert.equal(first, second); // both messages use the same sender session, because the cluster keeps each session for a day
});

test("an owner creates an agent again though an answer is lost", async () => {
  const old = hawser.agent("again");
  for (let i = 0; i < 70; i++) await old.save(i); // exceed the newest 64 versions, within which the cluster recognizes a retry
  await old.delete();
  await using relay = await relayTo(hawser.url);
  const work = async (own: Agent) => {
    relay.faults = ["page"];
    return (await own.save("new")).version;
  };
  assert.equal(await new Hawser({ url: relay.url }).agent("again").claim(work, { ttl: 600_000 }), aged.version(72));
  assert.deepEqual(relay.faults, []);
});
