// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The rules that keep a thousand agents from opening their connections at once.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Hawser } from "../src/index.js";
import { Gate } from "../src/tasks/gate.js";
import { until } from "./relay.js";

test("a gate admits eight waiting tasks in each turn of the event loop", async () => {
  const gate = new Gate(20);
  const leaves = await Promise.all(Array.from({ length: 20 }, () => gate.enter()));
  let entered = 0;
  for (let i = 0; i < 21; i++) void gate.enter().then(() => entered++);
  await setImmediate(); // each count below then covers one whole turn
  for (const leave of leaves) leave();
  const counts: number[] = [];
  for (let turn = 0; turn < 4; turn++) {
    await setImmediate();
    counts.push(entered);
  }
  assert.deepEqual(counts, [8, 16, 20, 20]);
});

/** Starts a node that holds each long poll, and answers every other request with a status. */
async function startNode(t: TestContext, status: number) {
  const polls: ServerResponse[] = [];
  const server = createServer((request, response) => {
    response.setHeader("Content-Type", "application/json").setHeader("Cluster-Id", "test");
    if (request.url?.includes("messages")) polls.push(response);
    else response.writeHead(status).end("{}");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, polls };
}

for (const [agents, minStaying, maxStaying] of [
  [50, 0, 0],
  [200, 100, 200],
] as const) {
  test(`${minStaying} to ${maxStaying} of ${agents} long polls stay at a node that has failed one other call`, async (t) => {
    const [first, second] = [await startNode(t, 503), await startNode(t, 200)];
    const db = new Hawser({ url: `${first.url},${second.url}` });
    const poll = () => db.call("GET", "messages/a", { wait: 600_000 });
    const polling = Array.from({ length: agents }, () => poll().then(poll));
    await until(() => first.polls.length === agents);
    await db.call("GET", "cluster");
    for (const response of first.polls.splice(0)) response.end("{}");
    await until(() => first.polls.length + second.polls.length === agents);
    const staying = first.polls.length;
    for (const response of [...first.polls, ...second.polls]) response.end("{}");
    await Promise.all(polling);
    assert.ok(minStaying <= staying && staying <= maxStaying, `${staying} polls stayed`);
  });
}
