// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The limits on the lookups of takeovers, with a simulated cluster and a stopped clock.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Hold, type LeaseConnection } from "../src/leases/lease.js";
import { logTakeover } from "../src/leases/takeover.js";
import type { Call } from "../src/transport/call.js";

/** The result of an agent's lookup, which is also the agent's name. */
type Outcome = "released" | "lost" | "failed";

const times = (count: number, outcome: Outcome): Outcome[] => Array(count).fill(outcome);

function simulate(t: TestContext) {
  const seen = { now: 0, lookups: 0, maxRunning: 0 };
  t.mock.method(performance, "now", () => seen.now);
  let running = 0;
  const call = async (_method: string, path: string, { query }: Call) => {
    seen.maxRunning = Math.max(seen.maxRunning, ++running);
    await setImmediate();
    running--;
    if (path.startsWith("claims/")) seen.lookups++;
    if (path === "claims/failed") throw new Error("the cluster is unavailable");
    const moments = query?.agent === "lost" ? [{ kind: "CLAIM_LOST", text: "the lease expired" }] : [];
    return { json: () => ({ holders: [{ since: "2026-01-01T00:00:00Z" }], moments }) };
  };
  const db = { call } as unknown as LeaseConnection;
  /** Claims agents at once, and returns the causes that are logged. */
  const claim = async (...names: Outcome[]) => {
    const causes: string[] = [];
    const log = (line: string) => causes.push(/Cause: ([^,]*)/.exec(line)?.[1] ?? line);
    const claims = names.map((name) => {
      const hold = Object.assign(new Hold(name, 3000), { lease: "a lease", fence: "2" });
      return logTakeover({ db, name, hold, signal: hold.signal, stop: hold.signal }, log);
    });
    await Promise.all(claims);
    return causes;
  };
  return { seen, claim };
}

test("one loss does not turn the releases of a deploy into takeovers", async (t) => {
  const { seen, claim } = simulate(t);
  assert.deepEqual(await claim("lost", ...times(300, "released")), ["the lease expired"]);
  assert.equal(seen.maxRunning, 64);
});

test("one failed lookup does not turn the releases of a deploy into takeovers", async (t) => {
  const { claim } = simulate(t);
  assert.deepEqual(await claim("failed", ...times(300, "released")), []);
});

test("after 64 losses, claims are logged without a lookup until the period ends", async (t) => {
  const { seen, claim } = simulate(t);
  await claim(...times(63, "lost"), ...times(63, "failed"));
  assert.deepEqual(await claim("lost"), ["the lease expired"]);
  assert.deepEqual(await claim("released"), ["not looked up"]);
  assert.equal(seen.lookups, 127);
  seen.now += 10_000;
  assert.deepEqual(await claim("lost"), ["the lease expired"]);
});

test("after 64 failures, lookups are skipped silently until the period ends", async (t) => {
  const { seen, claim } = simulate(t);
  await claim(...times(64, "failed"));
  assert.deepEqual(await claim("lost"), []);
  assert.equal(seen.lookups, 64);
  seen.now += 10_000;
  assert.deepEqual(await claim("lost"), ["the lease expired"]);
});
