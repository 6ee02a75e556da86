// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A copied session has its own identity, and using it never changes the original.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { getSessionMessages } from "@anthropic-ai/claude-agent-sdk";
import { type Server, startServer } from "hawserdb/testing";
import { HawserSessionStore } from "../src/claude.js";
import { HawserSession } from "../src/openai.js";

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
  test(`OpenAI: ${prefix}`, async () => {
    const said = (content: string) => ({ role: "user" as const, content });
    await new HawserSession("real", { hawser, prefix }).addItems([said("first")]);
    await copy(hawser, `${prefix}/real`, `${prefix}/trial`);
    await unchanged(hawser, `${prefix}/real`, async () => {
      const trial = new HawserSession("trial", { hawser, prefix });
      await trial.applyHistoryTransaction({ operationId: "1", transaction: { type: "append_items", items: [said("second")] } });
      assert.deepEqual([await trial.getSessionId(), await trial.getItems()], ["trial", [said("first"), said("second")]]);
      await trial.clearSession();
    });
  });

  test(`Claude: ${prefix}`, async () => {
    const store = new HawserSessionStore({ hawser, prefix, project: "shop" });
    const [real, trial] = [crypto.randomUUID(), crypto.randomUUID()];
    const key = (sessionId: string) => ({ projectKey: "shop", sessionId });
    const entry = { type: "user", uuid: "1", sessionId: real, message: { role: "user", content: "hello" } };
    await store.append(key(real), [entry]);
    await copy(hawser, `${prefix}/shop/${real}`, `${prefix}/shop/${trial}`);
    await unchanged(hawser, `${prefix}/shop/${real}`, async () => {
      assert.deepEqual(
        (await store.listSessionSummaries("shop")).map(({ sessionId }) => sessionId),
        [real, trial].sort(),
      );
      assert.equal((await getSessionMessages(trial, { sessionStore: store }))[0]?.session_id, trial);
      await store.append(key(trial), [{ type: "tag" }]);
      assert.deepEqual(await store.load(key(trial)), [{ ...entry, sessionId: trial }, { type: "tag" }]);
      await store.delete(key(trial));
    });
    assert.deepEqual(await store.load(key(real)), [entry]);
  });
}
