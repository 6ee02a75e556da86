// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs TypeScript together with the short Python programs, which examples/short tests against the
// Go programs.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { type TestContext, test } from "node:test";
import { fileURLToPath } from "node:url";
import { done, type Turn } from "../src/index.js";
import { startServer } from "../src/testing.js";
import { until } from "./relay.js";

const root = fileURLToPath(new URL("../../../..", import.meta.url));

test("one registry and one transaction with Python", async (t: TestContext) => {
  const hawser = await startServer();
  const env = { ...process.env, HAWSER_URL: hawser.url, PYTHONPATH: `${root}/sdk/python/src` };
  const [server, bob] = Object.entries({ registry: "serve", transactions: "bob" }).map(([system, role]) =>
    spawn("python3", ["-B", `${root}/examples/short/${system}/main.py`, role], { env, stdio: "inherit" }),
  );
  t.after(async () => {
    for (const program of [server, bob]) program?.kill();
    await hawser.stop();
  });

  const search = hawser.service("search", { idempotent: true });
  await until(async () => (await search.instances()).length > 0);
  assert.equal(await search.call(async ({ address }) => (await fetch(`http://${address}`)).json()), server?.pid);

  const step = async (turn: Turn<number>) => {
    if (turn.state === 100) await turn.transact({ "short/alice": -30, "short/bob": 30 }); // the step is retried until bob has started
    return done;
  };
  const options = { start: 100, prepare: (n: number, request: { json(): unknown }) => n + Number(request.json()) };
  assert.deepEqual([await hawser.run("short/alice", step, options), await hawser.agent("short/bob").load()], [70, 130]);
});
