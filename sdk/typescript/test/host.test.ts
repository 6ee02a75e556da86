// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import dns from "node:dns";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import { lookup } from "../src/transport/host.js";
import { send } from "../src/transport/send.js";

test('under TLS a host keeps its address after "no such host"', async (t) => {
  let failure: Error | null = null;
  t.mock.method(dns, "lookup", (_name: string, _options: unknown, done: (error: Error | null, found?: unknown) => void) =>
    failure ? done(failure) : done(null, [{ address: "127.0.0.1", family: 4 }]),
  );
  const resolve = () => new Promise((done) => lookup("node.test", {}, (error, found) => done(error ?? found), true));
  assert.equal(await resolve(), "127.0.0.1");
  failure = Object.assign(new Error("no such host"), { code: "ENOTFOUND" });
  assert.equal(await resolve(), "127.0.0.1");
  assert.equal(await resolve(), "127.0.0.1");
});

test("a removed name loses its address if Node.js accepts any certificate", { skip: process.platform !== "linux" }, async (t) => {
  const server = createServer((socket) => socket.destroy());
  t.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  let failure: Error | null = null;
  t.mock.method(dns, "lookup", (_name: string, _options: unknown, done: (error: Error | null, found?: unknown) => void) =>
    failure ? done(failure) : done(null, [{ address: "127.0.0.1", family: 4 }]),
  );
  const url = `https://removed.test:${(server.address() as AddressInfo).port}/`;
  const request = { method: "GET", url, headers: {}, body: undefined, signal: new AbortController().signal };
  const isNotFound = () => send(request).catch((error) => error.code === "ENOTFOUND");
  assert.equal(await isNotFound(), false);
  failure = Object.assign(new Error("no such host"), { code: "ENOTFOUND" });
  assert.equal(await isNotFound(), false);
  process.env.NODE_TLS_REJECT_UNAUTHORIZED = "0";
  t.after(() => delete process.env.NODE_TLS_REJECT_UNAUTHORIZED);
  assert.equal(await isNotFound(), true);
});
