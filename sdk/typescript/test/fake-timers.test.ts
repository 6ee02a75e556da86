// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A test suite may install fake timers before it imports the package. So this file has no static import of it.

import assert from "node:assert/strict";
import { test } from "node:test";

test("a task that waits at a gate enters, although the timers were fake at the import", async (t) => {
  t.mock.timers.enable();
  const { Gate } = await import("../src/tasks/gate.js");
  const gate = new Gate(1);
  const leave = await gate.enter();
  const waiting = gate.enter();
  leave();
  assert.equal(typeof (await waiting), "function");
});
