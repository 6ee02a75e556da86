// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The other tests, on a machine that lacks what they need.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

// Claim: without a working Chromium a test file fails and ends. Nodes that it left running would keep it alive.
test("tests end if Chromium does not start", () => {
  for (const name of ["busy", "events", "hostile", "now", "screens"]) {
    const file = fileURLToPath(new URL(`${name}.test.js`, import.meta.url));
    const env = { ...process.env, CHROMIUM: "/bin/false", NODE_TEST_CONTEXT: undefined };
    const { status, stdout } = spawnSync(process.execPath, [file], { env, encoding: "utf8", timeout: 120_000 });
    assert.equal(status, 1, `${name}: ${stdout}`);
    assert.match(stdout, /browserType\.launch/, name);
  }
});
