// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A client limits its large transfers, and no small call waits for them.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { Hawser } from "../src/index.js";
import { until } from "./relay.js";

const large = new Uint8Array(300_000);
const patient = 3_600_000; // a timeout that no test reaches

/** Starts a node that answers the agent `small` at once, and holds the responses for all other agents. */
async function startNode(t: TestContext) {
  const held: ServerResponse[] = [];
  const server = createServer((request, response) => {
    response.setHeader("Content-Type", "application/json");
    request.resume().once("end", () => {
      if (/\/(small|renew|progress)\b/.test(request.url ?? "")) response.end("{}");
      else held.push(response);
    });
  });
  await once(server.listen({ port: 0, host: "127.0.0.1", backlog: 2000 }), "listening");
  const stop = new AbortController();
  t.after(() => {
    stop.abort();
    server.close().closeAllConnections();
  });
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, held, signal: () => AbortSignal.any([stop.signal]) };
}

function times<T>(count: number, start: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => start(index));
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
  for (let round = 0; round < 20; round++) {
    await db.call("PUT", "state/small", { body: new Uint8Array(3000), write: true });
    await db.call("GET", "state/small");
  }
});
