// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";
import { startServer } from "../src/testing.js";
import { useLongLeases } from "./leases.js";
import { until } from "./relay.js";

// Adding a listener takes time in proportion to the listeners that a signal has.
test("calls of run add no listeners to the signal that they share", async (t) => {
  useLongLeases();
  const hawser = await startServer();
  t.after(() => hawser.stop());
  const stop = new AbortController();
  const options = { start: {}, signal: stop.signal, log: () => {} };
  let waiting = 0;
  let maxListeners = 0;
  const calls: Promise<unknown>[] = [];
  for (let i = 0; i < 100; i++) {
    calls.push(hawser.run(`run/${i}`, (turn) => Promise.all([turn.receive(), waiting++]).then(() => {}), options));
  }
  await until(() => {
    maxListeners = Math.max(maxListeners, getEventListeners(stop.signal, "abort").length);
    return waiting === 100;
  });
  stop.abort();
  await Promise.allSettled(calls);
  assert.equal(maxListeners, 0);
});
