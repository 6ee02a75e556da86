// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests the administrative methods of the client.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { Hawser, type RetentionOptions } from "../src/index.js";
import { startServer } from "../src/testing.js";
import * as aged from "./aged.js";
import { command } from "./copies.js";
import { until } from "./relay.js";

const hawser = await startServer();
after(() => hawser.stop());
// Sets a limit on saves per second. The call fails until the new node has reached the required
// feature level, shortly after its start.
const limit = (saves: number) =>
  hawser.call("PUT", "limits", { query: { namespace: "limited" }, body: JSON.stringify({ saves }) });
await until(() => limit(1).then(Boolean, () => false));

test("a purge of a part of a conversation warns", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const names = ["chats/jörg/tools", "chats/jörg"];
  for (const name of names) {
    await hawser.agent(name).save(new Uint8Array([1]), { contentType: "application/vnd.langgraph.checkpoint" });
  }
  for (const name of names) await hawser.agent(name).delete({ purge: true });
  assert.deepEqual(
    warn.mock.calls.map((call) => call.arguments[0]),
    ["hawserdb: the purge of chats/jörg/tools has not reached all related agents: chats/jörg (1 in total)"],
  );
});

test("a purge fails if it leaves its own parts", async (t) => {
  t.mock.method(console, "warn", () => {});
  const [session, transcript] = ["app/project/a,b", "app/project/a,b/subagents/1"];
  for (const name of [session, transcript, `${session}/notes`]) {
    await hawser.agent(name).save(new Uint8Array([1]), { contentType: "application/jsonl" });
  }
  const purge = (name: string) => hawser.agent(name).delete({ purge: true });
  await assert.rejects(purge(session), { code: "refused", reasonCode: "erasure_incomplete", remaining: [transcript] });
  await purge(transcript);
  await purge(session); // the notes are no part of the session
});

test("an undelete fails if its thread has lost an agent", async () => {
  const thread = "00000000-0000-4000-8000-000000000001";
  const [record, checkpoints] = [`server/threads/${thread}`, `langgraph/${thread}`];
  for (const name of [record, checkpoints, `server/runs/${thread}/1`]) await hawser.agent(name).save({});
  await hawser.agent(record).delete();
  await assert.rejects(command(hawser, "agent", "delete", "--purge", "--yes", "--prefix", checkpoints), { code: 4 });
  await assert.rejects(hawser.agent(record).undelete(), { code: "refused", message: /no longer in the trash: langgraph/ });
  assert.deepEqual(await hawser.agent(record).load(), {});
});

test("an erasure of a part fails and names the rest", async () => {
  const [root, first, second] = ["langgraph/zoë", "langgraph/zoë/a", "langgraph/zoë/b"] as const;
  const contentType = "application/vnd.langgraph.checkpoint";
  const agent = hawser.agent(root);
  for (const handle of [agent, hawser.agent(first), hawser.agent(second)]) await handle.save(new Uint8Array(1), { contentType });
  await assert.rejects(hawser.agent(first).erase(), { reasonCode: "erasure_incomplete", remaining: [root, second] });
  assert.deepEqual(await agent.erase(), []);
  await assert.rejects(hawser.agent(second).load(), { code: "not_found" });
  await agent.save("a new conversation");
});

test("a deleted agent comes back, unless it was purged", async () => {
  const agent = hawser.agent("gone");
  await agent.save("mine");
  await agent.delete();
  assert.equal((await agent.undelete()).version, aged.version(1));
  await hawser.agent("gone").delete(); // delete through a new handle, which has loaded no version
  await agent.undelete();
  await hawser.agent("gone").rollback(aged.version(1));
  assert.equal(await agent.load(), "mine");
  await hawser.agent("gone").save("theirs", { overwrite: true });
  await assert.rejects(agent.delete({ purge: true }), { code: "conflict" });
  await hawser.agent("gone").delete({ purge: true });
  await assert.rejects(agent.undelete(), { code: "not_found" });

  await hawser.agent("gone").save("anew");
  await hawser.agent("gone").delete();
  await hawser.agent("gone").delete({ purge: true });
  await assert.rejects(agent.undelete(), { code: "not_found" });
  await hawser.agent("never").delete({ purge: true });
  await assert.rejects(hawser.agent("never").delete(), { code: "not_found" });
});

test("unclaim takes an agent from its owner", async () => {
  const other = new Hawser(hawser.url).agent("taken");
  const owning = hawser.agent("taken").claim(async (own) => {
    await own.save(1);
    await assert.rejects(other.save(2, { overwrite: true }), { code: "fenced" });
    await other.unclaim("it hangs");
    await until(() => own.signal.aborted);
    await own.save(3);
  });
  await assert.rejects(owning, { code: "ownership_lost" });
  await other.save(2, { overwrite: true });
});

test("retention is tried, set and removed", async () => {
  const agent = hawser.agent("kept/a");
  for (let i = 0; i < 5; i++) await agent.save(i);
  const rules = async () => JSON.stringify((await hawser.call("GET", "retention", { query: { prefix: "kept" } })).json());
  const before = await rules();
  const wrong = [{}, { keepAll: true, keepLast: 1 }, { keepLast: 1, keepWithin: Number.NaN }, { keepLast: 1, keep_daily: 7 }];
  for (const options of wrong)
    await assert.rejects(hawser.setRetention("kept", options as RetentionOptions), { code: "invalid" });
  assert.equal(await hawser.setRetention("kept", { keepLast: 2, dryRun: true }), 3);
  assert.equal(await rules(), before);
  assert.equal(await hawser.setRetention("kept", { keepWithin: 3_600_000, expireAfter: 48 * 3_600_000 }), 0);
  assert.match(await rules(), /"keep_within":"1h.*"expire_after":"48h/);
  await hawser.removeRetention("kept");
  assert.doesNotMatch(await rules(), /48h/);
});

test("an unknown effect is resolved as done, failed or to be retried", async () => {
  const agent = hawser.agent("buyer");
  await agent.save(0);
  for (const id of ["done", "failed", "retry"]) await assert.rejects(agent.effect(id, () => Promise.reject(new Error("lost"))));
  const call = (id: string) => agent.effect(id, () => "called");
  await assert.rejects(call("done"), { code: "effect_unknown" });
  const reason = "asked the bank";
  await assert.rejects(agent.resolveEffect("retry", "retry", { reason, result: 1 }), { code: "invalid" });
  await assert.rejects(agent.resolveEffect("done", "done", { reason, result: () => 1 }), { code: "invalid" });
  await assert.rejects(agent.resolveEffect("none", "done", { reason }), { code: "not_found" });
  await agent.resolveEffect("done", "done", { reason, result: new Set(["receipt"]) });
  await agent.resolveEffect("failed", "failed", { reason });
  await agent.resolveEffect("retry", "retry", { reason });
  assert.deepEqual([await call("done"), await call("retry")], [new Set(["receipt"]), "called"]);
  await assert.rejects(call("failed"), { code: "effect_failed" });
});

test("a resolution concerns one attempt", async (t) => {
  const agent = hawser.agent("late");
  await agent.save(0);
  const attempt = () => assert.rejects(agent.effect("pay", () => Promise.reject(new Error("lost")), { onUnknown: "retry" }));
  await attempt();
  const call = agent.db.call.bind(agent.db);
  const late = t.mock.method(agent.db, "call", async (...request: Parameters<typeof call>) => {
    if (request[1].startsWith("resolve/")) await attempt();
    return call(...request);
  });
  const reason = "asked the bank";
  await assert.rejects(agent.resolveEffect("pay", "done", { reason }), { code: "refused" });
  late.mock.restore();
  await assert.rejects(agent.resolveEffect("pay", "done", { reason, attempt: 1 }), { code: "refused" });
  await agent.resolveEffect("pay", "done", { reason, result: "receipt", attempt: 2 });
  assert.equal(await agent.effect("pay", () => "called"), "receipt");
});

test("saves above the agent's limit wait, and none is lost or made twice", async () => {
  const agent = new Hawser({ url: hawser.url, namespace: "limited", timeout: 120_000 }).agent("loop");
  const began = performance.now();
  for (let i = 1; i <= 3; i++) assert.equal((await agent.save(i)).version, aged.version(i));
  assert.ok(performance.now() - began > 1900);
});
