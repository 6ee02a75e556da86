// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { Hawser } from "../src/index.js";
import { startCluster } from "../src/testing.js";
import { relayTo } from "./relay.js";

const node = await startCluster(1, []);
after(node.stop);

async function connect(namespace: string, url = node.url): Promise<Hawser> {
  const hawser = new Hawser({ url, namespace, timeout: 120_000 });
  await hawser.agent("a").save({});
  return hawser;
}

/** Ends the sessions that are still open in the namespace, and returns their number. */
async function endSessions(hawser: Hawser): Promise<number> {
  const answer = await hawser.call("DELETE", "sessions", { query: { anonymous: "true" } });
  return (answer.json() as { ended: number }).ended;
}

test("close waits for a message, ends the session, and the client sends again", async () => {
  const hawser = await connect("again");
  const first = hawser.agent("a").send("one");
  await hawser.close();
  assert.equal(await endSessions(hawser), 0);
  assert.equal(await hawser.agent("a").send("two"), (await first) + 1);
  assert.equal(await endSessions(hawser), 1);
});

test("close ends the session of a rejected message", async () => {
  const hawser = await connect("rejected");
  await assert.rejects(hawser.agent("missing").send("lost"), { code: "not_found" });
  await hawser.close();
  assert.equal(await endSessions(hawser), 0);
});

test("close keeps a session that a late attempt would reopen", async () => {
  await using relay = await relayTo(node.url);
  const hawser = await connect("late", relay.url);
  relay.faults = ["page"];
  await hawser.agent("a").send("one");
  await hawser.close();
  assert.equal(await endSessions(hawser), 1);
});
