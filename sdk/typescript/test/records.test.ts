// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { after, before, test } from "node:test";
import { runInNewContext } from "node:vm";
import { Hawser } from "../src/index.js";
import { decodeRow, encodeRow, type Job, Jobs, Rows } from "../src/records.js";
import { type Server, startServer } from "../src/testing.js";
import * as aged from "./aged.js";
import { relayTo, until } from "./relay.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
const stops: (() => Promise<void>)[] = [];
after(async () => {
  await Promise.all(stops.map((stop) => stop()));
  await hawser.stop();
});

const ttl = 600_000; // long enough that no lock expires on a busy machine

/** Works on a queue until the end of the tests. */
function worker<T>(prefix: string, work: (job: Job<T>) => Promise<number | undefined>, concurrency?: number) {
  const jobs = new Jobs<T>(new Hawser(hawser.url), prefix, { ttl, concurrency, onError: () => {} });
  const stop = new AbortController();
  const following = jobs.follow((name) => jobs.take(name, work), stop.signal);
  stops.push(() => {
    stop.abort();
    return following;
  });
}

const isEmpty = async (prefix: string) => (await new Rows(hawser, prefix).list()).length === 0;

test("a row keeps dates, bytes and bigints, and texts that look like them", () => {
  const row = { at: new Date(5), bytes: new Uint8Array([0, 255]), big: 2n ** 70n, texts: ["~D1970", "~", "~~B", "\n\ud800"] };
  assert.deepEqual(decodeRow(encodeRow(row)), row);
  assert.deepEqual(decodeRow(encodeRow(runInNewContext("[new Date(5), new Uint8Array(1)]"))), [new Date(5), new Uint8Array(1)]);
});

test("two processes lose no row, and an id without rows has no agent", async () => {
  const [a, b] = [0, 1].map(() => new Rows<number>(new Hawser(hawser.url), "rows")) as [Rows<number>, Rows<number>];
  const id = "a/b ";
  assert.throws(() => a.nameOf(""), /an id under "rows" must not be empty/);
  await Promise.all([0, 1, 2, 3, 4, 5].map((i) => (i % 2 ? a : b).change(id, (rows) => [...rows, i].sort())));
  for await (const rows of a.readAll([a.nameOf("none"), a.nameOf(id)])) assert.deepEqual(rows, [0, 1, 2, 3, 4, 5]);
  await a.change(id, (rows) => rows);
  assert.equal((await hawser.agent(a.nameOf(id)).show()).head, aged.version(7));

  // This change would delete all rows, but a row that is added concurrently must survive.
  await a.change(id, async (rows) => {
    if (rows.length === 6) await b.change(id, (all) => [...all, 6]);
    return rows.slice(6);
  });
  assert.deepEqual(await b.read(id), [6]);
  await b.change(id, () => []);
  assert.deepEqual([await a.read(id), await a.list()], [[], []]);
});

test("two workers do each job once, and a key joins jobs that wait", async () => {
  const jobs = new Jobs<number>(hawser, "shared", { onError: assert.ifError });
  assert.equal(await jobs.add(0, { key: "first" }), await jobs.add(-1, { key: "first" }));
  await jobs.add(-2, { delay: 2 ** 32 });
  const done: number[] = [];
  for (const concurrency of [1, 2]) worker<number>("shared", async (job) => void done.push(job.payload), concurrency);
  for (let i = 1; i < 8; i++) await jobs.add(i);
  await until(async () => (await new Rows(hawser, "shared").list()).length === 1);
  assert.deepEqual(done.sort(), [0, 1, 2, 3, 4, 5, 6, 7]);
});

test("a worker does the jobs that were added before and after its start", async () => {
  const jobs = new Jobs<number>(hawser, "long", { onError: assert.ifError });
  const add = async (from: number, delay: number) => {
    for (let i = from; i < from + 6; i++) await jobs.add(i, { delay });
  };
  await Promise.all([add(100, 2 ** 32), add(0, 0), add(6, 1000)]);
  const done: number[] = [];
  worker<number>("long", async (job) => void done.push(job.payload), 1);
  await Promise.all([add(12, 0), add(18, 500)]);
  await until(async () => (await new Rows(hawser, "long").list()).length === 6);
  assert.deepEqual(
    done.sort((a, b) => a - b),
    [...Array(24).keys()],
  );
});

test("a job comes again with its id, after an error and when it asks for that", async () => {
  const id = await new Jobs(hawser, "again", { onError: assert.ifError }).add("work");
  const seen: [string, number][] = [];
  worker("again", async (job) => {
    seen.push([job.id, job.attempt]);
    if (job.attempt === 1) throw new Error("once");
    return job.attempt === 2 ? 10 : undefined;
  });
  await until(() => isEmpty("again"));
  assert.deepEqual(
    seen,
    [1, 2, 3].map((attempt) => [id, attempt]),
  );
});

test("a worker gets the job of one whose lease has ended, and the first cannot finish it", async () => {
  await using relay = await relayTo(hawser.url);
  const jobs = new Jobs(new Hawser(relay.url), "lost", { ttl, onError: assert.ifError });
  const name = `lost/${await jobs.add("work")}`;
  const attempts: number[] = [];
  await jobs.take(name, async () => {
    worker("lost", async (job) => {
      attempts.push(job.attempt);
      return ttl;
    });
    await jobs.take(name, () => assert.fail("the job is locked"));
    const lease = relay.requests.map(({ path }) => path.match(/leases\/\w+/)?.[0]).find(Boolean) as string;
    await hawser.call("DELETE", lease, { query: { namespace: undefined } });
    await until(() => attempts.length > 0);
    return undefined;
  });
  assert.deepEqual([attempts, await isEmpty("lost")], [[2], false]);
});

test("a worker outlasts a cluster that refuses it, and removes the listeners of the calls that failed", async () => {
  await using relay = await relayTo(hawser.url);
  relay.faults.push({ code: "permission_denied", retry: "never" });
  const errors: unknown[] = [];
  const jobs = new Jobs(new Hawser(relay.url), "refused", { onError: (error) => errors.push(error) });
  await new Jobs(hawser, "refused", { onError: assert.ifError }).add("work");
  const stop = new AbortController();
  let listeners = 0;
  await jobs.follow(async () => {
    listeners = getEventListeners(stop.signal, "abort").length;
    stop.abort();
  }, stop.signal);
  assert.deepEqual([errors.length > 0, listeners], [true, 1]);
});

test("a writer without a claim, such as 0.2.0, can take and add a job that a follower has reserved", async () => {
  const jobs = new Jobs<string>(hawser, "mixed", { ttl, onError: assert.ifError });
  const id = await jobs.add("first", { key: "k" });
  const stop = new AbortController();
  await jobs.follow(async (name) => {
    stop.abort();
    assert.equal((await hawser.agent(name).show()).owner, hawser.instance);
    assert.equal(await jobs.add("again", { key: "k" }), id);
    await jobs.take(name, async () => undefined);
  }, stop.signal);
  assert.ok(await isEmpty("mixed"));
  assert.notEqual(await jobs.add("second", { key: "k" }), id);
});
