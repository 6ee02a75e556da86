// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Hawser } from "../src/index.js";
import { startServer } from "../src/testing.js";

test("a client stays with its cluster", { timeout: 240_000 }, async (t) => {
  const old = await startServer();
  await sleep(1100); // a cluster's generation is its creation time in seconds
  const next = await startServer();
  let target = old.url;
  const address = createServer((from, to) => {
    const passed = request(target + from.url, { method: from.method, headers: from.headers }, (answer) => {
      answer.pipe(to.writeHead(answer.statusCode ?? 502, answer.headers));
    });
    from.pipe(passed.on("error", () => to.destroy()));
  }).listen(0, "127.0.0.1");
  t.after(async () => {
    address.close().closeAllConnections();
    await Promise.all([old.stop(), next.stop()]);
  });
  await once(address, "listening");
  const proxy = `http://127.0.0.1:${(address.address() as AddressInfo).port}`;
  await new Hawser(old.url).agent("which").save("old");
  await new Hawser(next.url).agent("which").save("next");

  await t.test("and skips a node of another cluster", async () => {
    const agent = new Hawser(`${proxy},${old.url}`).agent("which");
    assert.equal(await agent.load(), "old");
    target = next.url;
    assert.equal(await agent.load(), "old");
  });

  await t.test("and follows a newer local cluster, but never returns", async () => {
    target = old.url;
    const agent = new Hawser({ url: proxy, timeout: 5000 }).agent("which");
    assert.equal(await agent.load(), "old");
    target = next.url;
    assert.equal(await agent.load(), "next");
    target = old.url;
    await assert.rejects(agent.load(), { code: "wrong_cluster" });
  });
});
