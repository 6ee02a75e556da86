// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Saves prefer the leader among a client's URLs.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { after, type TestContext, test } from "node:test";
import { Hawser } from "../src/index.js";
import { startServer } from "../src/testing.js";
import { Leader } from "../src/transport/leader.js";
import * as aged from "./aged.js";
import { type Relay, relayTo, until } from "./relay.js";

const node = await startServer();
after(() => node.stop());

async function leads(url: string): Promise<boolean> {
  const { headers } = await fetch(`${url}/v1/openapi.json`, { method: "HEAD", signal: AbortSignal.timeout(60_000) });
  return headers.get("Raft-Role")?.startsWith("leader") ?? false;
}

const saves = (relay: Relay) => relay.requests.filter(({ path }) => path.startsWith("/v1/state/")).length;

/** Returns a client that reaches each URL through a relay. */
async function connect(t: TestContext, urls: string[]) {
  const relays = await Promise.all(urls.map(relayTo));
  for (const relay of relays) t.after(() => relay[Symbol.asyncDispose]());
  const agent = new Hawser({ url: relays.map(({ url }) => url).join(), timeout: 60_000 }).agent(randomUUID());
  /** Saves, and returns the indexes of the relays that got the save. */
  async function save(): Promise<number[]> {
    const [before, head] = [relays.map(saves), agent.head];
    await agent.save(head);
    assert.equal(agent.head, head === 0 ? aged.version(1) : head + 1);
    return relays.flatMap((relay, i) => (saves(relay) === before[i] ? [] : [i]));
  }
  return { relays, save, agent };
}

for (const fault of ["lose", "page"] as const) {
  test(`saves move to the leader, and leave it after the fault "${fault}"`, async (t) => {
    // A busy machine causes timeouts and elections. So timers are slow here, and relays to one node report fixed roles.
    const schedule = setTimeout;
    t.mock.method(globalThis, "setTimeout", (run: (...args: unknown[]) => void, ms: number, ...args: unknown[]) =>
      schedule(run, ms > 10 ? 100 * ms : ms, ...args),
    );
    t.mock.method(performance, "now", () => 0);
    const { relays, save, agent } = await connect(t, [node.url, node.url, node.url]);
    for (const [i, relay] of relays.entries()) relay.role = i ? `leader; term=${i}` : "follower; term=2";
    await until(async () => (await save()).includes(2), 120);
    assert.deepEqual(await save(), [2]);
    const atLeader = relays.map(saves)[2];
    await agent.load();
    assert.equal(relays.map(saves)[2], atLeader, "a load got the short attempt at the leader");
    relays[2]?.faults.push(fault);
    assert.deepEqual(await save(), [0, 2]);
    for (let i = 0; i < 3; i++) assert.deepEqual(await save(), [0]);
    assert.equal(relays.map(saves)[1], 0, "the deposed leader got a save");
  });
}

test("saves leave a frozen leader for its successor", async (t) => {
  const cluster = await startServer({ nodes: 3 });
  t.after(() => cluster.stop());
  const urls = cluster.url.split(",").reverse(); // the first node usually leads
  const { save } = await connect(t, urls);
  /** Saves until a save reaches only the leader, and returns the leader's index. */
  async function reachLeader(frozen?: number): Promise<number> {
    let used: number[] = [];
    await until(async () => {
      used = await save();
      // A node can still serve a save just after SIGSTOP, but then never reports its role.
      return used.length === 1 && used[0] !== frozen && leads(urls[used[0] as number] as string);
    }, 200); // each slow response doubles the pause before the next search
    return used[0] as number;
  }
  const frozen = await reachLeader();
  const pid = cluster.pids.at(-1 - frozen) as number;
  process.kill(pid, "SIGSTOP");
  try {
    await reachLeader(frozen);
  } finally {
    process.kill(pid, "SIGCONT");
  }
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
