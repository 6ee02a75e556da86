// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Generated chats give the same pages, messages, prompts and payments on Hawser, with faults, as in the plain AI SDK.
//
//   TEST_SEED          the first seed; default 1
//   TEST_PLANS         the number of seeds to play; default 1
//   TEST_MINUTES       plays seeds for this long instead
//   TEST_CHAT_SECONDS  the time after which a chat counts as hanging; default 240

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { startServer } from "hawserdb/testing";
import type { Event } from "./generated/application.js";
import { cases } from "./generated/cases.js";
import { assertCalls, comparable, comparablePrompt } from "./generated/compare.js";
import { generate, testSeed } from "./generated/plan.js";
import { play } from "./generated/play.js";

const hawser = await startServer();
after(() => hawser.stop());
const minutes = Number(process.env.TEST_MINUTES || 0);
const plans = Number(process.env.TEST_PLANS || 1);

test("the comparison rejects the smallest differences beyond those that it allows", () => {
  const answer = (...parts: object[]) => comparable([{ id: "", role: "assistant", parts } as never]);
  const [start, text] = [{ type: "step-start" }, { type: "text", text: "a" }];
  assert.deepEqual(answer(start, text, start), answer(start, text));
  assert.notDeepEqual(answer(start, start, text), answer(start, text));
  assert.notDeepEqual(answer({ approval: { approved: true } }), answer({ approval: { approved: false } }));
  const result = (output: object) => comparablePrompt([{ role: "tool", content: [{ toolCallId: "a", output }] }]);
  assert.notDeepEqual(result({ type: "execution-denied" }), result({ type: "error-text", value: "declined" }));

  const plan = { turns: [], onUnknown: "ask" as const };
  const outputs = (count: number): Event[] => Array(count).fill({ type: "output", at: "0.0" });
  assertCalls(plan, outputs(3), outputs(1), 1);
  assert.throws(() => assertCalls(plan, outputs(4), outputs(1), 1), /4 model calls/);
  const payment: Event = { type: "payment", at: "0.0.0", key: "a" };
  assert.throws(() => assertCalls(plan, [payment, payment], [payment], 1), /repeated/);
});

for (const [name, plan] of Object.entries(cases)) {
  test(`saved case: ${name}`, async () => assert.equal(await play(hawser.url, plan), plan.faults.length));
}

test("generated plans", async (t) => {
  const end = performance.now() + minutes * 60_000;
  for (let seed = testSeed; minutes ? performance.now() < end : seed < testSeed + plans; seed++) {
    await t.test(`TEST_SEED=${seed}`, async () => void (await play(hawser.url, generate(seed))));
  }
});
