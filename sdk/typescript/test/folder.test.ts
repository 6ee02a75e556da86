// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Clients with a file: URL. The tests of the hawser command cover the node's side.

import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, test } from "node:test";
import { pathToFileURL } from "node:url";
import { findProgram, serverPackage } from "../src/base/program.js";
import { Hawser } from "../src/index.js";
import { until } from "./relay.js";

const root = mkdtempSync(join(tmpdir(), "hawser-"));
after(() => rmSync(root, { recursive: true, maxRetries: 5 })); // the nodes exit when their folders are gone

const newFolder = () => join(mkdtempSync(join(root, "test-")), "my ágents, 100% #1");
const address = (folder: string) => JSON.parse(readFileSync(join(folder, "address"), "utf8")) as { pid: number; url: string };

/** Kills a folder's node, and blocks the event loop until the node has exited. */
function killNode(folder: string) {
  const node = address(folder);
  process.kill(node.pid, "SIGKILL");
  while (/^\s*[^Z\s]|l/.test(spawnSync("ps", ["-o", "stat=", "-p", String(node.pid)], { encoding: "utf8" }).stdout));
  return node;
}

const programArgs = (code: string) => [
  "--input-type=module",
  "-e",
  `import { readSync, writeSync } from "node:fs";
   import { Hawser } from "${new URL("../src/index.js", import.meta.url)}";
   ${code}`,
];

test("a program exits and leaves its node running, whatever cluster settings it has", async () => {
  const folder = newFolder();
  const env = { ...process.env, HAWSER_URL: "file:my ágents, 100% #1", HAWSER_TOKEN_FILE: "missing", HAWSER_TIMEOUT: "bad" };
  const code = `const hawser = new Hawser(); process.chdir("/"); await hawser.agent("a").save(1);`;
  execFileSync(process.execPath, programArgs(code), { cwd: join(folder, ".."), env, timeout: 120_000 });
  const { pid } = address(folder);
  const clients = [1, 2, 3].map(() => new Hawser(pathToFileURL(folder).href));
  assert.deepEqual(await Promise.all(clients.map((hawser) => hawser.agent("a").load())), [1, 1, 1]);
  assert.equal(address(folder).pid, pid);
});

test("a claim follows a restart, and nothing is sent to the old port", async () => {
  const folder = newFolder();
  const hawser = new Hawser(`file:${folder}`);
  await hawser.agent("a").claim(
    async (own) => {
      await own.save(1);
      const { port } = new URL(killNode(folder).url);
      let connections = 0;
      const other = createServer((socket) => {
        connections++;
        socket.destroy();
      }).listen(Number(port), "127.0.0.1");
      await own.save(2).finally(() => other.close());
      assert.equal(connections, 0);
    },
    { ttl: 60_000 },
  );
  assert.deepEqual([await hawser.agent("a").load({ version: 1 }), await hawser.agent("a").load()], [1, 2]);
});

test("the renewer restarts the node while the event loop is blocked", async (t) => {
  const folder = newFolder();
  const code = `await new Hawser().agent("a").claim(async (own) => {
    writeSync(1, "blocks");
    readSync(0, new Uint8Array(1));
    await own.save(1);
    writeSync(1, "saved");
  }, { ttl: 12_000 });`;
  const env = { ...process.env, HAWSER_URL: `file:${folder}` };
  const owner = spawn(process.execPath, programArgs(code), { env, stdio: ["pipe", "pipe", "inherit"] });
  t.after(() => owner.kill("SIGKILL"));
  await once(owner.stdout, "data");
  const { pid } = killNode(folder);
  await until(() => {
    try {
      return address(folder).pid !== pid;
    } catch {
      return false; // the node is starting
    }
  });
  owner.stdin.end("x");
  assert.equal(await text(owner.stdout), "saved");
});

test("only a new client recreates a deleted folder", async () => {
  const folder = newFolder();
  const hawser = new Hawser(`file:${folder}`);
  await hawser.agent("a").save(1);
  renameSync(folder, `${folder} moved`);
  await assert.rejects(hawser.agent("a").load(), { code: "invalid", message: /was moved or deleted/ });
  assert.equal(existsSync(folder), false);
  await assert.rejects(new Hawser(`file:${folder}`).agent("a").load(), { code: "not_found" });
});

test("errors name the cause, and the program is found in the npm package", async (t) => {
  const folder = newFolder();
  const bin = join(folder, "node_modules", serverPackage(), "bin");
  mkdirSync(bin, { recursive: true });
  const load = () => new Hawser(`file:${folder}`).agent("a").load();
  await assert.rejects(load(), { code: "invalid", message: /contains other files/ });
  const [env, cwd] = [{ ...process.env }, process.cwd()];
  t.after(() => {
    delete process.env.HAWSER_BINARY;
    Object.assign(process.env, env);
    process.chdir(cwd);
  });
  process.env.HAWSER_BINARY = "/nonexistent/hawser";
  await assert.rejects(load(), { code: "invalid", message: /cannot run the hawser program.*install the packages/ });
  process.env.HAWSER_BINARY = "false";
  await assert.rejects(load(), { code: "invalid", message: /install the hawser program/ });
  writeFileSync(join(bin, "hawser"), "");
  writeFileSync(join(bin, "../package.json"), "{}");
  process.chdir(folder);
  assert.equal(findProgram(), "false");
  delete process.env.HAWSER_BINARY;
  assert.ok(findProgram().endsWith(join(serverPackage(), "bin", "hawser")));
});
