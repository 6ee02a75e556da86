// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs the page of docs/streams.md in Chromium, against real nodes that fail.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { after, before, type TestContext, test } from "node:test";
import { promisify } from "node:util";
import type { Browser } from "playwright-core";
import { findProgram } from "../../../sdk/typescript/src/base/program";
import { Hawser } from "../../../sdk/typescript/src/client/client";
import { startServer } from "../../../sdk/typescript/src/testing";
import { openBrowser } from "./browser";
import { append, compiledReader, sampleBelow } from "./manual";

const timeout = 180_000;
const httpOffset = 60; // from the port for commands to the HTTP port, in `hawser dev`

let browser: Browser;
before(async () => {
  browser = await openBrowser();
});
after(() => browser?.close());

async function startCluster(t: TestContext, nodes = 1) {
  const cluster = await startServer({ nodes });
  t.after(() => cluster.stop());
  return { cluster, db: new Hawser({ url: cluster.url, timeout }) };
}

function newDirectory(t: TestContext): string {
  const directory = mkdtempSync(`${tmpdir()}/page-`);
  t.after(() => rmSync(directory, { recursive: true, maxRetries: 10 })); // a folder's node exits when its folder is gone
  return directory;
}

/** Opens the manual's page for the agent "chat". The test may change the fields of `backend` at any time. */
async function openPage(t: TestContext, db: Hawser) {
  const backend = { db, status: 200, nextTtl: undefined as number | undefined };
  const html = `<!doctype html><meta charset="utf-8"><div id="output"></div>
    <script type="importmap">{"imports": {"hawserdb/browser": "/browser.js"}}</script>
    <script type="module">${sampleBelow("Read in a browser")}</script>`;
  const server = createServer(async (request, response) => {
    const respond = (status: number, type: string, body: string) =>
      response.writeHead(status, { "Content-Type": type }).end(body);
    if (request.url === "/browser.js") return respond(200, "text/javascript", compiledReader());
    if (request.url !== "/stream-url") return respond(200, "text/html", html);
    if (backend.status !== 200) return respond(backend.status, "text/plain", "");
    const signing = backend.db.agent("chat").signStream({ ttl: backend.nextTtl ?? 600_000 });
    backend.nextTtl = undefined;
    return signing.then(
      (signed) => respond(200, "application/json", JSON.stringify(signed)),
      () => respond(503, "text/plain", ""),
    );
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const page = await browser.newPage();
  page.setDefaultTimeout(timeout);
  const reads: URL[] = [];
  const errors: string[] = [];
  page.on("request", (request) => request.resourceType() === "eventsource" && reads.push(new URL(request.url())));
  page.on("pageerror", (error) => errors.push(error.message));
  t.after(async () => {
    await page.close();
    server.close().closeAllConnections();
    assert.deepEqual(errors, []);
  });
  await page.clock.install();
  await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
  return {
    page,
    backend,
    /** Returns the address of the node that the page has contacted last. */
    node: () => reads.at(-1)?.origin as string,
    reaches: (status: string) => page.locator(`#output[data-status=${status}]`).waitFor({ state: "attached" }),
    /** Waits until the page has exactly these paragraphs. */
    shows: (...texts: string[]) =>
      page.waitForFunction(
        (want) => JSON.stringify(Array.from(document.querySelectorAll("#output p"), (p) => p.textContent)) === want,
        JSON.stringify(texts),
      ),
  };
}

test("the page keeps parallel steps apart while one node freezes and another dies", async (t) => {
  const { cluster, db } = await startCluster(t, 3);
  const { page, node, reaches, shows } = await openPage(t, db);
  const pid = () => cluster.pids[cluster.url.split(",").indexOf(node())] as number;
  const write = async (pros: string, cons: string) => {
    await append(db, "chat", "pros", pros);
    await append(db, "chat", "cons", cons);
  };
  await reaches("live"); // before the agent exists
  await write("<b>Ropes ", "Chains ");
  await shows("<b>Ropes ", "Chains ");

  const frozen = pid();
  process.kill(frozen, "SIGSTOP");
  try {
    await page.clock.fastForward(3_600_000); // as after the sleep of a laptop
    await write("are ", "last ");
    await shows("<b>Ropes are ", "Chains last ");
  } finally {
    process.kill(frozen, "SIGCONT");
  }

  process.kill(pid(), "SIGKILL");
  await write("light.", "longer.");
  await shows("<b>Ropes are light.", "Chains last longer.");
  await page.close(); // otherwise the backend retries a request to the stopped cluster until its timeout
});

test("the page continues after a folder's restart, also if its backend is down for a while", async (t) => {
  const folder = `${newDirectory(t)}/agents.hawser`;
  const db = new Hawser({ url: `file:${folder}`, timeout });
  await append(db, "chat", "answer", "Before. ");
  const { backend, reaches, shows } = await openPage(t, db);
  await shows("Before. ");
  backend.status = 502;
  process.kill(JSON.parse(readFileSync(`${folder}/address`, "utf8")).pid, "SIGKILL");
  await reaches("reconnecting");
  await append(db, "chat", "answer", "After.", { close: true });
  backend.status = 200;
  await reaches("ended");
  await shows("Before. After.");
});

test("the page waits for a node that has too many readers", async (t) => {
  const { cluster, db } = await startCluster(t);
  await append(db, "chat", "answer", "Hello");
  await db.call("PUT", "limits", { headers: { "Content-Type": "application/json" }, body: '{"streams": 2}' });
  const others = new AbortController();
  t.after(() => others.abort());
  const responses: Response[] = []; // keeps the connections from the garbage collector
  while (responses.at(-1)?.status !== 429) {
    assert.ok(responses.length < 500, "the node accepts every reader");
    responses.push(await fetch(`${cluster.url}/v1/streams/other`, { signal: others.signal }));
  }
  const { page, reaches, shows } = await openPage(t, db);
  for (let i = 0; i < 4; i++) await page.waitForRequest((request) => request.resourceType() === "eventsource");
  await reaches("reconnecting");
  await shows();
  others.abort();
  await shows("Hello");
  await page.close(); // otherwise the backend retries a request to the stopped cluster until its timeout
});

test("the page renews an expired URL, starts over after a restore, and reports a refusal", async (t) => {
  const [lost, restored] = [await startCluster(t), await startCluster(t)];
  await append(lost.db, "chat", "answer", "a");
  const { page, backend, reaches, shows } = await openPage(t, lost.db);
  await shows("a");

  backend.nextTtl = 2000;
  await page.reload();
  await shows("a");
  const later = await lost.db.agent("chat").signStream({ ttl: 2000 });
  while ((await fetch(later.url, { method: "HEAD" })).ok) await new Promise((resolve) => setTimeout(resolve, 100));
  await append(lost.db, "chat", "answer", "b");
  await shows("ab");

  const archive = `${newDirectory(t)}/archive`;
  const hawser = (url: string, ...args: string[]) =>
    promisify(execFile)(findProgram(), [...args, "--endpoints", `127.0.0.1:${Number(new URL(url).port) - httpOffset}`]);
  await hawser(lost.cluster.url, "snapshot", "save", archive, "--all-namespaces");
  await hawser(restored.cluster.url, "snapshot", "restore", archive);
  backend.db = restored.db;
  await lost.cluster.stop();
  await append(restored.db, "chat", "answer", "c");
  await shows("[earlier output is not available]", "c");

  backend.status = 403;
  await restored.cluster.stop();
  await reaches("failed");
  await shows(
    "[earlier output is not available]",
    "c",
    "[cannot get a stream URL: the backend has responded with the status 403]",
  );
});
