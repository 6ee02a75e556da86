// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The cache of a handle must never change what is saved, or what a step of a run receives.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { after, before, test } from "node:test";
import { apply, deltaType } from "../src/codec/delta.js";
import { limits } from "../src/codec/layout.js";
import { cacheLimits, SaveCache } from "../src/codec/save-cache.js";
import { decode, encode } from "../src/codec/state.js";
import { done, Hawser } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { Mutator, objectsOf } from "./mutator.js";
import { override } from "./override.js";
import { relayTo } from "./relay.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

function errorOf(call: () => unknown): string {
  try {
    call();
  } catch (error) {
    return String(error);
  }
  assert.fail("the state was not rejected");
}

test("a result of JSON.rawJSON is saved as its text", (t) => {
  override(t, limits, { minSize: 10 });
  const cache = new SaveCache();
  const raw = (JSON as unknown as { rawJSON(text: string): object }).rawJSON("1234567890123");
  const items = Array.from({ length: 1000 }, (_, i) => `item ${i}`);
  for (const total of [raw, { rawJSON: "1234567890123" }, raw]) {
    const encoded = cache.encodeForSave({ items, total });
    assert.deepEqual(encoded, encode({ items, total }));
    cache.keep(encoded.data, false);
  }
});

for (const isRun of [false, true]) {
  test(`random changes give the same results as without a cache, ${isRun ? "in a run" : "in saves"}`, async (t) => {
    override(t, limits, { minSize: 60, blockSize: 250, minBlockSize: 30, firstItems: 2, maxFields: 8 });
    override(t, cacheLimits, { hashChunk: 16 });
    const random = new Mutator();
    let deltas = 0;
    for (let history = 0; history < 25; history++) {
      const cache = new SaveCache();
      let state = random.state();
      let saved = new Uint8Array(0);
      for (let step = 0; step < 60; step++) {
        for (let changes = random.below(3); changes > 0; changes--) random.change(state);
        const list = random.below(10) === 0 && random.choose(objectsOf(state).filter(Array.isArray));
        if (list) {
          list.push(random.choose([Number.NaN, "\ud800", undefined, new Map(), new Date(Number.NaN), list]));
          assert.equal(
            errorOf(() => cache.encodeForSave(state)),
            errorOf(() => encode(state)),
          );
          list.pop();
        }
        const encoded = cache.encodeForSave(state);
        const { data } = encoded;
        assert.deepEqual(encoded, encode(state));
        assert.deepEqual(Buffer.from(await cache.sha256(data)), createHash("sha256").update(data).digest());
        const delta = cache.delta(data, false);
        if (delta) {
          assert.deepEqual(apply(saved, delta), data);
          deltas++;
        }
        if (random.below(10) === 0) continue; // simulate a failed save
        saved = data;
        cache.keep(data, false);
        if (!isRun) continue;
        if (random.below(10) === 0) random.change(state); // a change after the save must not reach the next step
        if (random.below(10) === 0) Object.freeze(random.choose(objectsOf(state)));
        const earlier = new Set(objectsOf(state));
        state = cache.decode(data, encoded.type);
        assert.ok(!objectsOf(state).some((object) => earlier.has(object)));
        assert.deepEqual(state, decode(data, encoded.type));
        assert.deepEqual(encode(state), encoded);
        assert.equal(new Set(objectsOf(state).filter(Object.isExtensible)).size, objectsOf(state).length);
      }
    }
    assert.ok(deltas > 300, `${deltas} deltas`);
  });
}

const messages = (count: number) => Array.from({ length: count }, (_, n) => ({ n, text: `${n} `.repeat(250), tags: [1] }));

test("a save encodes and sends only the changes", async (t) => {
  await using relay = await relayTo(hawser.url);
  const client = new Hawser({ url: relay.url });
  const state = { step: 0, agent: { messages: messages(1000) } };
  const history = state.agent.messages;
  const agent = client.agent("changes");
  await agent.save(state);
  const stringify = t.mock.method(JSON, "stringify");
  const edits: [() => unknown, number][] = [
    [() => history.push({ n: 0, text: "new", tags: [] }), 200],
    [() => history[500]?.tags.fill(2), 2 * limits.blockSize],
    [() => history.splice(100, 300), 3 * limits.blockSize],
    [() => history.splice(0, history.length, ...structuredClone(history).slice(1)), 2 * limits.blockSize],
  ];
  for (const [edit, maxBytes] of edits) {
    edit();
    state.step++;
    stringify.mock.resetCalls();
    await agent.save(state);
    assert.ok(stringify.mock.calls.reduce((bytes, call) => bytes + String(call.result).length, 0) < maxBytes);
    assert.equal(relay.requests.at(-1)?.["content-type"], deltaType);
    assert.ok(Number(relay.requests.at(-1)?.["content-length"]) < maxBytes);
    assert.deepEqual(await hawser.agent("changes").load(), state);
  }
});

test("scattered changes encode a small part of the state, and the blocks grow again afterwards", (t) => {
  const stringify = t.mock.method(JSON, "stringify");
  const cache = new SaveCache();
  const records = Array.from({ length: 4000 }, (_, n) => ({ n, seen: 0, note: "x".repeat(80) }));
  /** Changes some records, and returns the share of the state that its save encodes. */
  const save = (indexes: number[]) => {
    for (const index of indexes) (records[index] as { seen: number }).seen++;
    stringify.mock.resetCalls();
    const { data } = cache.encodeForSave(records);
    const encoded = stringify.mock.calls.reduce((sum, call) => sum + (call.result?.length ?? 0), 0);
    assert.deepEqual(data, encode(records).data);
    return encoded / data.length;
  };
  const drawn = (step: number, n: number) => createHash("sha256").update(`${step} ${n}`).digest().readUInt32BE() % records.length;
  const shares = Array.from({ length: 20 }, (_, step) => save(Array.from({ length: 20 }, (_, n) => drawn(step, n))));
  assert.ok(Math.max(...shares.slice(-5)) < 0.25, `the saves encode these shares: ${shares}`);

  const scatteredBytes = cache.ownBytes;
  for (let step = 0; step < 10; step++) save([]);
  assert.ok(cache.ownBytes < scatteredBytes - 50_000, `the cache has gone from ${scatteredBytes} to ${cache.ownBytes} bytes`);
});

test("a run parses only the changes", async (t) => {
  const parse = t.mock.method(JSON, "parse");
  const start = { step: 0, messages: messages(100) as unknown[] };
  const step = ({ state }: { state: typeof start }) => {
    if (state.step === 2) parse.mock.resetCalls();
    if (state.step === 6) {
      assert.ok(parse.mock.calls.every((call) => call.arguments[0].length < 5000));
      assert.equal(state.messages.at(-1), new Date(5).toJSON());
      return done;
    }
    state.messages.push(new Date(state.step++));
    return undefined;
  };
  assert.equal((await hawser.run("parses", step, { start })).messages.length, 106);
});

test("a save notices a value that has the members of the old one, and another JSON", (t) => {
  override(t, limits, { minSize: 1 });
  const { rawJSON } = JSON as { rawJSON?: (text: string) => object };
  const outcome = (call: () => unknown) => Promise.try(call).catch(String);
  const pairs = [
    [{}, []],
    [{}, new Map()],
    [{}, Object("")],
    [{}, new Date(0)],
    [{ 0: 1 }, [1]],
    [{ rawJSON: "1" }, rawJSON?.("1")],
  ];
  const checks = pairs.map(async ([before, after]) => {
    const cache = new SaveCache();
    cache.encodeForSave([before]);
    assert.deepEqual(await outcome(() => cache.encodeForSave([after])), await outcome(() => encode([after])));
  });
  return Promise.all(checks).then(() => {});
});

test("all caches together stay within their limit", (t) => {
  override(t, cacheLimits, { maxBytes: 300_000 });
  const caches = Array.from({ length: 10 }, () => new SaveCache());
  for (const cache of caches) cache.keep(cache.encodeForSave(messages(100)).data, false);
  assert.deepEqual(
    caches.map((cache) => cache.base !== undefined),
    [...Array(7).fill(false), ...Array(3).fill(true)],
  );
});
