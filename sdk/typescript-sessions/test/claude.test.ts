// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { foldSessionSummary, type SessionStoreEntry } from "@anthropic-ai/claude-agent-sdk";
import { runSessionStoreConformance } from "@anthropic-ai/claude-agent-sdk/testing";
import { type Server, startServer } from "hawserdb/testing";
import { HawserSessionStore } from "../src/claude.js";

let hawser: Server;
let stores = 0;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

/** Returns two independent stores of the same transcripts, as in two processes. */
function pair(): [HawserSessionStore, HawserSessionStore] {
  const prefix = `claude-${stores++}`;
  return [new HawserSessionStore({ hawser, prefix }), new HawserSessionStore({ hawser, prefix })];
}

let cases = 0;
runSessionStoreConformance(() => pair()[0], {
  test: (name, run) => {
    cases++;
    return test(name, run);
  },
});
assert.equal(cases, 14);

const key = { projectKey: "-home-anna/ü", sessionId: "a" };
const entry = (uuid: string): SessionStoreEntry => ({ type: "user", uuid, message: { content: `🪢 ${uuid}` } });

test("what comes again is there once, whoever adds it", async () => {
  const stores = pair();
  const appends = Array.from({ length: 30 }, (_, n) =>
    stores[n % 2]?.append(key, [entry(`${n}`), entry(`${n - 1}`), { type: "tag" }]),
  );
  await Promise.all(appends);
  const found = (await stores[0].load(key)) ?? [];
  assert.equal(new Set(found.map(({ uuid }) => uuid)).size, 32);
  assert.equal(found.filter(({ type }) => type === "user").length, 31);
  assert.equal(found.filter(({ type }) => type === "tag").length, 30);
});

test("summaries are those of the SDK, also of long texts", async () => {
  const [store, other] = pair();
  const at = "2024-01-01T00:00:00.000Z";
  const entries = [
    { type: "user", timestamp: at, cwd: "/home/ü", gitBranch: "main", message: { content: `🪢 "${"\\ü ".repeat(90)}` } },
    { type: "x", customTitle: "t".repeat(1000) },
  ];
  await store.append(key, entries.slice(0, 1));
  await other.append(key, entries.slice(1));
  const [summary] = await store.listSessionSummaries(key.projectKey);
  assert.deepEqual(summary?.data, foldSessionSummary(undefined, key, entries).data);
  await store.append(key, [{ type: "x", customTitle: "t".repeat(5000) }]); // too long for labels, so the SDK reads it from the transcript
  assert.deepEqual(await store.listSessionSummaries(key.projectKey), []);
  assert.equal((await store.listSessions(key.projectKey)).length, 1);
});

test("deletes no session whose id begins alike", async () => {
  const [store, other] = pair();
  for (const sessionId of ["a", "ab"]) await store.append({ ...key, sessionId }, [entry("1")]);
  await other.delete(key);
  assert.deepEqual([await store.load(key), await store.load({ ...key, sessionId: "ab" })], [null, [entry("1")]]);
});

test("an empty id deletes nothing", async () => {
  const [store] = pair();
  await store.append(key, [entry("1")]);
  await store.delete({ ...key, subpath: "" });
  for (const empty of [{ sessionId: undefined }, { sessionId: "" }, { projectKey: "" }, { subpath: "/" }]) {
    await assert.rejects(store.delete({ ...key, ...empty } as typeof key), TypeError);
  }
  assert.deepEqual(await store.load(key), [entry("1")]);
});

test("a session continues in another folder", async () => {
  const store = new HawserSessionStore({ hawser, project: "shop" });
  await store.append(key, [entry("1")]);
  assert.deepEqual(await store.load({ ...key, projectKey: "-srv-shop" }), [entry("1")]);
});

test("a transcript that a crash has left empty does not exist", async () => {
  const store = new HawserSessionStore({ hawser, prefix: "empty", project: "p" });
  const key = { projectKey: "p", sessionId: "s" };
  for (const name of ["empty/p/s", "empty/p/s/sub"]) await hawser.agent(name).save(new Uint8Array());
  assert.deepEqual([await store.load(key), await store.listSessions("p"), await store.listSubkeys(key)], [null, [], []]);
  await store.delete(key);
  for await (const { agent } of hawser.agents({ prefix: "empty" })) assert.fail(`${agent} is left`);
});
