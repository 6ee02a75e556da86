// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests long waits in `Hawser.run`, and the types of effect results.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { IfChanged } from "../src/codec/recorded.js";
import { done, hasCode, type Recorded, type Turn } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { until } from "./relay.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

const busy = (seconds: number) =>
  Object.assign(new Error("429 Too Many Requests"), { status: 429, headers: new Headers({ "Retry-After": `${seconds}` }) });

async function waitsFor(prefix: string): Promise<string> {
  const answer = await hawser.call("GET", "health", { query: { prefix } });
  const { instances } = answer.json() as { instances: { role: string; waits_for?: string }[] };
  return instances.find(({ role }) => role === "owner")?.waits_for ?? "";
}

test("owner and standby wait for a resolution, which needs no force", async () => {
  let [steps, calls] = [0, 0];
  const step = async (turn: Turn<string>) => {
    steps++;
    const pay = (): string => {
      calls++;
      throw busy(0);
    };
    turn.state = await Promise.any([turn.effect("pay", pay)]).catch((error) => {
      throw steps === 1 ? error.errors[0] : new Error("the tool failed", { cause: error });
    });
    return done;
  };
  const options = { start: "", once: true, ttl: 10_000, waitForResolution: true, log: () => {} };
  const runs = [hawser.run("buyer", step, options), hawser.run("buyer", step, options)];
  await until(async () => steps === 3 && (await waitsFor("buyer")) === 'the resolution of effect "pay"');
  await hawser.agent("buyer").resolveEffect("pay", "done", { result: "receipt", reason: "found at the bank" });
  assert.deepEqual(await Promise.all(runs), ["receipt", "receipt"]);
  assert.deepEqual([steps, calls], [4, 1]);
});

test("by default an unknown effect ends run", async () => {
  const step = (turn: Turn<string>) => turn.effect("pay", () => Promise.reject(busy(0)));
  await assert.rejects(hawser.run("default", step, { start: "" }), (error) => hasCode(error, "effect_unknown"));
});

test("Retry-After is honoured, and outlasts the step limit", async () => {
  const attempts: [at: number, fence: string][] = [];
  const step = (turn: Turn<string>) => {
    if (attempts.push([performance.now(), turn.agent.hold.fence]) === 1) throw busy(4);
    return done;
  };
  await hawser.run("throttled", step, { start: "", stepLimit: 3000, ttl: 10_000 });
  const [first, second] = attempts;
  assert.ok(first && second && second[0] - first[0] >= 3900);
  assert.equal(first[1], second[1]);
});

test("a long pause is reported, and ends with the claim or with a stop", async () => {
  const stop = new AbortController();
  let attempts = 0;
  const step = () => {
    attempts++;
    throw busy(3000);
  };
  const run = hawser.run("paused", step, { start: "", signal: stop.signal, log: () => {} });
  await until(async () => (await waitsFor("paused")).includes("429"));
  await hawser.agent("paused").unclaim("a test");
  await until(async () => attempts === 2);
  stop.abort(new Error("stopped"));
  await assert.rejects(run, /stopped/);
});

test("the report of a long error has a mark", async () => {
  const stop = new AbortController();
  const step = () => {
    throw new Error("x".repeat(200));
  };
  const run = hawser.run("wordy", step, { start: "", signal: stop.signal, isTransient: () => true, log: () => {} });
  await until(async () => (await waitsFor("wordy")).endsWith("x…"));
  stop.abort(new Error("stopped"));
  await assert.rejects(run, /stopped/);
});

class Receipt {
  constructor(readonly at: Date) {}
  year(): number {
    return this.at.getUTCFullYear();
  }
}
type Equal<A, B> = [A, B] extends [B, A] ? true : false;
type Tree = { name: string; children: Tree[]; extra?: unknown };

test("parse gets the recorded form of a result, in the first call and in a replay", async () => {
  const agent = hawser.agent("typed");
  await agent.save(0);
  for (const call of [() => new Receipt(new Date(0)), (): Receipt => assert.fail()]) {
    const receipt = await agent.effect("pay", call, { parse: ({ at }) => new Receipt(new Date(at satisfies string)) });
    assert.equal(receipt.year(), 1970);
  }
  await assert.rejects(
    agent.effect("pay", () => 0, { parse: () => assert.fail("no receipt") }),
    /was executed.*no receipt/,
  );

  // The compiler checks the following type assertions.
  true satisfies Equal<Recorded<{ receipts: Receipt[]; tags: Set<Date> }>, { receipts: { at: string }[]; tags: Set<string> }>;
  true satisfies Equal<IfChanged<{ list: Receipt[] }> | IfChanged<Date | undefined>, []>;
  true satisfies Equal<IfChanged<Tree> | IfChanged<Map<string, Uint8Array>> | IfChanged<void>, [never]>;
  const replayed = await agent.effect("pay", (): Receipt => assert.fail());
  true satisfies Equal<typeof replayed, { at: string }>;
  assert.deepEqual(replayed, { at: "1970-01-01T00:00:00.000Z" });
  const generic = <T>(value: T): Promise<T> => agent.effect("generic", () => value);
  assert.equal(await generic(7), 7);
});
