// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { after, before, test } from "node:test";
import { deltaType, difference } from "../src/codec/delta.js";
import { Hawser } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import * as aged from "./aged.js";
import { Random } from "./random.js";
import { relayTo } from "./relay.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

const bytes = (text: string) => new TextEncoder().encode(text);

/** Sends a delta to a node, and compares the rebuilt state. */
async function save(name: string, base: Uint8Array, state: Uint8Array, delta: Uint8Array<ArrayBuffer>): Promise<void> {
  const agent = hawser.agent(name);
  const { version } = await agent.save(base, { overwrite: true });
  const digest = createHash("sha256").update(state).digest("base64");
  const headers = { "Content-Type": deltaType, "Repr-Digest": `sha-256=:${digest}:`, "If-Match": `"${version}"` };
  await hawser.call("PUT", `state/${name}`, { headers, body: delta });
  assert.deepEqual((await agent.read()).data, new Uint8Array(state));
}

const random = new Random();
const messages = Array.from({ length: 200 }, (_, n) => ({ n, text: random.hex(100) }));
const state = (changes: object) => bytes(JSON.stringify({ step: 1, messages, mood: "calm", ...changes }));

test("a node makes the state of a delta", async () => {
  for (const [name, base, next, most] of [
    ["the same", state({}), state({}), 20],
    ["appended", state({}), state({ step: 22, messages: [...messages, { n: 200, text: "new" }] }), 80],
    ["removed from the front", state({}), state({ messages: messages.slice(50) }), 40],
    ["replaced", state({}), state({ messages: messages.with(70, { n: 0, text: "x".repeat(1000) }) }), 1050],
    ["many small changes", state({}), state({ messages: messages.map((message) => ({ ...message, n: -1 })) }), 3000],
    ["repetitive", bytes("ab".repeat(10000)), bytes(`${"ab".repeat(5000)}c${"ab".repeat(4000)}`), 40],
    ["emptied", state({}), bytes(""), 20],
  ] as const) {
    const delta = difference(base, next);
    assert.ok(delta && delta.length <= most, `${name}: ${delta?.length}`);
    await save(`delta/${name}`, base, next, delta);
  }
  assert.equal(difference(state({}), state({}).reverse()), undefined);
  assert.equal(difference(new Uint8Array(), state({})), undefined);
});

test("a node makes the state of any delta", async () => {
  let found = 0;
  for (let round = 0; round < 40; round++) {
    const pieces = () => random.choose(["ab", "abc", random.hex(20)]);
    const base = Array.from({ length: 20 }, () => pieces().repeat(random.below(30))).join("");
    const cuts = Array.from({ length: 2 * (1 + random.below(5)) }, () => random.below(base.length + 1)).sort((a, b) => a - b);
    const kept = [0, ...cuts].flatMap((cut, i, all) => (i % 2 === 0 ? [base.slice(cut, all[i + 1] ?? base.length)] : []));
    const next = kept.join(random.hex(random.below(25)));
    const delta = difference(bytes(base), bytes(next));
    if (!delta) continue;
    found++;
    await save("delta/any", bytes(base), bytes(next), delta).catch((cause) => {
      throw new Error(`from ${JSON.stringify(base)} to ${JSON.stringify(next)}`, { cause });
    });
  }
  assert.ok(found > 10);
});

test("a save sends another machine what differs", async () => {
  await using relay = await relayTo(hawser.url);
  const client = new Hawser({ url: relay.url });
  assert.ok(!client.sendsDeltas); // deltas are off by default for a local node
  client.sendsDeltas = true;
  const log = [random.hex(50_000)];
  await client.agent("far").save({ log });
  const agent = client.agent("far");
  await agent.load();
  const before = relay.requests.length;
  relay.faults = ["lose"];
  for (let step = 1; step <= 3; step++) {
    log.push(`step ${step}`);
    await agent.save({ log });
  }
  const sent = relay.requests.slice(before);
  assert.deepEqual(new Set(sent.map((headers) => headers["content-type"])), new Set([deltaType]));
  assert.ok(sent.every((headers) => Number(headers["content-length"]) < 100));
  assert.deepEqual(await hawser.agent("far").load(), { log });
  assert.equal((await agent.show()).version?.content_type, "application/json");

  // A caller may modify the bytes that `load` returned without corrupting the next delta.
  await agent.save(new Uint8Array(100_000));
  const data = await agent.load<Uint8Array>();
  data.fill(1, 5, 9);
  await agent.save(data);
  assert.deepEqual(await hawser.agent("far").load(), data);
});

test("a node that cannot use a delta gets the whole", async () => {
  await using relay = await relayTo(hawser.url);
  const client = new Hawser({ url: relay.url });
  client.sendsDeltas = true;
  const agent = client.agent("whole");
  await agent.save("a".repeat(100_000));
  relay.faults = [{ code: "keyframe_needed", retry: "never" }];
  assert.equal((await agent.save(`${"a".repeat(100_000)}b`)).version, aged.version(2));
  const [, delta, whole] = relay.requests;
  assert.deepEqual([delta?.["content-type"], whole?.["content-type"]], [deltaType, "application/json"]);
  assert.equal(delta?.["idempotency-key"], whole?.["idempotency-key"]);
});
