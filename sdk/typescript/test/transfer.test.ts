// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A call that transfers a state times out when it is idle, not when it is slow.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { describe, type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Hawser } from "../src/index.js";

const timeout = 2000;
const body = new Uint8Array(100_000);

/**
 * Starts a fake node. If `moves` is true, the node reports that its requests are making progress.
 * Otherwise it reports them as idle.
 */
async function node(t: TestContext, moves: boolean, answer: (to: ServerResponse) => unknown) {
  const requests: unknown[] = [];
  const server = createServer((request, response) => {
    response.setHeader("Content-Type", "application/json");
    const id = request.resume().url?.split("/v1/progress/")[1];
    if (id) return void response.end(JSON.stringify({ still_ms: moves && requests.includes(id) ? 0 : 3_600_000 }));
    requests.push(request.headers["progress-id"]);
    answer(response);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, requests };
}

describe("a call with a state", { concurrency: true }, () => {
  test("waits while the node says that the request moves", async (t) => {
    const { url, requests } = await node(t, true, (to) => sleep(1.5 * timeout).then(() => to.end("{}")));
    const db = new Hawser({ url, timeout });
    await Promise.all([db.call("PUT", "state/a", { body }), db.call("GET", "state/a")]);
    assert.equal(requests.length, 2);
  });

  test("waits while the answer comes", async (t) => {
    const { url, requests } = await node(t, false, async (to) => {
      for (let i = 0; i < 30; i++) await sleep(timeout / 20, to.write(body));
      to.end();
    });
    assert.equal((await new Hawser({ url, timeout }).call("GET", "state/a")).body.length, 30 * body.length);
    assert.equal(requests.length, 1);
  });

  test("ends if the request stands still, and at a timeout of its own", async (t) => {
    for (const moves of [false, true]) {
      const { url } = await node(t, moves, () => {});
      const call = new Hawser({ url, timeout: 500 }).call("PUT", "state/a", { body, ...(moves && { timeout: 500 }) });
      await assert.rejects(call, { message: /no answer within/, reasonCode: "timeout" });
    }
  });
});
