// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { startServer } from "../src/testing.js";

test("startServer fails if the program exits after it has listed its nodes", async (t) => {
  const folder = mkdtempSync(`${tmpdir()}/hawser-`);
  t.after(() => rmSync(folder, { recursive: true }));
  const program = `${folder}/hawser`;
  writeFileSync(program, "#!/bin/sh\necho n1 127.0.0.1:1 http://127.0.0.1:61 $$ n1.log\n", { mode: 0o700 });
  process.env.HAWSER_BINARY = program;
  await assert.rejects(startServer(), { code: "unavailable", message: /exited before it was ready/ });
});
