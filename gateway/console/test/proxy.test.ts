// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The console behind a reverse proxy, and pages of other origins. All servers are the test's own, on loopback.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer, type RequestListener, request, type Server as Site } from "node:http";
import type { AddressInfo } from "node:net";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import type { Browser } from "playwright-core";
import { Hawser } from "../../../sdk/typescript/src/client/client";
import { freeBase } from "../../../sdk/typescript/src/testing";
import { openBrowser, openConsole } from "./browser";

const below = "/some/path";

let browser: Browser;
let hawser: Hawser;
let url: string;
let stop = async () => {};
let allowed: string;
const sites: Site[] = [];

async function serve(listener: RequestListener): Promise<string> {
  const site = createServer(listener).listen(0, "127.0.0.1");
  sites.push(site);
  await once(site, "listening");
  return `http://127.0.0.1:${(site.address() as AddressInfo).port}`;
}

/**
 * Returns a handler that proxies one path prefix to the node, and serves a blank page for other
 * paths.
 */
function proxy(keepsHost: boolean): RequestListener {
  return (asked, answer) => {
    if (!asked.url?.startsWith(`${below}/`)) return void answer.writeHead(200, { "Content-Type": "text/html" }).end("<p>A page");
    const headers = { ...asked.headers, ...(!keepsHost && { host: new URL(url).host }) };
    delete headers["sec-fetch-site"]; // over plain HTTP, browsers send this header only to loopback addresses
    const passed = request(url + asked.url.slice(below.length), { method: asked.method, headers }, (got) => {
      got.pipe(answer.writeHead(got.statusCode ?? 502, got.headers));
    });
    asked.pipe(passed.on("error", () => answer.destroy()));
    answer.on("close", () => passed.destroy());
  };
}

before(async () => {
  allowed = await serve(proxy(false));
  const base = await freeBase(1);
  const words = ["dev", `--base-port=${base}`, `--http-origin=https://app.example,${allowed}`];
  const dev = spawn(process.env.HAWSER_BINARY || "hawser", words, { stdio: ["ignore", "pipe", "inherit"] });
  const ended = once(dev, "exit");
  stop = async () => {
    dev.kill("SIGINT");
    await ended;
  };
  await new Promise<void>((resolve, reject) => {
    createInterface({ input: dev.stdout }).on("line", (line) => line.startsWith("Ready") && resolve());
    ended.then(() => reject(new Error("hawser dev has ended")), reject);
  });
  url = `http://127.0.0.1:${base + 60}`;
  hawser = new Hawser({ url });
  browser = await openBrowser();
});
after(async () => {
  await browser?.close();
  for (const site of sites) site.close().closeAllConnections();
  await stop();
});

// Claim: behind a proxy's path prefix, the console can read, follow events and write, and requests
// nothing outside the prefix. The proxy either forwards the Host header, or has an origin that the
// node allows.
for (const keepsHost of [true, false]) {
  test(`the console works below a path, if the proxy ${keepsHost ? "keeps" : "replaces"} Host`, async () => {
    const name = `crew/${keepsHost}`;
    const agent = hawser.agent(name);
    await agent.save({ word: "good" });
    const { page, faults } = await openConsole(browser, (keepsHost ? await serve(proxy(true)) : allowed) + below);
    await page.getByRole("link", { name: "Agents", exact: true }).click();
    await page.getByRole("table").getByRole("link", { name }).click();
    await page.getByText("good").waitFor();
    await agent.save({ word: "bad" });
    await page.getByRole("heading", { name: "Version 2" }).waitFor();
    await page.getByRole("button", { name: "Version 1," }).click();
    await page.getByRole("button", { name: "Roll back to this version" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Roll back to this version" }).click();
    await page.getByRole("heading", { name: "Version 3" }).waitFor();

    await page.evaluate(() => location.assign("#/agent/../../../other"));
    await page.getByText("A name must not contain the segment").waitFor();
    assert.deepEqual(faults, []);
  });
}

// Claim: a page from an allowed origin can save with custom headers, and can read the responses and
// their headers. A page from any other origin can do neither.
test("only pages of allowed origins call", async () => {
  const save = async (origin: string) => {
    const page = await browser.newPage();
    await page.goto(origin);
    return page.evaluate(async (url) => {
      const headers = { "Hawser-Label": "by=page", "Content-Type": "application/json", Authorization: "Bearer none" };
      const answer = await fetch(`${url}/v1/state/page`, { method: "PUT", headers, body: "1" }).catch(() => undefined);
      return answer && [answer.status, answer.headers.has("ETag")];
    }, url);
  };
  assert.deepEqual(await save(allowed), [201, true]);
  assert.equal(await save(await serve(proxy(true))), undefined);
  assert.equal(((await hawser.call("GET", "agents/page")).json() as { head: number }).head, 1);
});
