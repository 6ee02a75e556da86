// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests the parsing of tokens and addresses against a table of cases that Go and Python also use.

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, beforeEach, test } from "node:test";
import { inspect } from "node:util";
import { parseAddresses, setting } from "../src/base/setting.js";
import { Hawser, HawserError, type HawserOptions } from "../src/index.js";

type Case<T> = { name: string; text: string; want?: T; error?: boolean; cause?: string };
const cases: { tokens: Case<string>[]; addresses: Case<string[]>[] } = JSON.parse(
  readFileSync(new URL("../../../../internal/config/settingtest/cases.json", import.meta.url), "utf8"),
);
const token = cases.tokens[0]?.want as string;

const dir = mkdtempSync(join(tmpdir(), "hawser-"));
const file = join(dir, "token");
const contexts = join(dir, "hawser/contexts.json");
mkdirSync(join(dir, "hawser"));
process.env.XDG_CONFIG_HOME = dir;

const server = createServer((request, response) => {
  response.writeHead(200, { "Content-Type": "application/json" }).end(JSON.stringify(request.headers.authorization));
});
await once(server.listen(0, "127.0.0.1"), "listening");
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

beforeEach(() => {
  for (const name of ["URL", "ENDPOINTS", "TOKEN", "TOKEN_FILE", "CONTEXT"]) delete process.env[`HAWSER_${name}`];
});

after(() => {
  server.close();
  server.closeAllConnections();
  rmSync(dir, { recursive: true });
});

const shown = (value: unknown) => inspect(value, { depth: null, showHidden: true });

function assertRefused(options: HawserOptions, cause = ""): void {
  assert.throws(
    () => new Hawser(options),
    (error) =>
      error instanceof HawserError &&
      error.code === "invalid" &&
      error.message.includes(cause) &&
      !shown(error).includes("SECRET"),
  );
}

for (const { name, text, want, error, cause } of cases.tokens) {
  test(`token: ${name}`, async () => {
    const check = async (options: HawserOptions) => {
      if (error) return assertRefused(options, cause);
      const hawser = new Hawser(options);
      assert.equal((await hawser.call("GET", "cluster")).json(), `Bearer ${want}`);
      assert.doesNotMatch(shown(hawser), /SECRET/);
    };
    await check({ url, token: text });
    writeFileSync(contexts, JSON.stringify({ contexts: { c: { url, token_file: file } } }), { mode: 0o600 });
    process.env.HAWSER_TOKEN_FILE = `"${file}"\r\n`;
    const wide = () => Buffer.from(`\uFEFF${text}`, "utf16le");
    for (const data of [text, `\uFEFF${text}`, wide(), wide().swap16()]) {
      writeFileSync(file, data);
      for (const options of [{ url, tokenFile: file }, { context: "c" }, { url }]) await check(options);
    }
    rmSync(file);
    if (text.includes("\0")) return;
    process.env.HAWSER_TOKEN = text;
    process.env.HAWSER_URL = `\uFEFF"${url}" # local\r\n`;
    await check({});
  });
}

for (const { name, text, want } of cases.addresses) {
  test(`addresses: ${name}`, () => {
    process.env.HAWSER_URL = text;
    for (const options of [{ url: text }, {}]) {
      if (want) assert.doesNotMatch(shown(new Hawser(options)), /SECRET/);
      else assertRefused(options);
    }
    for (const given of want ? [text, setting("HAWSER_URL") as string] : []) {
      assert.deepEqual(parseAddresses(given).replace(/http:|\//g, ""), want?.join());
    }
  });
}

test("an address that a shell has read from a UTF-16 file", () => {
  assertRefused({ url: `\uFFFD\uFFFD${url}` }, "UTF-16");
});

test("other errors quote no secret", () => {
  assertRefused({ url, tokenFile: token });
  assertRefused({ url, tlsClientCert: contexts, tlsClientKey: "-----BEGIN PRIVATE KEY-----\nSECRET" });
  for (const data of ["", "# only a comment\n", Buffer.from(`${token}\xe9`, "latin1"), token.repeat(1000)]) {
    writeFileSync(file, data);
    assertRefused({ url, tokenFile: file });
  }
  writeFileSync(contexts, '{"url": SECRET}', { mode: 0o600 });
  assertRefused({ context: "c" });
});

test("a token may be the bytes of a file", async () => {
  const hawser = new Hawser({ url, token: Buffer.from(`\uFEFF${token}\r\n`, "utf16le") as never });
  assert.equal((await hawser.call("GET", "cluster")).json(), `Bearer ${token}`);
});

test("the error names a Bearer prefix", () => {
  rmSync(contexts, { force: true });
  for (const prefix of ["Bearer ", "bearer\t", "Authorization: Bearer "]) {
    assertRefused({ token: `${prefix}SECRET` });
    assert.throws(() => new Hawser({ token: `${prefix}SECRET` }), /remove "Bearer"/);
  }
});
