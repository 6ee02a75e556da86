// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { normalize } from "../src/base/spelling.js";
import { queueLabel, wakeLabels } from "../src/base/wake.js";

test("names are normalized as with the tables of Unicode 15", () => {
  const digest = createHash("sha256");
  for (let point = 0; point < 0x30000; point++) {
    if (point < 0xd800 || point >= 0xe000) digest.update(normalize(`a\u0301${String.fromCodePoint(point)}\u0323\n`));
  }
  assert.equal(digest.digest("hex"), "b01f2598101ddfcaf73d6dda7c8642e01a3c4d286438d06cb357b7683a9ae521");
});

test("a queue keeps characters that a later version of Unicode composes", () => {
  for (const queue of ["\u{16d63}\u{16d67}", "\u{16d69}"]) {
    assert.equal(wakeLabels(`${queue}/a`, { queue, at: 0 })[queueLabel], queue);
  }
});
