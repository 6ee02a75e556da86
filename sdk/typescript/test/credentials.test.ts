// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TLSSocket } from "node:tls";
import { Hawser } from "../src/index.js";
import { Credentials } from "../src/transport/credentials.js";
import { until } from "./relay.js";

test("proves who calls by https, from options, variables and contexts", async () => {
  const dir = mkdtempSync(join(tmpdir(), "hawser-"));
  const file = (name: string) => join(dir, name);
  const cert = (...words: string[]) => execFileSync(process.env.HAWSER_BINARY || "hawser", ["cert", ...words], { cwd: dir });
  cert("create-ca");
  cert("create-node", "n1");
  cert("create-client", "ci");
  const seen: string[] = [];
  const server = createServer(
    {
      cert: readFileSync(file("n1.pem")),
      key: readFileSync(file("n1-key.pem")),
      ca: readFileSync(file("ca.pem")),
      requestCert: true,
      rejectUnauthorized: false,
    },
    (request, answer) => {
      const { subject } = (request.socket as TLSSocket).getPeerCertificate();
      seen.push(`${request.headers.authorization} of ${subject?.CN}`);
      answer.writeHead(200, { "Content-Type": "application/json" }).end("{}");
    },
  );
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const before = { ...process.env };
  try {
    writeFileSync(file("token"), "hwt_one\n");
    const tls = { tlsCa: file("ca.pem"), tlsClientCert: file("ci.pem"), tlsClientKey: file("ci-key.pem") };
    const given = new Hawser({ url, tokenFile: file("token"), ...tls });
    await given.call("GET", "cluster");
    assert.equal(seen.pop(), "Bearer hwt_one of ci");
    writeFileSync(file("token"), "hwt_two\n");
    await until(async () => {
      await given.call("GET", "cluster");
      return seen.pop() === "Bearer hwt_two of ci";
    });
    await assert.rejects(new Hawser({ url, timeout: 100 }).call("GET", "cluster"), { code: "unavailable" }); // the client does not trust the node's CA
    const mismatched = new Hawser({ url, timeout: 100, ...tls, tlsClientKey: file("n1-key.pem") });
    await assert.rejects(mismatched.agent("a").save(1), { code: "unavailable" }); // nothing was sent, so the outcome is known

    mkdirSync(file("hawser"));
    const said = { url, tls_ca: file("ca.pem"), token_file: file("token") };
    writeFileSync(file("hawser/contexts.json"), JSON.stringify({ use: "a", contexts: { a: said } }), { mode: 0o600 });
    for (const name of ["HAWSER_URL", "HAWSER_ENDPOINTS", "HAWSER_CONTEXT"]) delete process.env[name];
    process.env.XDG_CONFIG_HOME = dir;
    process.env.HAWSER_TOKEN = "hwt_variable";
    await new Hawser().call("GET", "cluster");
    assert.equal(seen.pop(), "Bearer hwt_variable of undefined");
    await new Hawser({ context: "a" }).call("GET", "cluster");
    assert.equal(seen.pop(), "Bearer hwt_two of undefined");
    assert.throws(() => new Hawser({ context: "no" }), { code: "invalid" });

    const text = `\ufeff${JSON.stringify({ contexts: { Jörg: said, b: said } })}`;
    for (const encoding of ["utf8", "utf16le"] as const) {
      writeFileSync(file("hawser/contexts.json"), text, encoding);
      await new Hawser({ context: "Jörg" }).call("GET", "cluster");
    }
    writeFileSync(file("hawser/contexts.json"), text.slice(1), "latin1");
    assert.throws(() => new Hawser({ context: "b" }), /not UTF-8/);
    writeFileSync(file("hawser/contexts.json"), text.replace("Jörg", "b"));
    assert.throws(() => new Hawser({ context: "b" }), /duplicate key "b"/);
  } finally {
    for (const name of ["HAWSER_URL", "HAWSER_ENDPOINTS", "HAWSER_CONTEXT", "XDG_CONFIG_HOME", "HAWSER_TOKEN"]) {
      if (before[name] === undefined) delete process.env[name];
      else process.env[name] = before[name];
    }
    server.closeAllConnections();
    server.close();
    rmSync(dir, { recursive: true });
  }
});

test("a client and its renewer keep the old certificate and key until both are replaced", (t) => {
  const dir = mkdtempSync(join(tmpdir(), "hawser-"));
  t.after(() => rmSync(dir, { recursive: true }));
  const file = (name: string) => join(dir, name);
  for (const words of [["create-ca"], ["create-client", "old"], ["create-client", "new"]]) {
    execFileSync(process.env.HAWSER_BINARY || "hawser", ["cert", ...words], { cwd: dir });
  }
  const pairOf = (name: string) => ({
    cert: readFileSync(file(`${name}.pem`), "utf8"),
    key: readFileSync(file(`${name}-key.pem`), "utf8"),
  });
  const [oldPair, newPair] = [pairOf("old"), pairOf("new")];
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const client = new Credentials({ tlsClientCert: file("old.pem"), tlsClientKey: file("old-key.pem") }, () => undefined);

  copyFileSync(file("new-key.pem"), file("old-key.pem"));
  now += 5000;
  assert.deepEqual(client.tls("https://node"), oldPair);
  const { sources, texts } = client.settings();
  const renewer = new Credentials(sources, () => undefined, texts);
  now += 5000;
  assert.deepEqual(renewer.tls("https://node"), oldPair);

  copyFileSync(file("new.pem"), file("old.pem"));
  now += 5000;
  for (const credentials of [client, renewer]) assert.deepEqual(credentials.tls("https://node"), newPair);
});
