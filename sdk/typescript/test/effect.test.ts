// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// No kind of result and no outage causes an effect to be called twice.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { Hawser, type HawserError, NotDone } from "../src/index.js";
import { startServer } from "../src/testing.js";
import { relayTo, until } from "./relay.js";

const hawser = await startServer();
after(() => hawser.stop());
/** A second client, which the cluster sees as another process. */
const other = new Hawser(hawser.url);
const never = (): never => assert.fail("a second call");
const retry = { onUnknown: "retry" } as const;

// Wait until the node accepts large results. That needs a higher feature level, which the node
// reaches shortly after its start.
await until(() =>
  hawser
    .call("PUT", "effects/nobody", { query: { id: "none" }, body: "x".repeat(70_000) })
    .catch((error: HawserError) => error.code !== "too_large"),
);

async function show(agent: string, id: string): Promise<{ state: string; result: string }> {
  const { effects } = (await hawser.call("GET", `effects/${agent}`, { query: { id } })).json() as { effects: never[] };
  return effects[0] ?? assert.fail();
}

test("results come back in other processes", async () => {
  await hawser.agent("kept").save(0);
  const results = {
    long: "words ".repeat(150_000),
    set: { tags: new Set(["a", new Map([[1, Number.NaN]])]) },
    bytes: new Uint8Array([0x89, 0x50]),
    half: ["cut \ud83d", 2n ** 70n, Number.NEGATIVE_INFINITY],
    packed: { hawser_result: [1], hawser_result_types: [[[], "set"]] },
  };
  for (const [id, result] of Object.entries(results)) {
    assert.deepEqual(await hawser.agent("kept").effect(id, () => result), result);
    assert.deepEqual(await other.agent("kept").effect(id, never, retry), result);
    JSON.parse((await show("kept", id)).result); // the stored result must be valid JSON, because released clients parse it
  }
});

test("a result that cannot be kept is returned and never paid again", async () => {
  await hawser.agent("odd").save(0);
  const cycle: unknown[] = [];
  cycle.push(cycle);
  for (const [id, result] of Object.entries({ cycle, function: { pay: never } })) {
    assert.equal(await hawser.agent("odd").effect(id, () => result), result);
    assert.equal(await hawser.agent("odd").effect(id, never, retry), result);
    await assert.rejects(other.agent("odd").effect(id, never, retry), { code: "effect_result_gone" });
  }
});

test("a result of 16 MiB is kept, and a larger one fails at once", async () => {
  await hawser.agent("large").save(0);
  const result = "é".repeat((8 << 20) - 1); // two quotes complete 16 MiB
  assert.ok((await hawser.agent("large").effect("fits", () => result)) === result);
  assert.ok((await other.agent("large").effect("fits", never, retry)) === result);
  const tooLarge = hawser.agent("large").effect("exceeds", () => `${result}.`, retry);
  await assert.rejects(tooLarge, { code: "effect_result_gone", message: /has 16777217 bytes/ });
  for (const client of [hawser, other]) {
    await assert.rejects(client.agent("large").effect("exceeds", never, retry), { code: "effect_result_gone" });
  }
});

test("a stream is returned once", async () => {
  const agent = hawser.agent("streams");
  await agent.save(0);
  async function* words() {
    yield "rope";
  }
  for (const [id, stream] of Object.entries({ async: words(), sync: ["rope"].values(), web: new Blob(["rope"]).stream() })) {
    assert.equal(await agent.effect(id, () => stream), stream);
    await assert.rejects(agent.effect(id, never, retry), { code: "effect_result_gone" });
  }
});

test("any reason of a call that did not happen is recorded", async () => {
  await hawser.agent("poor").save(0);
  const refuse = () => Promise.reject(new NotDone(`no\nmoney \ud83d${"é".repeat(500)}`));
  await assert.rejects(hawser.agent("poor").effect("pay", refuse), { name: "NotDone" });
  await assert.rejects(other.agent("poor").effect("pay", never, retry), { code: "effect_failed", message: /no money/ });
});

test("a receipt outlasts an outage", async () => {
  await hawser.agent("patient").save(0);
  await using relay = await relayTo(hawser.url);
  const agent = new Hawser({ url: relay.url, timeout: 2000 }).agent("patient");
  const paying = agent.effect("pay", () => {
    relay.faults = Array(10).fill("page"); // more faults than one call can retry before its timeout
    return "receipt";
  });
  assert.equal(await paying, "receipt");
  assert.equal(await other.agent("patient").effect("pay", never), "receipt");
});

test("a receipt that comes after its claim is recorded, at the latest under the next claim", async () => {
  /**
   * Begins a payment under a claim, ends the claim, and returns a way for the test to complete the
   * payment later.
   */
  const begin = (id: string) =>
    hawser.agent("late").claim(async (own) => {
      let answer: ((receipt: string) => void) | undefined;
      const pay = () =>
        new Promise<string>((resolve) => {
          answer = resolve;
        });
      const paying = own.effect(id, pay);
      await until(() => answer);
      return () => {
        answer?.("receipt");
        return paying;
      };
    });
  assert.equal(await (await begin("first"))(), "receipt");
  assert.equal((await show("late", "first")).state, "done");
  const complete = await begin("second");
  await other.agent("late").claim(async () => {});
  await assert.rejects(complete(), { code: "fenced" });
  assert.equal(await hawser.agent("late").claim((own) => own.effect("second", never, retry)), "receipt");
});

test("a beginning whose answer was lost asks nobody", async () => {
  await hawser.agent("unanswered").save(0);
  await using relay = await relayTo(hawser.url);
  const agent = new Hawser(relay.url).agent("unanswered");
  relay.faults = ["lose", { code: "deadline", retry: "never" }];
  await assert.rejects(agent.effect("pay", never), { code: "deadline" });
  assert.equal(await agent.effect("pay", () => "receipt"), "receipt");
});

test("calls of one client wait for each other", async () => {
  await hawser.agent("eager").save(0);
  let calls = 0;
  const pay = () => hawser.agent("eager").effect("pay", () => ++calls, retry);
  assert.deepEqual(await Promise.all([pay(), pay(), pay()]), [1, 1, 1]);
});

test("a result that is not JSON, or is nothing, can be read", async () => {
  const agent = hawser.agent("foreign");
  await agent.save(0);
  for (const [id, result] of Object.entries({ text: "receipt 1\n", bytes: new Uint8Array([0xff, 0]), none: undefined })) {
    const request = { query: { id }, headers: { "Idempotency-Key": "1".repeat(32) } };
    await hawser.call("POST", "effects/foreign", request);
    await hawser.call("PUT", "effects/foreign", { ...request, body: result ?? "" });
    assert.deepEqual(await agent.effect(id, never), result);
  }
  assert.equal(await agent.effect("toJSON", () => ({ toJSON() {} })), undefined);
  assert.equal(await other.agent("foreign").effect("toJSON", never), undefined);
});
