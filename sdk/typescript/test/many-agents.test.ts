// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { done } from "../src/index.js";
import { Hold, LeaseKeeper, timing } from "../src/leases/lease.js";
import { type Server, startServer } from "../src/testing.js";
import type { Transport } from "../src/transport/http.js";
import { useLongLeases } from "./leases.js";
import { until } from "./relay.js";

let hawser: Server;
before(async () => {
  useLongLeases();
  hawser = await startServer();
});
after(() => hawser.stop());

test("many released agents are not logged as takeovers, and do not hide one", async () => {
  const lines: string[] = [];
  const run = (name: string) => hawser.run(name, () => done, { start: {}, log: (line: string) => lines.push(line) });
  const released = Array.from({ length: 70 }, (_, i) => `released/${i}`);
  await Promise.all(released.map(run));
  await hawser.agent("lost").claim(async (own) => {
    await own.save({});
    await hawser.agent("lost").unclaim("a test says so");
  });
  await Promise.all(released.map(run));
  await run("lost");
  const takeovers = lines.filter((line) => line.includes("is taking over"));
  assert.equal(takeovers.length, 1);
  assert.match(takeovers.join(), /a test says so/);
});

test("agents take turns if their health reports do not fit into one renewal", async (t) => {
  const renewals: { lease: string }[][] = [];
  const call = async (_method: string, _path: string, { body }: { body: string }) => {
    renewals.push(JSON.parse(body).reports);
    return { json: () => ({ lost: [] }) };
  };
  // A keeper with a delay does not notify the renewer thread.
  const keeper = new LeaseKeeper({ call } as unknown as Transport, Number.MIN_VALUE);
  for (let i = 0; i < 1100; i++) {
    const held = Object.assign(new Hold(`turns/${i}`, timing.ttl), { lease: String(i), report: () => ({ steps: 1 }) });
    held.renewed(held.lastSent);
    keeper.add(held);
    t.after(() => keeper.remove(held));
  }
  await until(() => renewals.length >= 3);
  assert.equal(Math.max(...renewals.map((reports) => reports.length)), 1024);
  assert.equal(new Set(renewals.flat().map((report) => report.lease)).size, 1100);
});
