// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Saves prefer the leader among a client's URLs.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { after, type TestContext, test } from "node:test";
import { Hawser } from "../src/index.js";
import { startServer } from "../src/testing.js";
import { Leader } from "../src/transport/leader.js";
import { type Relay, relayTo, until } from "./relay.js";

const cluster = await startServer({ nodes: 3 });
after(() => cluster.stop());
const urls = cluster.url.split(",");

async function leads(url: string): Promise<boolean> {
  const { headers } = await fetch(`${url}/v1/openapi.json`, { method: "HEAD" });
  return headers.get("Raft-Role")?.startsWith("leader") ?? false;
}

const saves = (relay: Relay) => relay.requests.filter(({ path }) => path.startsWith("/v1/state/")).length;

/** Returns a client whose last URL is the leader. Each node is behind a relay. */
async function connect(t: TestContext) {
  let first = -1;
  await until(async () => {
    first = (await Promise.all(urls.map(leads))).indexOf(true);
    return first >= 0;
  });
  const order = [1, 2, 3].map((i) => (first + i) % 3);
  const relays = await Promise.all(order.map((i) => relayTo(urls[i] as string)));
  for (const relay of relays) t.after(() => relay[Symbol.asyncDispose]());
  const agent = new Hawser({ url: relays.map(({ url }) => url).join(), timeout: 60_000 }).agent(randomUUID());
  /** Saves, and returns the indexes of the relays that got the save. */
  async function save(): Promise<number[]> {
    const [before, head] = [relays.map(saves), agent.head];
    await agent.save(head);
    assert.equal(agent.head, head + 1);
    return relays.flatMap((relay, i) => (saves(relay) === before[i] ? [] : [i]));
  }
  /** Saves until a save reaches only the leader, and returns the leader's index. */
  async function reachLeader(): Promise<number> {
    let used: number[] = [];
    await until(async () => {
      used = await save();
      return used.length === 1 && leads(urls[order[used[0] as number] as number] as string);
    });
    return used[0] as number;
  }
  return { relays, pids: order.map((i) => cluster.pids[i] as number), save, reachLeader };
}

for (const fault of ["lose", "page"] as const) {
  test(`saves move to the leader, and leave it after the fault "${fault}"`, async (t) => {
    const { relays, save, reachLeader } = await connect(t);
    const leader = await reachLeader();
    relays[leader]?.faults.push(fault);
    assert.ok((await save()).length > 1);
    for (let i = 0; i < 3; i++) assert.notDeepEqual(await save(), [leader]);
  });
}

test("saves leave a frozen leader for its successor", async (t) => {
  const { pids, save, reachLeader } = await connect(t);
  const frozen = await reachLeader();
  process.kill(pids[frozen] as number, "SIGSTOP");
  t.after(() => process.kill(pids[frozen] as number, "SIGCONT"));
  await save();
  assert.notEqual(await reachLeader(), frozen);
});

test("searches become rarer within a term, and need a node that reports its role", (t) => {
  let seconds = 0;
  t.mock.method(performance, "now", () => 1000 * seconds);
  const leader = new Leader();
  assert.equal(leader.observe(0, ""), false);
  const searches = [];
  for (; seconds < 1000; seconds++) if (leader.observe(0, "follower; term=2")) searches.push(seconds);
  assert.deepEqual(searches, [0, 5, 15, 35, 75, 155, 315, 615, 915]);
  assert.equal(leader.observe(0, "follower; term=3"), true);
});

test("a load balancer that alternates between nodes causes no search", (t) => {
  t.mock.method(performance, "now", () => 0);
  const leader = new Leader();
  assert.deepEqual([leader.observe(1, "leader; term=2"), leader.index], [false, 1]);
  assert.deepEqual([leader.observe(1, "follower; term=2"), leader.index], [false, undefined]);
});
