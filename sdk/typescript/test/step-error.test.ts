// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { done } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { useLongLeases } from "./leases.js";
import { until } from "./relay.js";

let hawser: Server;
before(async () => {
  useLongLeases();
  hawser = await startServer();
});
after(() => hawser.stop());

const ttl = 120_000; // long enough that no claim expires on a busy machine
const frozen = new Error("cannot pay", { cause: new Error("the account is frozen\npassword=hunter22") });
const shown = "Error: cannot pay; caused by Error: the account is frozen password=[hidden]";

async function lastError(name: string): Promise<string | undefined> {
  const answer = await hawser.call("GET", `agents/${name}`);
  return (answer.json() as { last_error?: { text: string } }).last_error?.text;
}

test("the error that ends run stays until a step succeeds", async () => {
  await hawser.agent("payer").save(0);
  await assert.rejects(
    hawser.run("payer", () => Promise.reject(frozen), { start: 0, ttl }),
    frozen,
  );
  assert.equal(await lastError("payer"), shown);
  await hawser.run("payer", () => done, { start: 0, ttl });
  assert.equal(await lastError("payer"), undefined);
});

test("a client skips retried errors while its reports are slow", async (t) => {
  const reported: string[] = [];
  const answered = Promise.withResolvers<void>();
  const call = hawser.call.bind(hawser);
  t.mock.method(hawser, "call", async (...args: Parameters<typeof call>) => {
    const [, path, options] = args;
    if (path === "step-errors") {
      const { agent } = JSON.parse(String(options?.body));
      reported.push(agent);
      if (agent.startsWith("slow")) await answered.promise;
    }
    return call(...args);
  });
  const failOnce = (name: string, error: Error) => {
    const errors = [error];
    return hawser.run(name, () => (errors.pop() ? Promise.reject(error) : done), { start: 0, ttl });
  };
  const outage = Object.assign(new Error("too many requests"), { status: 429 });
  const names = ["slow-1", "slow-2", "slow-3", "slow-4"];
  const slow = Promise.all(names.map((name) => failOnce(name, outage)));
  try {
    await until(() => reported.length === names.length);
    await failOnce("skipped", outage);
    await assert.rejects(failOnce("final", frozen), frozen);
  } finally {
    answered.resolve();
    await slow;
  }
  await failOnce("later", outage);
  assert.deepEqual(reported.toSorted(), ["final", "later", ...names]);
});

test("serve reports an error until a step succeeds", async () => {
  await hawser.agent("claim/1").send("pay", { create: true });
  const stop = new AbortController();
  let isThawed = false;
  const served = hawser.serve(
    "claim",
    async (turn) => {
      await turn.receive();
      if (!isThawed) throw frozen;
    },
    { start: {}, ttl, signal: stop.signal, log: () => {} },
  );
  try {
    await until(async () => (await lastError("claim/1")) === shown);
    isThawed = true;
    await until(async () => (await lastError("claim/1")) === undefined);
  } finally {
    stop.abort();
    await served;
  }
});
