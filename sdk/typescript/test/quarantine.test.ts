// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { done, Hawser } from "../src/index.js";
import { Hold } from "../src/leases/lease.js";
import { type Server, startServer } from "../src/testing.js";
import { type Grant, quarantineDelay } from "../src/workers/due.js";
import { checkQuarantine } from "../src/workers/quarantine.js";
import { useLongLeases } from "./leases.js";
import { relayTo, until } from "./relay.js";

let hawser: Server;
before(async () => {
  useLongLeases();
  hawser = await startServer();
});
after(() => hawser.stop());

const ttl = 120_000; // long enough that no claim expires on a busy machine
const refusal = { code: "quarantined", message: /spends too much.*hawser agent unquarantine/ };

function setQuarantine(method: "PUT" | "DELETE", name: string): Promise<unknown> {
  return hawser.call(method, `quarantine/${name}`, { body: JSON.stringify({ reason: "spends too much" }) });
}

test("run ends with the command that lifts a quarantine", async () => {
  for (const name of ["short", "x".repeat(512)]) {
    const run = () => hawser.run(name, () => done, { start: 0, ttl });
    await setQuarantine("PUT", name);
    await assert.rejects(run(), refusal);
    await hawser.agent(name).claim((own) => own.save(7), { ttl }); // a person repairs the agent
    await setQuarantine("DELETE", name);
    assert.equal(await run(), 7);
  }
});

test("the record decides about a quarantine if the grant contains no answer", async () => {
  const hold = new Hold("older", ttl);
  await checkQuarantine(hawser, hold);
  await setQuarantine("PUT", "older");
  await assert.rejects(checkQuarantine(hawser, hold), refusal);
});

test("serve postpones only the quarantined agent", async () => {
  await setQuarantine("PUT", "chat/ada");
  for (const name of ["chat/ada", "chat/bob"]) await hawser.agent(name).send("hello", { create: true });
  const stop = new AbortController();
  const handled: string[] = [];
  const logged: string[] = [];
  const served = hawser.serve(
    "chat",
    async (turn) => {
      if (await turn.receive()) handled.push(turn.agent.name);
    },
    { start: {}, ttl, signal: stop.signal, log: (line) => logged.push(line) },
  );
  try {
    await until(() => handled.length === 2 || (handled.length === 1 && logged.some((line) => line.includes("is quarantined"))));
    assert.deepEqual(handled, ["chat/bob"]);
    await setQuarantine("DELETE", "chat/ada");
    await until(() => handled.includes("chat/ada"));
  } finally {
    stop.abort();
    await served;
  }
});

test("a stop interrupts the read of a quarantine record, and leaves the agent due", async () => {
  await using relay = await relayTo(hawser.url);
  relay.faults = Array(100).fill("hang");
  const stop = new AbortController();
  const declined: unknown[] = [];
  const options = { signal: stop.signal, onDeclined: (error: unknown) => declined.push(error) };
  const delay = quarantineDelay(new Hawser(relay.url), options, { hold: new Hold("slow", ttl), failures: 0 } as Grant);
  await until(() => relay.lost > 0);
  stop.abort();
  assert.equal(await delay, 0);
  assert.deepEqual(declined, []);
});
