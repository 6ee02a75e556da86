// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A copied run has its own identity, and using it never changes the original.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type Server, startServer } from "hawserdb/testing";
import { createWorld } from "../src/index.js";

// The types are resolved from this source file, but the import runs in the compiled test, which is
// one directory deeper. The two paths therefore differ.
const { copies, unchanged }: typeof import("../../typescript/dist/test/copies.js") = await import(
  new URL("../../../typescript/dist/test/copies.js", import.meta.url).href
);

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

for (const [prefix, copy] of Object.entries(copies)) {
  test(`a copied run: ${prefix}`, async () => {
    const { runs, steps, events, hooks } = createWorld({ hawser, prefix });
    const input = new Uint8Array([1]);
    await events.create("real", { eventType: "run_created", eventData: { deploymentId: "d", workflowName: "order", input } });
    await events.create("real", { eventType: "step_created", correlationId: "s", eventData: { stepName: "pay", input } });
    await events.create("real", { eventType: "hook_created", correlationId: "h", eventData: { token: "token" } });
    await copy(hawser, `${prefix}/runs/real`, `${prefix}/runs/trial`);
    await copy(hawser, `${prefix}/hooks/token`, `${prefix}/hooks/other`);
    await unchanged(hawser, `${prefix}/runs/real`, async () => {
      const ids = ({ data }: { data: { runId: string }[] }) => data.map(({ runId }) => runId);
      assert.deepEqual(ids(await runs.list()), ["trial", "real"]);
      assert.deepEqual(ids(await events.list({ runId: "trial" })), ["trial", "trial", "trial"]);
      assert.deepEqual(ids(await steps.list({ runId: "trial" })), ["trial"]);
      assert.deepEqual(ids(await hooks.list({ runId: "trial" })), ["trial"]);
      assert.deepEqual(ids(await hooks.list({})), ["real"]);
      await assert.rejects(hooks.getByToken("other"), { name: "HookNotFoundError" });
      const { run } = await events.create((await runs.get("trial")).runId, { eventType: "run_cancelled" });
      assert.deepEqual([run?.runId, run?.status], ["trial", "cancelled"]);
    });
    assert.equal((await hooks.getByToken("token")).runId, "real");
  });
}
