// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The calls that no node recognizes as a retry. tests/interruptions has them with real nodes.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import { type AddressInfo, createServer as createTcpServer } from "node:net";
import { type TestContext, test } from "node:test";
import { Hawser } from "../src/index.js";

/** Starts a server that passes the number of each request to `respond`, and returns its URL and that count. */
async function node(t: TestContext, respond: (response: ServerResponse, count: number) => void) {
  const seen = { url: "", requests: 0 };
  const server = createServer((_, response) => respond(response, ++seen.requests));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  seen.url = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return seen;
}

const succeed = (response: ServerResponse) => response.writeHead(204).end();
const unclaim = (db: Hawser) => db.call("POST", "open/a", { write: true, attempt: 100 });

for (const { code, retry, want } of [
  { code: "unavailable", retry: "backoff", want: 2 },
  { code: "overloaded", retry: "backoff", want: 2 },
  { code: "not_leader", retry: "elsewhere", want: 2 },
  { code: "outcome_unknown", retry: "same-id", want: 1 },
  { code: "deadline", retry: "backoff", want: 1 },
]) {
  test(`after ${code}, a call that is sent once has made ${want} requests`, async (t) => {
    const seen = await node(t, (response, count) =>
      count > 1 ? succeed(response) : response.writeHead(503).end(JSON.stringify({ code, retry })),
    );
    const call = unclaim(new Hawser({ url: seen.url, timeout: 120_000 }));
    await (want === 1 ? assert.rejects(call, { code: "outcome_unknown" }) : call);
    assert.equal(seen.requests, want);
  });
}

test("a call that is sent once waits for its whole timeout, and tries no other node", async (t) => {
  const silent = await node(t, () => {});
  const other = await node(t, succeed);
  const began = performance.now();
  await assert.rejects(unclaim(new Hawser({ url: `${silent.url},${other.url}`, timeout: 5000 })), { code: "outcome_unknown" });
  assert.ok(performance.now() - began > 4900);
  assert.deepEqual([silent.requests, other.requests], [1, 0]);
});

test("a call that is sent once passes a refused and a hanging connection", async (t) => {
  const hanging = createTcpServer((socket) => t.after(() => socket.destroy()));
  await once(hanging.listen(0, "127.0.0.1"), "listening");
  t.after(() => hanging.close());
  const closed = createTcpServer();
  await once(closed.listen(0, "127.0.0.1"), "listening");
  const [refusing, silent] = [closed, hanging].map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`);
  await once(closed.close(), "close");
  const working = await node(t, succeed);
  await unclaim(new Hawser({ url: `${refusing},https://${silent},${working.url}`, timeout: 120_000 }));
  assert.equal(working.requests, 1);
});

test("a call that is sent once avoids idle connections", async (t) => {
  const sockets = new Set<unknown>();
  const { url } = await node(t, (response) => {
    sockets.add(response.socket);
    succeed(response);
  });
  const db = new Hawser({ url, timeout: 120_000 });
  await db.call("GET", "cluster");
  await unclaim(db);
  assert.equal(sockets.size, 2);
});

test("loadAll fails if the token is rejected inside a successful response", async (t) => {
  const problem = { code: "unauthenticated", retry: "never", detail: "revoked" };
  const seen = await node(t, (response, count) =>
    count % 2 ? response.end(`${JSON.stringify({ size: 0, problem })}\n`) : response.writeHead(401).end(JSON.stringify(problem)),
  );
  const db = new Hawser({ url: seen.url, timeout: 120_000 });
  await assert.rejects(db.loadAll([{ agent: "a", version: 1 }]), { code: "unauthenticated" });
  assert.equal(seen.requests, 2);
});
