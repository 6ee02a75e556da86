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

test("an agent ends when its cluster is replaced", { timeout: 240_000 }, async (t) => {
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

  // Test both ways in which the process can notice the replaced cluster: when it saves, and when it
  // claims the agent again after losing it.
  for (const isLostFirst of [false, true]) {
    target = old.url;
    const hawser = new Hawser(`http://127.0.0.1:${(address.address() as AddressInfo).port}`);
    const running = hawser.run(
      `counter-${isLostFirst}`,
      async (turn) => {
        assert.equal(target, old.url, "the agent runs in the new cluster");
        if (++turn.state < 2) return;
        target = next.url;
        if (isLostFirst && !turn.signal.aborted) await once(turn.signal, "abort");
      },
      { start: 0 },
    );
    await assert.rejects(running, /the cluster was replaced/);
  }
});
