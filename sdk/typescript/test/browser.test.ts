// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The reader for browsers, with a scripted EventSource and virtual time. gateway/console/test/page.long.ts runs it in
// Chromium against real nodes.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { type SignStream, type StreamView, watchStream } from "../src/browser.js";

const urlOf = (n: number) => `https://node${n}.example/v1/streams/chat?signature=SECRET`;
const problem = (status: number, detail = "a detail") => JSON.stringify({ status, code: "a_code", detail });

class Source extends EventTarget {
  static readonly CLOSED = 2;
  static all: Source[] = [];
  readonly url: URL;
  readyState = 0;

  constructor(url: string) {
    super();
    this.url = new URL(url);
    Source.all.push(this);
  }

  close(): void {
    this.readyState = Source.CLOSED;
  }

  open(): this {
    this.dispatchEvent(new Event("open"));
    return this;
  }

  send(id: string, event: { type: string; [field: string]: unknown }): this {
    this.dispatchEvent(new MessageEvent(event.type, { data: JSON.stringify(event), lastEventId: id }));
    return this;
  }

  chunk(id: string, step: string, value: unknown): this {
    return this.send(id, { type: "chunk", step, value });
  }

  /** Breaks the connection, or sends an error event. */
  fail(data?: string): void {
    this.dispatchEvent(data ? new MessageEvent("error", { data }) : new Event("error"));
  }
}

/** Starts a reader. By default, the backend returns another node's URL for each request. */
async function start(t: TestContext, sign?: SignStream) {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  Object.assign(globalThis, { EventSource: Source });
  Source.all = [];
  const views: StreamView[] = [];
  const reader = {
    views,
    requests: 0,
    sign: sign ?? ((() => urlOf(reader.requests)) as SignStream),
    get view() {
      return views.at(-1) as StreamView;
    },
    get texts() {
      return this.view.steps.map((step) => step.text);
    },
    get source() {
      return Source.all.at(-1) as Source;
    },
    async wait(ms = 50) {
      for (let passed = 0; passed < ms; passed += 25) {
        await new Promise(setImmediate);
        t.mock.timers.tick(25);
      }
      await new Promise(setImmediate);
    },
    /** Waits for the next connection, or for the reader's failure. */
    async reconnect() {
      const before = Source.all.length;
      for (let ms = 0; Source.all.length === before && views.at(-1)?.status !== "failed"; ms += 50) {
        assert.ok(ms < 60_000, "the reader does not reconnect");
        await this.wait();
      }
      assert.ok(Source.all.slice(0, before).every((source) => source.readyState === Source.CLOSED));
      return this.source;
    },
    /** Responds to the current connection with something other than an event stream. */
    refuse(status: number, body = problem(status)) {
      globalThis.fetch = async () => new Response(body, { status });
      this.source.close();
      this.source.fail();
    },
  };
  const counted: SignStream = (signal) => {
    reader.requests++;
    return reader.sign(signal);
  };
  const watcher = watchStream(counted, (view) => views.push(view));
  t.after(() => watcher.close());
  await reader.wait();
  return Object.assign(reader, { watcher });
}

test("a view keeps steps apart, applies resets and commits, and never changes", async (t) => {
  const reader = await start(t);
  reader.source.open().chunk("1", "a", "A").chunk("2", "b", "B").chunk("3", "a", { n: 1 }).chunk("4", "a", "a");
  reader.source.send("5", { type: "commit", step: "a" }).send("6", { type: "commit", step: "empty" });
  await reader.wait();
  const first = reader.view;
  reader.source
    .send("7", { type: "reset", step: "a" })
    .chunk("8", "a", "again")
    .send("8-end", { type: "end", reason: "finished" });
  await reader.wait(60_000);
  const b = { name: "b", text: "B", values: ["B"], isCommitted: false };
  const a = { name: "a", text: "Aa", values: ["A", { n: 1 }, "a"], isCommitted: true };
  assert.deepEqual(first, { steps: [a, b], isTruncated: false, status: "live" });
  assert.deepEqual([reader.texts, reader.view.status, reader.view.reason], [["B", "again"], "ended", "finished"]);
  assert.equal(reader.view.steps[0], first.steps[1]);
  assert.deepEqual([reader.views.length, Source.all.length, reader.source.readyState], [2, 1, Source.CLOSED]);
});

test("after each temporary fault, the reader resumes at a new URL", async (t) => {
  const reader = await start(t);
  reader.source.open().chunk("1", "a", "A");
  const faults = [
    () => reader.source.fail(),
    () => reader.source.open().fail(problem(429)),
    () => reader.source.open().fail(problem(401)), // the URL expires on an open connection
    () => reader.refuse(429),
    () => reader.refuse(502, "<h1>Bad gateway</h1>"),
    () => reader.source.open().dispatchEvent(new MessageEvent("chunk", { data: "{", lastEventId: "9" })),
    () => {}, // the node does not respond
  ];
  for (const fault of faults) {
    for (let i = 0; i < 4; i++) {
      fault();
      const source = await reader.reconnect();
      assert.equal(source.url.href, `${urlOf(Source.all.length)}&after=1`);
      assert.deepEqual([reader.view.status, reader.texts], ["reconnecting", ["A"]]);
      assert.doesNotMatch(String(reader.view.error?.message), /SECRET|undefined/);
    }
  }
  reader.source.open().chunk("2", "a", "B");
  await reader.wait();
  assert.deepEqual([reader.view.status, reader.view.error, reader.texts], ["live", undefined, ["AB"]]);
});

test("an idle connection is replaced without the backend and without a new view", async (t) => {
  const reader = await start(t);
  reader.source.open().chunk("1", "a", "A");
  await reader.wait(19_000);
  reader.source.chunk("2", "a", "B");
  await reader.wait(19_000);
  assert.equal(Source.all.length, 1);
  assert.equal((await reader.reconnect()).open().url.href, `${urlOf(1)}&after=2`);
  await reader.wait();
  assert.deepEqual([reader.requests, reader.views.length], [1, 2]);
});

test("while the backend is down, the reader uses its previous URL", async (t) => {
  const reader = await start(t, () => Promise.reject(new TypeError("Failed to fetch")));
  await reader.wait(60_000);
  assert.deepEqual(
    [reader.view.status, reader.view.error?.message],
    ["reconnecting", "cannot get a stream URL: Failed to fetch"],
  );
  assert.ok(reader.requests < 30, `${reader.requests} requests within a minute`);
  reader.sign = async () => Response.json({ url: urlOf(1) });
  await reader.reconnect();
  const signals: AbortSignal[] = [];
  const hang: SignStream = (signal) => new Promise(() => signals.push(signal));
  for (reader.sign of [async () => new Response("", { status: 503 }), () => Promise.reject(new Error()), hang]) {
    reader.source.open().fail();
    assert.equal((await reader.reconnect()).url.href, urlOf(1));
  }
  await reader.wait(30_000);
  assert.equal(signals[0]?.aborted, true);
});

test("the URL of a slow backend is used for the next attempt", async (t) => {
  const reader = await start(t);
  reader.sign = () => new Promise((resolve) => setTimeout(resolve, 15_000, urlOf(9)));
  for (let i = 0; reader.source.url.href !== urlOf(9); i++) {
    assert.ok(i < 10, "the reader stays at the dead node");
    reader.source.fail();
    await reader.reconnect();
  }
});

test("the reader starts over if its position is gone", async (t) => {
  const reader = await start(t);
  for (const refuse of [() => reader.refuse(410), () => reader.source.fail(problem(410))]) {
    reader.source.open().chunk("1", "old", "A");
    refuse();
    assert.equal((await reader.reconnect()).url.searchParams.has("after"), false);
    reader.source.open().send("5", { type: "expired" }).chunk("6", "new", "B");
    await reader.wait();
    assert.deepEqual([reader.texts, reader.view.isTruncated], [["B"], true]);
  }
});

const nodeRefusals: [number, string, RegExp][] = [
  [
    403,
    problem(403, "the issuer may no longer read"),
    /^cannot read the stream at https:..node3.example: the issuer may no longer/,
  ],
  [404, "<h1>Not found: SECRET</h1>", /node3.example: the response has the status 404$/],
  [410, problem(410), /a detail$/],
  [200, "<!doctype html>", /has not responded with an event stream/],
];
for (const [status, body, message] of nodeRefusals) {
  test(`the reader fails after three responses with the status ${status}`, async (t) => {
    const reader = await start(t);
    for (let i = 0; i < 3; i++) {
      reader.refuse(status, body);
      await reader.reconnect();
    }
    await reader.wait(60_000);
    assert.deepEqual([reader.view.status, Source.all.length], ["failed", 3]);
    assert.match(String(reader.view.error?.message), message);
  });
}

const backendRefusals: [string, SignStream, RegExp][] = [
  ["the status 401", async () => new Response("", { status: 401 }), /the backend has responded with the status 401/],
  ["a login page", async () => new Response("<!doctype html>"), /has returned no stream URL/],
  ["JSON without a URL", async () => Response.json({ path: 1 }), /has returned no stream URL/],
  ["a URL with a position", () => `${urlOf(1)}&after=now`, /has the parameter after or offset/],
];
for (const [name, sign, message] of backendRefusals) {
  test(`the reader fails if the backend returns ${name}`, async (t) => {
    const reader = await start(t);
    reader.sign = sign;
    reader.source.open().chunk("1", "a", "A").fail();
    await reader.wait(60_000);
    assert.deepEqual([reader.view.status, reader.texts, reader.requests, Source.all.length], ["failed", ["A"], 4, 1]);
    assert.match(String(reader.view.error?.message), message);
  });
}

const moments: Record<string, (reader: Awaited<ReturnType<typeof start>>) => unknown> = {
  "a connection": (reader) => reader.source.open().chunk("1", "a", "A"),
  "a pause": (reader) => {
    reader.source.fail();
    return reader.wait();
  },
  "a request for a URL": (reader) => {
    reader.sign = () => new Promise((resolve) => setTimeout(resolve, 2000, urlOf(2)));
    reader.source.fail();
    return reader.wait(500);
  },
};
for (const [name, reach] of Object.entries(moments)) {
  test(`close stops the reader during ${name}`, async (t) => {
    const reader = await start(t);
    await reach(reader);
    const before = [reader.views.length, reader.requests, 1, Source.CLOSED];
    reader.watcher.close();
    await reader.wait(60_000);
    assert.deepEqual([reader.views.length, reader.requests, Source.all.length, reader.source.readyState], before);
  });
}

test("a URL in place of a function, and a runtime without EventSource, are rejected", () => {
  assert.throws(() => watchStream(urlOf(1) as never, () => {}), /takes two functions/);
  Object.assign(globalThis, { EventSource: undefined });
  assert.throws(() => watchStream(() => urlOf(1), console.log), /use agent.followStream/);
});
