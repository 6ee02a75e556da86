// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Claims and locks of real processes whose event loop is blocked.

import assert from "node:assert/strict";
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { fileURLToPath, pathToFileURL } from "node:url";
import { type Server, startServer } from "../src/testing.js";
import * as aged from "./aged.js";
import { until } from "./relay.js";

const ttl = 3000;
const patient = { timeout: 120_000 };
const source = new URL("../src/", import.meta.url);
const dir = mkdtempSync(join(tmpdir(), "hawser-"));
const file = (name: string) => join(dir, name);
/** The command of another runtime to try, such as `deno run --allow-all`. */
const [runtime = process.execPath, ...flags] = process.env.HAWSER_TEST_RUNTIME?.split(" ") ?? [];
const children: ChildProcess[] = [];

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(async () => {
  for (const child of children) child.kill("SIGKILL");
  await hawser.stop();
  rmSync(dir, { recursive: true });
});

/** Starts a program, and returns once it reports that it blocks or waits. */
async function start(name: string, code: string, variables = {}, from = source) {
  const program = `
    import { readSync, writeSync } from "node:fs";
    import { Hawser } from "${from}index.js";
    const [hawser, name, ttl] = [new Hawser(), "${name}", ${ttl}];
    const say = (line) => writeSync(1, line + "\\n");
    const block = () => { say("ready"); readSync(0, new Uint8Array(1)); }; // until the test writes a byte
    const tell = (held) => { try { held.check(); say("owns"); } catch (error) { say(error.detail); } };
    const hold = (first) => hawser.lock(name, async (lock) => { first?.(lock); block(); tell(lock); }, { ttl });
    ${code}`;
  writeFileSync(file(`${name}.mjs`), program);
  const env = { ...process.env, HAWSER_URL: hawser.url, ...variables };
  const child = spawn(runtime, [...flags, `${name}.mjs`], { cwd: dir, env });
  children.push(child);
  const [errors, exit] = [text(child.stderr), once(child, "exit")];
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const said = async (): Promise<string> => (await lines.next()).value ?? (await errors);
  assert.equal(await said(), "ready");
  const wake = () => {
    child.stdin.write("x");
    return said();
  };
  return { child, said, wake, errors, exit };
}

async function waiters(name: string): Promise<number> {
  return ((await hawser.call("GET", `locks/${name}`)).json() as { waiters: unknown[] }).waiters.length;
}

test("a blocked process keeps what it owns, gets its answers, and exits", patient, async () => {
  const many = await start(
    "many",
    `const locks = [];
    const nest = (i) => i < 100
      ? hawser.lock(name + i, (lock) => { locks.push(lock); return nest(i + 1); }, { ttl })
      : hawser.agent(name).claim(async (own) => {
          own.progress(1000);
          own.progress();
          const call = hawser.call("GET", "agents", { timeout: ttl }); // its time passes during the block
          await null;
          block();
          for (const lock of locks) lock.check();
          say((await call).status + " " + (await own.save(1)).version);
        }, { ttl });
    await nest(0);`,
  );
  const queued = await hawser.lock("queue", async () => {
    const queued = await start(
      "queue",
      `const wait = hawser.lock(name, async (lock) => tell(lock), { ttl });
      while ((await hawser.call("GET", "locks/queue")).json().waiters.length === 0);
      block();
      await wait;`,
    );
    await assert.rejects(
      hawser.lock("many99", async () => {}, { timeout: 1.5 * ttl }),
      { code: "busy" },
    );
    assert.equal(await waiters("queue"), 1);
    return queued;
  });
  assert.equal(await queued.wake(), "owns");
  assert.equal(await many.wake(), `200 ${aged.version(1)}`);
  assert.deepEqual(await many.exit, [0, null]);
  assert.equal(await many.errors, "");
});

test("a process that does not work loses what it owns", patient, async () => {
  cpSync(fileURLToPath(source), file("bundle"), { recursive: true, filter: (path) => !path.includes("renewer-thread") });
  writeFileSync(file("bundle/package.json"), '{"type": "module"}');
  const killed = await start("killed", "await hold();");
  killed.child.kill("SIGKILL");
  const stopped = await start("stopped", "await hold();");
  stopped.child.kill("SIGSTOP");
  const programs = [
    ["stopped", stopped, /no renewal was confirmed/],
    ["hung", await start("hung", "await hold(({ progress }) => progress(1000));"), /shows no progress/],
    ["off", await start("off", "await hold();", { HAWSER_RENEWER: "off" }), /HAWSER_RENEWER is off/],
    ["bundled", await start("bundled", "await hold();", {}, pathToFileURL(file("bundle/"))), /is bundled/],
  ] as const;
  await hawser.lock("killed", async () => {});
  for (const [name, program, reason] of programs) {
    await hawser.lock(name, async () => {
      program.child.kill("SIGCONT");
      assert.match(await program.wake(), reason); // the program notices the loss at its first check after its event loop is unblocked
    });
  }
});

test("a grant that is over starts no work", patient, async () => {
  const late = await hawser.lock("late", async () => {
    const late = await start(
      "late",
      `import { readFileSync } from "node:fs";
      say("ready");
      await hawser.lock(name, async () => say(readFileSync("holder", "utf8")), { ttl: 2000 });`,
    );
    await until(async () => (await waiters("late")) === 1);
    late.child.kill("SIGSTOP");
    return late;
  });
  await hawser.lock("late", async () => {
    writeFileSync(file("holder"), "the test");
    late.child.kill("SIGCONT");
    await until(async () => late.child.exitCode !== null || (await waiters("late")) === 1);
    writeFileSync(file("holder"), "nobody");
  });
  assert.equal(await late.said(), "nobody");
});

test("the renewer proves who calls, follows the token, and reports", patient, async (t) => {
  for (const words of [["create-ca"], ["create-node", "n1"], ["create-client", "ci"]]) {
    execFileSync(process.env.HAWSER_BINARY || "hawser", ["cert", ...words], { cwd: dir });
  }
  const seen: string[] = [];
  const [cert, key, ca] = ["n1.pem", "n1-key.pem", "ca.pem"].map((name) => readFileSync(file(name)));
  const node = createServer({ cert, key, ca, requestCert: true }, async (request, answer) => {
    const { reports = [] } = JSON.parse((await text(request)) || "{}");
    for (const { waiting } of reports) seen.push(`${request.headers.authorization} ${waiting ? "waits" : "works"}`);
    answer.writeHead(200, { "Content-Type": "application/json" }).end('{"granted": true, "fence": "1", "lost": []}');
  });
  t.after(() => node.close().closeAllConnections());
  await once(node.listen(0, "127.0.0.1"), "listening");
  writeFileSync(file("token"), "hwt_one");
  const program = await start(
    "secure",
    `const url = "https://127.0.0.1:${(node.address() as AddressInfo).port}";
    const secure = new Hawser({ url, tokenFile: "token", tlsCa: "ca.pem", tlsClientCert: "ci.pem", tlsClientKey: "ci-key.pem" });
    await secure.lock(name, async (lock) => {
      await new Promise((resolve) => { lock.report = () => { resolve(); return { waiting: true }; }; });
      lock.report = () => ({ waiting: false });
      lock.progress();
      block();
      tell(lock);
    }, { ttl: 4 * ttl });`, // the thread must start, load TLS and connect within one TTL
  );
  await until(() => seen.includes("Bearer hwt_one works"));
  writeFileSync(file("token"), "hwt_two");
  await until(() => seen.includes("Bearer hwt_two works"));
  assert.equal(await program.wake(), "owns");
});
