// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The HTTP transport and the job queue honour Retry-After.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { Jobs } from "../src/adapters/jobs.js";
import { retryAfterMs } from "../src/base/transient.js";
import { Hawser } from "../src/index.js";
import { startServer } from "../src/testing.js";

/** Starts a server that first fails with these headers. Returns its URL and the times of its requests. */
async function serve(t: TestContext, status: number, ...failures: Record<string, string>[]) {
  const times: number[] = [];
  const server = createServer((_, response) => {
    const headers = failures[times.push(performance.now()) - 1];
    response.writeHead(headers ? status : 200, { "Content-Type": "application/json", Connection: "close", ...headers }).end("{}");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, times };
}

const gap = ([first = 0, second = 0]: number[]) => second - first;

test("a call waits as requested", async (t) => {
  const { url, times } = await serve(t, 503, { "Retry-After": "0.4" });
  await new Hawser({ url }).call("GET", "cluster");
  assert.ok(gap(times) > 390, `${times}`);
});

test("a call uses other nodes meanwhile", async (t) => {
  const [one, two] = [await serve(t, 429, { "Retry-After": "600" }), await serve(t, 502, {}, {})];
  await new Hawser({ url: `${one.url},${two.url}` }).call("GET", "cluster", { attempt: 30_000 });
  assert.deepEqual([one.times.length, two.times.length], [1, 3]);
});

test("a call gives up at its timeout and reports the remaining delay", async (t) => {
  const { url, times } = await serve(t, 429, { "Retry-After": "600" });
  const call = new Hawser({ url }).call("GET", "cluster", { timeout: 2000 });
  await assert.rejects(call, (error) => retryAfterMs(error) > 500_000 && retryAfterMs(error) < 599_000);
  assert.equal(times.length, 1);
});

test("a job is offered again after the requested delay", async (t) => {
  const hawser = await startServer();
  t.after(() => hawser.stop());
  const jobs = new Jobs<string>(hawser, "queue", { onError: () => {} });
  await jobs.add("work");
  const [times, done] = [[] as number[], new AbortController()];
  await jobs.follow(async () => {
    if (times.push(performance.now()) === 1) throw Object.assign(new Error("busy"), { headers: { "retry-after": "2" } });
    done.abort();
  }, done.signal);
  assert.ok(gap(times) > 1990, `${times}`);
});
