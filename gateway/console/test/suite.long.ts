// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Checks how the other test files behave on a machine without a working Chromium.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

// Claim: without a working Chromium, each test file fails and exits. A node that was left running
// would prevent the exit.
test("tests end if Chromium does not start", () => {
  for (const name of ["events", "graphs", "hostile", "now", "screens", "transactions"]) {
    const file = fileURLToPath(new URL(`${name}.test.js`, import.meta.url));
    const env = { ...process.env, CHROMIUM: "/bin/false", NODE_TEST_CONTEXT: undefined };
    const { status, stdout } = spawnSync(process.execPath, [file], { env, encoding: "utf8", timeout: 120_000 });
    assert.equal(status, 1, `${name}: ${stdout}`);
    assert.match(stdout, /browserType\.launch/, name);
  }
});
