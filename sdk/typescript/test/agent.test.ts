// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { done, Hawser, NotDone } from "../src/index.js";
import { freeBase, type Server, startServer } from "../src/testing.js";
import * as aged from "./aged.js";
import { until } from "./relay.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

test("a handle saves on top of what it loaded", async () => {
  const agent = hawser.agent("crew/writer");
  assert.deepEqual(await agent.load({ default: { step: 0 } }), { step: 0 });
  assert.equal((await agent.save({ step: 1 }, { labels: { model: "small, cheap" } })).version, aged.version(1));
  assert.equal((await agent.save({ step: 2 }, { schema: "v2" })).schema, "v2");

  const other = hawser.agent("crew/writer");
  await assert.rejects(other.save({ step: 9 }), { code: "conflict", head: aged.version(2) });
  assert.deepEqual(await other.load({ labels: { model: "small, cheap" } }), { step: 1 });
  assert.deepEqual(await other.load(), { step: 2 });
  await other.save({ step: 3 });
  await assert.rejects(agent.save({ step: 9 }), { code: "conflict", head: aged.version(3) });
  assert.equal((await agent.save({ step: 4 }, { overwrite: true })).version, aged.version(4));
});

test("a filter finds a label with any characters", async () => {
  const agent = hawser.agent("crew/labelled");
  const saved: Record<string, string>[] = [
    { "a=b": "c" },
    { a: "b=c" },
    { "a%3Db": "c" },
    { a: "100%" },
    { "dXNlcg==": "seen", step: "1" },
    { "dXNlcg==": "seen", step: "2" },
    { "a=+": "100%" },
    { "a= ": "100%" },
    { " ä=日本, ": " 😀&;#, b=c " },
  ];
  for (const [number, labels] of saved.entries()) await agent.save(number, { labels });
  await agent.save("newest");
  for (const [number, labels] of saved.entries()) {
    const found = (await all(agent.versions({ labels }))).map((version) => version.labels);
    assert.deepEqual(found, [labels]);
    assert.equal(await agent.load({ labels }), number);
    await agent.save("newest"); // a load with a filter does not move the handle
  }
});

test("a handle loads only what is newer", async () => {
  const agent = hawser.agent("crew/reader");
  await assert.rejects(agent.loadNewer(), { code: "not_found" });
  await agent.save({ step: 1 });
  assert.equal(await agent.loadNewer(), undefined);
  const other = hawser.agent("crew/reader");
  assert.deepEqual(await other.loadNewer(), { step: 1 });
  await other.save({ step: 2 });
  assert.deepEqual(await agent.loadNewer(), { step: 2 });
  await agent.save({ step: 3 });
  await agent.delete();
  await assert.rejects(other.loadNewer(), { code: "not_found" });
});

test("never reaches another agent than the one that is named", async () => {
  await assert.rejects(hawser.agent("crew/../dots").save(1), { code: "invalid", message: /segment/ });
  await assert.rejects(hawser.agent("dots").load(), { code: "not_found" });
  assert.throws(() => hawser.agent(undefined as unknown as string), TypeError);
});

test("an effect without a function never begins", async () => {
  const agent = hawser.agent("shop/careless");
  await agent.save(0);
  const receipt = "paid" as unknown as () => string;
  await assert.rejects(agent.effect("pay", receipt), { name: "TypeError", message: /requires a function/ });
  assert.equal(await agent.effect("pay", () => "paid"), "paid");
});

test("versions, rollback, fork, pin and delete", async () => {
  const agent = hawser.agent("history");
  for (let step = 1; step <= 12; step++) await agent.save({ step });
  const numbers = async (limit?: number) =>
    (await all(agent.versions(limit === undefined ? {} : { limit }))).map((v) => v.version);
  assert.deepEqual(await numbers(2), [aged.version(12), aged.version(11)]);
  assert.equal((await numbers()).length, 12);

  await agent.pin(aged.version(3));
  const back = await agent.rollback(aged.version(3));
  assert.deepEqual([back.version, back.origin?.version], [aged.version(13), aged.version(3)]);
  assert.deepEqual(await agent.load(), { step: 3 });

  const fork = await agent.fork("history/what-if", { version: aged.version(5) });
  assert.deepEqual(await fork.load(), { step: 5 });
  await fork.save({ step: 50 });
  assert.deepEqual(
    (await all(hawser.agents({ prefix: "history" }))).map((a) => a.agent),
    ["history", "history/what-if"],
  );
  await fork.delete();
  await assert.rejects(fork.load(), { code: "not_found" });
  assert.equal((await fork.save({ step: 1 })).parent, 0);
});

test("a state of 20 MB, bytes and odd names", async () => {
  const bytes = new Uint8Array(20e6).map((_, i) => (i * i) >> 7);
  const agent = hawser.agent("größe/100% & more?#");
  await agent.save(bytes);
  assert.deepEqual(await agent.load(), bytes);
  assert.equal((await agent.save(bytes.slice(0, 9), { contentType: "image/png" })).content_type, "image/png");
  assert.deepEqual(await agent.load(), bytes.slice(0, 9));
});

test("somebody else's server, or none, is named", async () => {
  const nobody = new Hawser({ url: `http://127.0.0.1:${await freeBase(1)}`, timeout: 200 });
  await assert.rejects(nobody.agent("a").save(1), (error: Error) => /ECONNREFUSED.*is the cluster running\?/.test(error.message));
  assert.throws(() => new Hawser({ url: "http://x/path" }), { code: "invalid" });
  assert.throws(() => new Hawser("http://x/path"), { code: "invalid" });
});

test("one process at a time owns an agent", async () => {
  const agent = hawser.agent("owned");
  const order: string[] = [];
  const first = agent.claim(async (own) => {
    order.push("first");
    await own.save({ by: 1 });
    await assert.rejects(hawser.agent("owned").save({ by: 0 }, { overwrite: true }), { code: "fenced" });
    await assert.rejects(
      hawser.agent("owned").claim(async () => {}, { timeout: 50 }),
      { code: "busy" },
    );
    await new Promise((resolve) => setTimeout(resolve, 100));
    order.push("first ends");
  });
  await until(() => order.length > 0);
  await agent.claim(async (own) => {
    order.push("second");
    assert.deepEqual(await own.load(), { by: 1 });
  });
  await first;
  assert.deepEqual(order, ["first", "first ends", "second"]);
});

test("after a loss nothing is written", async () => {
  await hawser.agent("lost").claim(async (own) => {
    await own.save({ step: 1 });
    const lost = new Promise((resolve) => own.signal.addEventListener("abort", resolve, { once: true }));
    await hawser.call("POST", "open/lost", { body: '{"reason":"test"}', headers: { "Content-Type": "application/json" } });
    await lost;
    await assert.rejects(own.save({ step: 2 }), { code: "ownership_lost" });
  });
  assert.deepEqual(await hawser.agent("lost").load(), { step: 1 });
});

test("an effect happens once", async () => {
  const agent = hawser.agent("buyer");
  await agent.save({});
  let calls = 0;
  const pay = () => agent.effect("pay order-1", (key) => ({ receipt: ++calls, key: key.length > 0 }));
  assert.deepEqual(await pay(), { receipt: 1, key: true });
  assert.deepEqual(await pay(), { receipt: 1, key: true });
  const broken = async () => {
    throw new Error("the line broke");
  };
  await assert.rejects(agent.effect("pay order-2", broken), { message: "the line broke" });
  await assert.rejects(agent.effect("pay order-2", pay), { code: "effect_unknown" });
  await assert.rejects(agent.effect("pay order-3", broken, { onUnknown: "retry" }), { message: "the line broke" });
  assert.equal(await agent.effect("pay order-3", () => 3, { onUnknown: "retry" }), 3);
  await assert.rejects(agent.effect("pay order-2", pay, { onUnknown: "skip" }), { code: "effect_skipped" });
  const refuse = () => Promise.reject(new NotDone("no money"));
  await assert.rejects(agent.effect("pay order-4", refuse), { name: "NotDone" });
  await assert.rejects(agent.effect("pay order-4", pay), { code: "effect_failed", message: /no money/ });
  const at = () => agent.effect<unknown>("ask the time", () => new Date(0));
  assert.deepEqual([await at(), await at()], Array(2).fill("1970-01-01T00:00:00.000Z")); // JSON stores a Date as a string
});

test("a schema may contain any printable text", async () => {
  const agent = hawser.agent("schemas");
  for (const schema of ["é", "日本", "🙂"]) assert.equal((await agent.save(1, { schema })).schema, schema);
  for (const schema of ["a\0", "a\nb", "\ud800"]) await assert.rejects(agent.save(1, { schema }), { code: "invalid" });
});

test("a header keeps its text in a request with a string body", async () => {
  const answer = await hawser.call("PUT", "state/string-body", { headers: { "Hawser-Schema": "é" }, body: "1" });
  assert.equal(JSON.parse(new TextDecoder().decode(answer.body)).schema, "é");
});

test("a header keeps its text, also one that looks like the bytes of UTF-8", async () => {
  const agent = hawser.agent("encoded");
  for (const schema of ["é", "日本", "Ã©"]) {
    assert.equal((await agent.save(1, { schema })).schema, schema);
  }
});

test("a request that a node does not know asks for an upgrade, unlike another invalid request", async () => {
  const query = { namespace: undefined };
  const message = /upgrade all nodes before their clients/;
  await assert.rejects(hawser.call("POST", "later", { query }), { code: "unimplemented", message });
  for (const call of [{ query: { later: 1 } }, { query, headers: { "Hawser-Later": "1" } }, { query, body: '{"later": 1}' }]) {
    await assert.rejects(hawser.call("POST", "renew", call), { code: "invalid", message });
  }
  const invalid = hawser.call("POST", "renew", { query, body: '{"leases": 1}' });
  await assert.rejects(invalid, { code: "invalid", message: /^(?!.*upgrade)/ });
});

test("a message tags only the agent that it creates", async () => {
  const [chat, tag] = [hawser.agent("created/chat"), "user=ä, b"];
  await chat.send("hello", { create: true, tags: [tag] });
  await chat.send("again", { create: true, tags: ["ignored"] });
  await assert.rejects(chat.send("hello", { tags: ["x"] }), /pass create: true/);
  await hawser.run(
    chat.name,
    async (turn) => {
      await turn.receive();
      turn.send("created/expert", 1, { create: true, tags: [tag, "x"] });
      turn.send("created/other", 2, { create: true, tags: [] });
      return done;
    },
    { start: {} },
  );
  const found = await all(hawser.agents({ prefix: "created" }));
  assert.deepEqual(
    found.map(({ version }) => version?.tags ?? []),
    [[tag], [tag, "x"], []],
  );
});

test("saves replace, keep and remove tags, and lists find them", async () => {
  const text = " a,b=ä+%&<i>😀 ";
  const names = async (...tags: string[]) => (await all(hawser.agents({ prefix: "tagged", tags }))).map(({ agent }) => agent);
  const [a, b] = [hawser.agent("tagged/a"), hawser.agent("tagged/b")];
  await a.save(1, { tags: ["x", text], order: 2 });
  const [kept] = await hawser.saveAll(
    [
      [a, 2],
      [b, 1],
    ],
    [[b, { tags: [text], order: 3 }]],
  );
  assert.deepEqual([kept?.tags, kept?.order], [[text, "x"], 2]);
  assert.deepEqual(await names(text), ["tagged/b", "tagged/a"]);
  assert.deepEqual(await names(text, "x"), ["tagged/a"]);
  await a.save(3, { tags: [] });
  await b.save(2, { tags: [], send: [["tagged/a", "hello"]] });
  assert.deepEqual(await names(text), []);

  await assert.rejects(names(), /would select every agent/);
  await assert.rejects(names("\ud800"), /not valid Unicode/);
  await assert.rejects(a.save(4, { tags: "x" as never }), /must be an array/);
  await assert.rejects(a.save(4, { tags: ["x".repeat(100_000)] }), /100000 bytes/);
  await assert.rejects(names("x".repeat(100_000)), /100000 bytes/);
  await assert.rejects(a.save(4, { order: 1 }), /an order but no tags/);
  await assert.rejects(hawser.saveAll([[a, 4]], [[a, { tags: ["x"], order: Number.NaN }]]), /safe integer/);
});

test("an error has the reason code of the node", async () => {
  await hawser.agent("gap").save({});
  const send = (sequence: number) =>
    hawser.call("POST", "messages/gap", { query: { session: "ab".repeat(16), sequence }, body: "1" });
  await send(1);
  await assert.rejects(send(3), { code: "invalid", reasonCode: "sequence_gap" });
});

test("an inherited epoch counts no owners, for which the hang limit would double", async () => {
  for (const epoch of [1, 3]) {
    await hawser.agent("unsaved").claim(async (own) => assert.deepEqual(own.hold.epochs, [epoch, 0]));
  }
});
