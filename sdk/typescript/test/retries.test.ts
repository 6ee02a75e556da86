// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Many agents of one client that retry their steps. The tests stop the timers, so no timeout frees a place.

import assert from "node:assert/strict";
import { after, before, type TestContext, test } from "node:test";
import { done, Hawser, type Turn } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { useLongLeases } from "./leases.js";
import { relayTo, until } from "./relay.js";

let hawser: Server;
before(async () => {
  useLongLeases();
  hawser = await startServer();
});
after(() => hawser.stop());

const places = 64;
const crowd = places + 6;
const firstBackoff = 50;

type Work = (turn: Turn<object>) => unknown;

/** Runs agents whose first step fails, and ends their backoff. `finished` resolves when all have finished `retry`. */
async function failOnce(t: TestContext, db: Hawser, prefix: string, count: number, retry: Work) {
  let failures = 0;
  const runs = Array.from({ length: count }, (_, number) => {
    let hasFailed = false;
    const step = async (turn: Turn<object>) => {
      if (!hasFailed) {
        hasFailed = true;
        throw Object.assign(new Error("busy"), { transient: true });
      }
      await retry(turn);
      return done;
    };
    return db.run(`${prefix}/${number}`, step, { start: {}, log: () => failures++ });
  });
  await until(() => failures === count);
  t.mock.timers.tick(firstBackoff);
  return { finished: Promise.all(runs) };
}

/** Returns a client behind a relay, and stops the timers. */
async function setUp(t: TestContext) {
  const relay = await relayTo(hawser.url);
  t.after(() => relay[Symbol.asyncDispose]());
  t.mock.timers.enable({ apis: ["setTimeout"] });
  let resume = () => {};
  const resumed = new Promise<undefined>((resolve) => {
    resume = () => resolve(undefined);
  });
  return { relay, db: new Hawser({ url: relay.url }), resume, resumed };
}

const callModel: Work = (turn) => turn.effect("model", () => "an answer");

test("slow retries delay neither the start nor the retry of another agent", async (t) => {
  const { db, resume, resumed } = await setUp(t);
  let calls = 0;
  const callSlowModel = () => {
    calls++;
    return resumed;
  };
  const slow = await failOnce(t, db, "slow", crowd, (turn) => turn.effect("model", callSlowModel));
  await until(() => calls === crowd);
  const healthy = await failOnce(t, db, "healthy", 1, callModel);
  await healthy.finished;
  resume();
  await slow.finished;
});

const requests: [route: string, retry: Work][] = [
  ["effects", callModel],
  ["messages", (turn) => turn.receive({ timeout: 1 })],
  ["state", () => {}],
  ["save-all", (turn) => turn.send(turn.agent.name, "a message", { create: true })],
];
for (const [route, retry] of requests) {
  test(`retried steps send at most 64 requests to ${route} at once, and other agents do not wait`, async (t) => {
    const { relay, db, resume, resumed } = await setUp(t);
    let held = 0;
    relay.intercept = (path) => {
      if (!path.startsWith(`/v1/${route}`) || path.includes("bystander")) return undefined;
      held++;
      return resumed;
    };
    const { finished } = await failOnce(t, db, `limited-${route}`, crowd, retry);
    await until(() => held >= places);
    const step = async (turn: Turn<object>) => {
      await callModel(turn);
      return done;
    };
    await db.run(`bystander/${route}`, step, { start: {} });
    const sent = held;
    resume();
    await finished;
    assert.equal(sent, places);
  });
}

test("a retried step's wait for a place ends with the signal of its call", async (t) => {
  const { relay, db, resume, resumed } = await setUp(t);
  let held = 0;
  relay.intercept = (path) => {
    if (!path.startsWith("/v1/state/holding/")) return undefined;
    held++;
    return resumed;
  };
  const holding = await failOnce(t, db, "holding", places, () => {});
  await until(() => held === places);
  let isCancelled = false;
  const cancelled = await failOnce(t, db, "cancelled", 1, async (turn) => {
    await assert.rejects(turn.receive({ signal: AbortSignal.timeout(10) }), { name: "TimeoutError" });
    isCancelled = true;
  });
  await until(() => isCancelled);
  resume();
  await Promise.all([holding.finished, cancelled.finished]);
});

test("a request of a retried step holds no place during its backoff", async (t) => {
  const { relay, db } = await setUp(t);
  let refusals = 0;
  relay.intercept = (path) => {
    if (!path.startsWith("/v1/state/refused/") || refusals === crowd) return undefined;
    refusals++;
    return { code: "overloaded", retry: "backoff", detail: "the test refuses" };
  };
  const { finished } = await failOnce(t, db, "refused", crowd, () => {});
  await until(() => refusals === crowd);
  let hasFinished = false;
  void finished.then(() => {
    hasFinished = true;
  });
  await until(() => {
    t.mock.timers.tick(1);
    return hasFinished;
  });
});
