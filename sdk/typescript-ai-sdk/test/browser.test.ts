// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs the example's page in Chromium, with three nodes and a worker process.

import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { after, afterEach, beforeEach, test } from "node:test";
import { Hawser } from "hawserdb";
import { startServer } from "hawserdb/testing";
import { chromium } from "playwright-core";
import { listen, web } from "../examples/chat/web.js";
import { HawserChats } from "../src/index.js";
import { eventually, Faulty } from "./faults.js";

const programs = [process.env.CHROMIUM, "/usr/bin/chromium", "/usr/bin/chromium-browser", "/usr/bin/google-chrome"];
const executablePath = programs.find((program) => program && existsSync(program));
assert.ok(executablePath, "there is no Chromium: install Debian's package chromium, or name the program in $CHROMIUM");
const browser = await chromium.launch({ executablePath, chromiumSandbox: process.getuid?.() !== 0 });
const page = await browser.newPage();
page.setDefaultTimeout(60_000);
const cluster = await startServer({ nodes: 3 });
const chats = new HawserChats({ hawser: new Hawser(cluster.url) });
const [services, server] = [new Faulty(), await web(chats)];
const url = await listen(server);
const env = { ...process.env, HAWSER_URL: cluster.url, SERVICES_URL: await listen(services.server) };
const startWorker = () => fork(new URL("../examples/chat/worker.js", import.meta.url), { env, execArgv: [] });
let worker = startWorker();
let id = "";

beforeEach(async () => {
  id = `ü/${crypto.randomUUID()}`;
  await load();
});
afterEach(() => services.reset());
after(async () => {
  worker.kill("SIGKILL");
  await browser.close();
  for (const each of [server, services.server]) each.close().closeAllConnections();
  await cluster.stop();
});

const click = (name: string) => page.getByRole("button", { name }).click();
const shows = (...lines: string[]) => eventually(() => page.locator("p").allTextContents(), lines);
const echo = (text: string) => [text, `You said: ${text} - Anything else?`];
const refund = (state: string) => ["refund 17", "One moment.", `refund {"order":17}: ${state}`];
const refunded = [...refund("output-available"), "Result: order 17 is refunded - Anything else?"];

/** Loads the page of an idle chat, and waits until `useChat` has resumed. */
async function load(): Promise<void> {
  const [resumed] = await Promise.all([page.waitForResponse(/stream$/), page.goto(`${url}/?chat=${encodeURIComponent(id)}`)]);
  if (resumed.status() !== 204) await resumed.finished();
  await page.waitForSelector("[data-status=ready]");
}

async function say(text: string): Promise<void> {
  await page.getByLabel("Message").fill(text);
  await click("Send");
}

async function killWorker(): Promise<void> {
  worker.kill("SIGKILL");
  await once(worker, "exit");
  worker = startWorker();
}

/** Checks that the finished page and the saved history both consist of the lines. */
async function ends(...lines: string[]): Promise<void> {
  await shows(...lines);
  await page.waitForSelector("[data-status=ready]");
  await shows(...lines);
  const saved = async () =>
    (await chats.messages(id))
      .flatMap(({ parts }) => parts)
      .flatMap((part) => {
        if (part.type === "text") return [part.text];
        return "toolCallId" in part ? [`${part.type.slice("tool-".length)} ${JSON.stringify(part.input)}: ${part.state}`] : [];
      });
  await eventually(saved, lines);
}

test("a reload shows the answer once, and a queued message keeps its place", async () => {
  const held = services.hold("-");
  await say("<b>one</b>");
  await shows("<b>one</b>", "You said: <b>one</b>");
  await say("two");
  await eventually(async () => (await chats.messages(id)).length, 4);
  await page.reload();
  await shows("<b>one</b>", "You said: <b>one</b>", "two");
  held.release();
  await ends(...echo("<b>one</b>"), ...echo("two"));
  await load();
  await ends(...echo("<b>one</b>"), ...echo("two"));
});

test("a worker's death replaces the unfinished step, and keeps the earlier step", async () => {
  const held = services.hold("-");
  const first = ["track 5", "One moment.", 'track {"order":5}: output-available'];
  await say("track 5");
  await shows(...first, "Result: order 5 has shipped");
  services.points.length = 0;
  await killWorker();
  held.release();
  await ends(...first, "Result: order 5 has shipped - Anything else?");
  assert.equal(services.count("moment."), 0);
});

test("the stop button closes the model's connection, and saves the partial answer", async () => {
  const held = services.hold("-");
  await say("one");
  await shows("one", "You said: one");
  await Promise.all([once(await held.reached, "close"), click("Stop")]);
  await ends("one", "You said: one");
  held.release();
  await say("two");
  await ends("one", "You said: one", ...echo("two"));
});

test("a provider's 503 is retried, before and after a payment", async () => {
  services.fail("request", 503);
  await say("refund 17");
  await page.getByText("Approve").waitFor();
  await load();
  services.fail("request", 503);
  const held = services.hold("-");
  await click("Approve");
  await held.reached;
  await page.reload();
  await shows(...refund("output-available"), "Result: order 17 is refunded");
  held.release();
  await ends(...refunded);
  assert.equal(services.count("payment"), 1);
});

test("a payment is made once and is in the history, despite a stop, a message and a worker's death", async () => {
  const held = services.hold("payment");
  await say("refund 17");
  await click("Approve");
  await held.reached;
  await Promise.all([page.waitForResponse(/stop$/), click("Stop")]);
  await say("two");
  await killWorker();
  held.release();
  await ends(...refund("output-available"), ...echo("two"));
  assert.deepEqual([...services.payments.values()], [17]);
});

test("a denial or another message gives the tool call a result, and pays nothing", async () => {
  await say("refund 17");
  await page.getByText("Approve").waitFor();
  await say("refund 17");
  await page.locator("article").nth(3).getByText("Deny").click();
  await ends(...refund("output-denied"), ...refund("output-denied"), "Result: Tool call execution denied. - Anything else?");
  assert.equal(services.count("payment"), 0);
});

test("an answer continues after the death of the node that serves its stream", async () => {
  const held = services.hold("-");
  await say("one");
  await shows("one", "You said: one");
  process.kill(cluster.pids[0] as number, "SIGKILL"); // clients use the first address until it fails
  held.release();
  await ends(...echo("one"));
  await say("refund 17");
  await click("Approve");
  await ends(...echo("one"), ...refunded);
});
