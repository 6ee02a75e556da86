// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A production build of Next.js, started as the guide describes, survives a kill and a rolling deploy.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { startServer } from "../../../sdk/typescript/dist/src/testing.js";
import { AppServer, until } from "../runtime/app.ts";

const next = "node_modules/next/dist/bin/next";

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

function build(): void {
  const guide = readFileSync("../../../docs/frameworks/workflow-sdk.md", "utf8");
  const [, startup, instrumentation] = Array.from(guide.matchAll(/```ts\n(.*?)```/gs), ([, block]) => block as string);
  writeFileSync("world.js", startup as string);
  writeFileSync("instrumentation.js", instrumentation as string);
  execFileSync(process.execPath, [next, "build"], { stdio: "inherit" });
}

test("orders are charged once and by their own build", async (t) => {
  const hawser = await startServer();
  const gate = mkdtempSync(`${tmpdir()}/hawser-gate-`);
  const servers: AppServer[] = [];
  t.after(async () => {
    await Promise.all(servers.map((server) => server.stop()));
    await hawser.stop();
    rmSync(gate, { recursive: true });
  });
  Object.assign(process.env, {
    HAWSER_URL: hawser.url,
    WORKFLOW_TARGET_WORLD: "@hawserdb/workflow",
    NEXT_MANUAL_SIG_HANDLE: "true",
    NEXT_TELEMETRY_DISABLED: "1",
    GATE: gate,
  });
  build();

  const calls: string[] = [];
  const called = (call: string) => until(call, () => calls.includes(call));
  const isDrained = (id: string) => spawnSync("node_modules/.bin/hawser-workflow", ["deployments", "--drained", id]).status === 0;
  async function serve(build: string) {
    const PORT = String(await freePort());
    const onLine = (line: string) => line.startsWith("> ") && calls.push(line.slice(2));
    const server = new AppServer({ PORT, BUILD: build, HAWSER_WORKFLOW_DEPLOYMENT: build }, onLine, [
      next,
      "start",
      "-H",
      "localhost",
    ]);
    server.ready.catch(() => {}); // Next.js does not print "ready"
    servers.push(server);
    const url = `http://localhost:${PORT}/orders`;
    await until(`a server of ${build}`, () => fetch(url, { method: "OPTIONS" }).catch(() => undefined));
    const call = async (...body: string[]) => (await fetch(url, { method: "POST", body: JSON.stringify(body) })).json();
    return { server, call };
  }

  // A kill repeats only the interrupted step.
  const first = await serve("v1");
  writeFileSync(`${gate}/a tax`, "");
  const a = await first.call("start", "a");
  await called("v1 charges a tax");
  await first.server.stop("SIGKILL");
  rmSync(`${gate}/a tax`);
  const second = await serve("v1");
  await until("the hook of a", async () => (await hawser.agent("workflow/hooks/a").load({ default: null })) !== null);

  // v2 starts, and v1 gets SIGTERM during a step.
  writeFileSync(`${gate}/b goods`, "");
  const b = await second.call("start", "b");
  await called("v1 charges b goods");
  const fresh = await serve("v2");
  const stopped = second.server.stop("SIGTERM");
  assert.equal(await second.call("approve", "unknown"), false); // the HTTP server stays open
  rmSync(`${gate}/b goods`);
  await stopped;
  assert.equal(second.server.process.exitCode, 0);

  // The orders of v1 wait for v1, while v2 runs its own order.
  await until("the approval of a", () => fresh.call("approve", "a"));
  const c = await fresh.call("start", "c");
  await until("the hook of c", () => fresh.call("approve", "c"));
  assert.deepEqual(await fresh.call("result", c), ["c fee", "c goods", "c tax", "c shipping"]);
  assert.deepEqual([isDrained("v1"), isDrained("v2")], [false, true]);
  assert.deepEqual(
    calls.filter((call) => call.endsWith("b tax")),
    [],
  );

  await serve("v1");
  await until("the hook of b", () => fresh.call("approve", "b"));
  assert.deepEqual(await fresh.call("result", a), ["a goods", "a tax", "a shipping"]);
  assert.deepEqual(await fresh.call("result", b), ["b goods", "b tax", "b shipping"]);
  assert.ok(isDrained("v1"));
  const charges = (build: string, ...names: string[]) => names.map((name) => `${build} charges ${name}`);
  assert.deepEqual(calls.sort(), [
    ...charges("v1", "a goods", "a shipping", "a tax", "a tax", "b goods", "b shipping", "b tax"),
    ...charges("v2", "c fee", "c goods", "c shipping", "c tax"),
  ]);
});
