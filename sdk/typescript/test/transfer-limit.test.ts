// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A client limits its large transfers, and no small call waits for them.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { done, Hawser } from "../src/index.js";
import { startServer } from "../src/testing.js";
import { send } from "../src/transport/send.js";
import { Transfer, Transfers } from "../src/transport/transfers.js";
import { useLongLeases } from "./leases.js";
import { relayTo, until } from "./relay.js";

const large = new Uint8Array(300_000);
const places = 8; // for downloads of that size
const uploadPlaces = 4;
const patient = 3_600_000; // a timeout that no test reaches

/**
 * Starts a node that answers the agent `small` at once, and holds the responses for all other agents. With
 * `bodies.areOmitted`, it answers a request with Max-Body-Size as if the body were large.
 */
async function startNode(t: TestContext) {
  const held: ServerResponse[] = [];
  const progress = { idle: undefined as number | undefined, queries: 0 };
  const bodies = { areOmitted: false };
  const server = createServer((request, response) => {
    response.setHeader("Content-Type", "application/json");
    request.resume().once("end", () => {
      if (request.url?.startsWith("/v1/progress/")) {
        progress.queries++;
        response.end(JSON.stringify({ still_ms: progress.idle }));
      } else if (/\/(small|renew)\b/.test(request.url ?? "")) response.end("{}");
      else if (bodies.areOmitted && request.headers["max-body-size"]) {
        response.writeHead(204, { "Omitted-Body-Size": large.length }).end();
      } else held.push(response);
    });
  });
  await once(server.listen({ port: 0, host: "127.0.0.1", backlog: 2000 }), "listening");
  const stop = new AbortController();
  t.after(() => {
    stop.abort();
    server.close().closeAllConnections();
  });
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, held, progress, bodies, signal: () => AbortSignal.any([stop.signal]) };
}

function times<T>(count: number, start: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => start(index));
}

/** Makes small calls, by whose end the requests of earlier calls have arrived too. */
async function callSmall(db: Hawser): Promise<void> {
  for (let round = 0; round < 20; round++) {
    await db.call("PUT", "state/small", { body: new Uint8Array(3000), write: true });
    await db.call("GET", "state/small");
  }
}

/** Sends the headers and the first third of a large state. */
function beginLarge(response: ServerResponse): void {
  response.writeHead(200, { "Content-Length": large.length }).write(large.subarray(0, large.length / 3));
}

test("a thousand loads of small states are in flight at once", async (t) => {
  const { url, held, signal } = await startNode(t);
  const db = new Hawser({ url, timeout: patient });
  const loads = times(1000, (i) => db.call("GET", `state/a${i}`, { signal: signal() }));
  await until(() => held.length === 1000);
  for (const response of held) response.end("{}");
  await Promise.all(loads);
});

test("small calls finish beside sixteen stalled downloads", async (t) => {
  const { url, held, signal } = await startNode(t);
  const db = new Hawser({ url, timeout: patient });
  void Promise.allSettled(times(16, (i) => db.call("GET", `state/a${i}`, { signal: signal() })));
  await until(() => held.length === 16);
  held.forEach(beginLarge);
  await callSmall(db);
});

/** Makes `performance.now` jump by the ms that are passed to the returned function. */
function mockClock(t: TestContext): (ms: number) => void {
  const now = performance.now.bind(performance);
  let offset = 0;
  t.mock.method(performance, "now", () => now() + offset);
  return (ms) => {
    offset += ms;
  };
}

test("large uploads take turns, and delay neither small calls nor a large renewal", async (t) => {
  const { url, held } = await startNode(t);
  const skip = mockClock(t);
  const db = new Hawser({ url, timeout: patient });
  const saves = times(3 * uploadPlaces, (i) => db.call("PUT", `state/a${i}`, { body: large, write: true }));
  for (let round = 0; round < 3; round++) {
    await until(() => held.length >= uploadPlaces);
    await callSmall(db);
    await db.call("POST", "renew", { body: large });
    assert.equal(held.length, uploadPlaces);
    skip(1000); // the link is slow
    for (const response of held.splice(0)) response.end("{}");
  }
  await Promise.all(saves);
});

for (const size of [32 << 10, 256 << 10]) {
  test(`an upload of ${size} bytes keeps its place only while the node receives it`, async (t) => {
    const { url, held, progress } = await startNode(t);
    const db = new Hawser({ url, timeout: patient });
    const count = (1 << 20) / size;
    progress.idle = 0;
    const saves = times(count + 1, (i) => db.call("PUT", `state/a${i}`, { body: new Uint8Array(size), write: true }));
    await until(() => held.length >= count && progress.queries >= count);
    await callSmall(db);
    assert.equal(held.length, count);
    progress.idle = 5000;
    await until(() => held.length > count);
    for (const response of held) response.end("{}");
    await Promise.all(saves);
  });
}

test("the wait for a place does not count toward the timeout, and a signal ends it", async (t) => {
  const { url, held } = await startNode(t);
  const skip = mockClock(t);
  const db = new Hawser({ url, timeout: patient });
  const save = (signal?: AbortSignal) => db.call("PUT", "state/a", { body: large, write: true, signal });
  const saves = times(uploadPlaces + 1, () => save());
  const stop = new AbortController();
  const stopped = save(stop.signal);
  await until(() => held.length === uploadPlaces);
  stop.abort();
  await assert.rejects(stopped, { name: "AbortError" });
  skip(2 * patient);
  for (const response of held.splice(0)) response.end("{}");
  await until(() => held.length === 1);
  held.pop()?.destroy(); // only a call with time left is retried
  await until(() => held.length === 1);
  held.pop()?.end("{}");
  await Promise.all(saves);
});

test("large calls do not take turns to time out at a silent node", async (t) => {
  const { url } = await startNode(t);
  const db = new Hawser({ url, timeout: 500 });
  const count = 20 * places;
  // Count in the client, because on a busy machine a call may time out before it reaches the node.
  const started = new Set<Transfer>();
  const { enter } = Transfer.prototype;
  t.mock.method(Transfer.prototype, "enter", async function (this: Transfer, signal: AbortSignal | undefined) {
    await enter.call(this, signal);
    started.add(this);
  });
  let startedBeforeHalfFailed = 0;
  let failed = 0;
  const load = async (i: number) => {
    await assert.rejects(db.call("GET", `state/a${i}`, { responseSize: large.length }), { reasonCode: "timeout" });
    if (++failed === count / 2) startedBeforeHalfFailed = started.size;
  };
  await Promise.all(times(count, load));
  assert.ok(startedBeforeHalfFailed > count / 2 + 2 * places, `only ${startedBeforeHalfFailed} calls have started`);
});

const unbounded = 4; // calls other than loads that may get a large response without a place
for (const [method, path, query, atOnce] of [
  ["GET", "state/a", {}, places],
  ["POST", "states", {}, places],
  ["GET", "diff/a", {}, places],
  ["GET", "versions/a", {}, places],
  ["GET", "messages/a", { wait_ms: 0 }, places],
  ["POST", "effects/a", {}, places + unbounded],
] as const) {
  test(`large responses to ${method} ${path} take turns`, async (t) => {
    const { url, held, bodies } = await startNode(t);
    const skip = mockClock(t);
    const db = new Hawser({ url, timeout: patient });
    bodies.areOmitted = true;
    const calls = times(atOnce + 2 * places, () => db.call(method, path, { query }));
    for (const count of [atOnce, places, places]) {
      await until(() => held.length >= count);
      await callSmall(db);
      assert.equal(held.length, count);
      skip(2 * patient); // the link is slow, and a repeated call gets its whole timeout again
      for (const response of held.splice(0)) response.end(large);
    }
    for (const { body } of await Promise.all(calls)) assert.equal(body.length, large.length);
  });
}

test("a node omits large responses beyond the limit, and the repeated calls return them", async (t) => {
  const hawser = await startServer();
  t.after(() => hawser.stop());
  const text = "x".repeat(70_000);
  const maxPayload = (64 << 10) - 2; // the response also has the message's metadata
  await hawser.agent("a").save(text);
  await hawser.agent("a").send(text.slice(0, maxPayload));
  await hawser.agent("a").effect("model", () => text);
  await using relay = await relayTo(hawser.url);
  const blocked: (() => void)[] = [];
  relay.intercept = (path) => (path.includes("/blocked") ? new Promise((go) => blocked.push(() => go(undefined))) : undefined);
  const db = new Hawser({ url: relay.url, timeout: patient });
  const blockers = [
    ...times(places, () => db.agent("blocked").load()),
    ...times(unbounded, () => db.agent("blocked").show()),
    ...times(unbounded, () => db.call("GET", "messages/blocked", { query: { wait_ms: 1 } })),
  ];
  await until(() => blocked.length === blockers.length);

  relay.requests.length = 0;
  const calls = [
    db.agent("a").load(),
    db.loadAll([{ agent: "a", version: 0 }]).then(([state]) => state),
    db
      .agent("a")
      .receive()
      .then((message) => String(message.json()).padEnd(text.length, "x")),
    db.agent("a").effect("model", () => "a second call"),
  ];
  await until(() => relay.omitted === calls.length);
  assert.equal(await db.agent("missing").load({ default: 1 }), 1);
  assert.equal(relay.requests.length, calls.length + 1);
  for (const pass of blocked) pass();
  await Promise.allSettled(blockers);
  assert.deepEqual(
    await Promise.all(calls),
    times(calls.length, () => text),
  );
});

test("medium loads far below the limit need one request each", async (t) => {
  const hawser = await startServer();
  t.after(() => hawser.stop());
  await hawser.agent("a").save("x".repeat(20_000));
  await using relay = await relayTo(hawser.url);
  const db = new Hawser({ url: relay.url, timeout: patient });
  for (const count of [20, 60, 60]) await Promise.all(times(count, () => db.agent("a").load()));
  assert.equal(relay.omitted, 0);
});

/** Begins the first attempt of a read of unknown size. */
function beginRead(transfers: Transfers, path: string, query = {}): Transfer {
  const transfer = new Transfer(transfers, "GET", path, { query });
  transfer.begin();
  return transfer;
}

test("a burst of loads accepts only a limited number of medium responses", () => {
  const transfers = new Transfers();
  const bounds = times(100, () => beginRead(transfers, "state/a").bound);
  assert.deepEqual(bounds, [...times(places, () => undefined), ...times(64, () => 65535), ...times(28, () => 16384)]);
});

test("loads of unknown size delay no upload", async () => {
  const transfers = new Transfers();
  times(places, () => beginRead(transfers, "state/a"));
  const entered = new Transfer(transfers, "PUT", "state/a", { body: large }).enter(undefined);
  assert.ok(!transfers.gate.hasWaiting);
  await entered;
});

test("a load counts with its own size once that is known", () => {
  const transfers = new Transfers();
  for (const load of times(places, () => beginRead(transfers, "state/a"))) load.watchDownload(assert.fail)(1000, 20_000);
  assert.equal(transfers.reserved, 0);
  assert.equal(beginRead(transfers, "state/a").bound, undefined);
});

test("idle long polls do not bound other calls", () => {
  const transfers = new Transfers();
  times(1000, () => beginRead(transfers, "messages/a", { wait_ms: 1000 }));
  const bounds = times(unbounded + 1, () => beginRead(transfers, "agents/a").bound);
  assert.deepEqual(bounds, [...times(unbounded, () => undefined), 65535]);
});

test("a download beyond the limit is aborted only if much of it remains", () => {
  const transfers = new Transfers();
  transfers.gate.take(2 << 20);
  for (const [received, length, want] of [
    [300_000, 300_000, false],
    [250_000, 300_000, false],
    [1000, 30_000, false],
    [30_000, undefined, false],
    [1000, 300_000, true],
    [100_000, undefined, true],
  ] as const) {
    let isAborted = false;
    const onDownload = beginRead(transfers, "state/a").watchDownload(() => {
      isAborted = true;
    });
    onDownload(received, length);
    assert.equal(isAborted, want, `${received} of ${length} bytes`);
  }
});

test("an omitted body is no result, even if a proxy hides its size", async (t) => {
  const { url, held } = await startNode(t);
  const db = new Hawser({ url, timeout: patient });
  const loads = Promise.all(times(places + 1, () => db.call("GET", "state/a")));
  let hasEnded = false;
  void loads.finally(() => {
    hasEnded = true;
  });
  await until(() => held.length === places + 1);
  for (const response of held.splice(0)) {
    if (response.req.headers["max-body-size"]) response.writeHead(204).end();
    else response.end(large);
  }
  await until(() => hasEnded || held.length === 1);
  held.pop()?.end(large);
  for (const { body } of await loads) assert.equal(body.length, large.length);
});

test("a repeated long poll that has to wait frees its place", async (t) => {
  const { url, held, bodies, signal } = await startNode(t);
  const db = new Hawser({ url, timeout: patient });
  bodies.areOmitted = true;
  const count = unbounded + places + 1;
  void Promise.allSettled(times(count, () => db.call("GET", "messages/a", { query: { wait_ms: 1000 }, signal: signal() })));
  await until(() => held.length === count);
});

test("a large response to a claim counts toward the limit", async (t) => {
  const { url, held, signal } = await startNode(t);
  const db = new Hawser({ url, timeout: patient });
  void Promise.allSettled(times(places, () => db.call("POST", "queues/claim", { signal: signal() })));
  await until(() => held.length === places);
  const claims = held.splice(0);
  claims.forEach(beginLarge);
  await callSmall(db);
  void db.call("PUT", "state/a", { body: large, write: true, signal: signal() }).catch(() => {});
  await callSmall(db);
  assert.equal(held.length, 0);
  claims[0]?.end(large.subarray(large.length / 3));
  await until(() => held.length === 1);
});

test("large loads from a node that omits no body take turns", async (t) => {
  const { url, held } = await startNode(t);
  const skip = mockClock(t);
  const db = new Hawser({ url, timeout: patient });
  const loads = times(2 * places, (i) => db.call("GET", `state/a${i}`));
  await until(() => held.length === 2 * places);
  const first = held.splice(0);
  const open = () => first.filter((response) => !response.destroyed);
  skip(2 * patient); // an aborted download gets its whole timeout again
  first.forEach(beginLarge);
  await until(() => open().length === places);
  await callSmall(db);
  assert.equal(held.length, 0);
  for (const response of open()) response.end(large.subarray(large.length / 3));
  await until(() => held.length === places);
  held.pop()?.destroy(); // only a call with time left is retried
  await until(() => held.length === places);
  for (const response of held) response.end(large);
  for (const { body } of await Promise.all(loads)) assert.equal(body.length, large.length);
});

test("fast downloads raise the limit for downloads, but not for uploads", async (t) => {
  const { url, held, bodies, signal } = await startNode(t);
  const time = performance.now();
  t.mock.method(performance, "now", () => time);
  const db = new Hawser({ url, timeout: patient });
  bodies.areOmitted = true;
  const load = async (count: number) => {
    const loads = times(count, () => db.call("GET", "state/a"));
    await until(() => held.length === count);
    for (const response of held.splice(0)) response.writeHead(200, { "Content-Length": large.length }).end(large);
    await Promise.all(loads);
  };
  for (const rounds of [1, 1, 2, 4]) await load(rounds * places);
  void Promise.allSettled(times(2 * places, () => db.call("PUT", "state/a", { body: large, write: true, signal: signal() })));
  await until(() => held.length >= uploadPlaces);
  await callSmall(db);
  assert.equal(held.length, uploadPlaces);
});

test("waiting transfers yield to a late renewal, but only for a while", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const transfers = new Transfers();
  const { gate } = transfers;
  const isPausedBy = async (renewal: Promise<void>) => {
    const free = gate.take(2 << 20);
    const stop = new AbortController();
    const waiting = assert.rejects(gate.enter(stop.signal));
    void transfers.yieldTo(renewal, 250).catch(() => {});
    t.mock.timers.tick(250);
    stop.abort();
    await waiting;
    free();
    return !isOpen();
  };
  const isOpen = () => gate.tryEnter(0) !== undefined;
  const unanswered = new Promise<void>(() => {});
  assert.ok(await isPausedBy(unanswered));
  await transfers.yieldTo(Promise.resolve(), 250);
  assert.ok(isOpen(), "a successful renewal does not end the pause");
  assert.ok(await isPausedBy(unanswered));
  t.mock.timers.tick(2000);
  assert.ok(isOpen(), "the pause does not expire");
  assert.ok(!(await isPausedBy(unanswered)), "one outage causes a second pause");
});

test("an abort during a download yields no truncated body", async (t) => {
  const { url, held } = await startNode(t);
  const stop = new AbortController();
  const replying = send({ method: "GET", url, headers: {}, body: undefined, signal: stop.signal });
  await until(() => held.length === 1);
  const [response] = held as [ServerResponse];
  response.cork(); // the client receives all chunks at once
  for (const chunk of ["one", "two"]) response.write(chunk);
  response.end();
  const reply = await replying;
  await assert.rejects(reply.bytes(() => stop.abort()));
});

test("runners restore large states in turns", async (t) => {
  useLongLeases();
  const hawser = await startServer();
  t.after(() => hawser.stop());
  const names = times(3 * places, (i) => `crew/a${i}`);
  for (const name of names) await hawser.agent(name).save(large);
  await using relay = await relayTo(hawser.url);
  const loads: (() => void)[] = [];
  relay.intercept = (path) =>
    path.startsWith("/v1/state/crew") ? new Promise((go) => loads.push(() => go(undefined))) : undefined;
  const db = new Hawser({ url: relay.url, timeout: patient });
  const runs = names.map((name) => db.run(name, () => done, { start: large, log: () => {} }));
  for (const name of names) await until(async () => (await db.agent(name).show()).owner);
  await until(() => loads.length >= places);
  await db.run("small", () => done, { start: {} });
  assert.equal(loads.length, places);
  delete relay.intercept;
  for (const pass of loads) pass();
  await Promise.all(runs);
});
