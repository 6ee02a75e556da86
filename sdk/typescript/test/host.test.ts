// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import dns from "node:dns";
import { test } from "node:test";
import { lookup } from "../src/transport/host.js";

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
