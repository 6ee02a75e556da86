// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests sign-in with a client certificate. Chromium reads the certificate from its own database and
// settings.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { freeBase } from "../../../sdk/typescript/src/testing";
import { openOwn } from "./browser";

const program = process.env.HAWSER_BINARY || "hawser";
const home = mkdtempSync(join(tmpdir(), "hawser-console-"));
let stop = async () => {};
let url = "";

before(async () => {
  const base = await freeBase(1);
  const address = (port: number) => `127.0.0.1:${base + port}`;
  url = `https://${address(60)}`;
  run("cert", "create-ca");
  run("cert", "create-node", "n1", "--host", "127.0.0.1");
  run("cert", "create-client", "alice");
  const flags = {
    name: "n1",
    "bootstrap-expect": 1,
    "data-dir": "data",
    "client-addr": address(0),
    "peer-addr": address(1),
    "gossip-addr": address(2),
    "http-addr": address(60),
    "tls-cert": "n1.pem",
    "tls-key": "n1-key.pem",
    "tls-client-ca": "ca.pem",
  };
  const words = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
  const node = spawn(program, ["server", ...words], { cwd: home, stdio: "ignore" });
  const ended = once(node, "exit");
  stop = async () => {
    node.kill();
    await ended;
  };
  const remote = [
    "--endpoints",
    address(0),
    "--tls-ca",
    "ca.pem",
    "--tls-client-cert",
    "alice.pem",
    "--tls-client-key",
    "alice-key.pem",
  ];
  run("cluster", "status", "--wait", "1m", ...remote);
  run("access", "grant", "alice", "admin", ...remote);
  run("access", "enable", ...remote);
});
after(async () => {
  await stop();
  rmSync(home, { recursive: true });
});

function run(...words: string[]): void {
  execFileSync(program, words, { cwd: home, stdio: ["ignore", "ignore", "inherit"] });
}

// Claim: a browser's client certificate signs the user in, and the console shows the identity.
// Without a certificate it asks for a token.
test("a certificate signs in", async () => {
  const outsider = await openOwn(join(home, "stranger"), url);
  await outsider.page.getByLabel("Your token").waitFor();
  await outsider.close();

  const nss = join(home, "alice/.pki/nssdb");
  mkdirSync(nss, { recursive: true });
  execFileSync(
    "openssl",
    [
      ...[
        "pkcs12",
        "-export",
        "-in",
        "alice.pem",
        "-inkey",
        "alice-key.pem",
        "-name",
        "alice",
        "-out",
        "alice.p12",
        "-passout",
        "pass:",
      ],
    ],
    { cwd: home },
  );
  execFileSync("certutil", ["-N", "-d", `sql:${nss}`, "--empty-password"]);
  execFileSync("pk12util", ["-i", join(home, "alice.p12"), "-d", `sql:${nss}`, "-W", ""]);
  const { page, faults, close } = await openOwn(join(home, "alice"), url);
  await page.getByRole("table").waitFor();
  await page.getByText("alice").waitFor();
  assert.deepEqual(faults, []);
  await close();
});
