// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests the list of conversations and runs, a thread's page and a run's time axis, with the data of
// recorded/activity.py and of release 0.4.0.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import type { Browser, Locator, Page } from "playwright-core";
import { Hawser } from "../../../sdk/typescript/src/client/client";
import { type Server, startServer } from "../../../sdk/typescript/src/testing";
import type { Activity } from "../src/activity";
import type { Agent } from "../src/api";
import { checkpointType } from "../src/checkpoint";
import { openBrowser, openConsole } from "./browser";
import { copyThreads, released, restoreActivity, saveReleased, threadId } from "./recording";

const phone = { width: 360, height: 740 };
const laptop = { width: 1280, height: 800 };
const hour = 3_600_000;

let browser: Browser;
let hawser: Server;
let page: Page;
let faults: string[];
let recorded: Activity;

before(async () => {
  browser = await openBrowser();
  hawser = await startServer();
  await restoreActivity(hawser);
  await saveReleased(hawser, "released");
  recorded = (await hawser.call("GET", "activity")).json() as Activity;
  ({ page, faults } = await openConsole(browser, hawser.url, "#/waiting"));
  await setClock(hour);
});
after(async () => {
  await browser?.close();
  await hawser?.stop();
});

/** Sets the browser's clock to a time after the end of the recording. */
const setClock = (later: number) => page.clock.setFixedTime(Date.parse(recorded.items[0]?.active_at ?? "") + later);
const visit = (address: string) => page.goto(`${hawser.url}/#/${address}`);
const lane = (name: string) => page.locator(".axis details").filter({ has: page.getByText(name, { exact: true }) });
const top = async (element: Locator) => (await element.first().boundingBox())?.y ?? Number.NaN;

/** Waits until the table has these rows: title, graph or program, status and user. */
async function expectRows(...want: string[]): Promise<void> {
  const rows = () =>
    page
      .locator(".activity tbody tr")
      .evaluateAll((all) =>
        all.map((row) => Array.from(row.querySelectorAll("a, td:not(:last-child)"), (cell) => cell.textContent).join("|")),
      );
  const deadline = Date.now() + 120_000;
  while (Date.now() < deadline && String(await rows()) !== String(want)) await page.waitForTimeout(100);
  assert.deepEqual(await rows(), want);
}

async function assertFitsPhone(): Promise<void> {
  await page.setViewportSize(phone);
  await page.waitForFunction(() => document.documentElement.scrollWidth <= innerWidth);
  await page.setViewportSize(laptop);
}

/** Presses Tab until an element has the focus. */
async function tabTo(element: Locator): Promise<void> {
  await element.waitFor();
  for (let presses = 0; !(await element.evaluate((node) => node === document.activeElement)); presses++) {
    assert.ok(presses < 100, "Tab does not reach the element");
    await page.keyboard.press("Tab");
  }
}

/** Opens a lane, and returns its lines without times. */
async function linesOf(name: string): Promise<string[]> {
  await lane(name).locator("summary").click();
  await lane(name).locator("li").first().waitFor();
  const lines = await lane(name).locator("li").allTextContents();
  return lines.map((line) => line.replace(/ began at .*? and/, "").replace(/ [\d.]+ (ms|s|min|h)\b/, ""));
}

const failedRows = ["Send me the invoice.|support|failed|anna", "shop:refund|Durable run|failed|"];

// Claim: the 32 agents of the recording appear as eight conversations and five runs, newest first.
test("the list", async () => {
  await visit("activity");
  await page.getByRole("heading", { name: "Eight conversations and five runs." }).waitFor();
  await expectRows(
    "No messages|LangGraph server|done|carla",
    "Send me the invoice.|support|failed|anna",
    "Please refund order 17.|support|waiting|ben",
    "Where is my order?|support|done|anna",
    "shop:approval|Durable run|waiting|",
    "shop:survey|Durable run|done|",
    "shop:refund|Durable run|failed|",
    "shop:order|Durable run|done|anna",
    "shop:invoice|Durable run|done|anna",
    "Hello, Pydantic AI|Pydantic AI||emil",
    "Hello, ADK|ADK||dora",
    "Hello, Claude|Claude Agent SDK||",
    "Hello, OpenAI|OpenAI Agents SDK||",
  );
  await assertFitsPhone();
  await page.getByLabel("Status").selectOption("failed");
  await expectRows(...failedRows);
  assert.deepEqual(faults, []);
});

// Claim: the first screen lists the failures of the last day, and counts a failed run once although it
// also asks a question.
test("recent failures", async () => {
  await visit("");
  await page.getByRole("heading", { name: "Eight conversations and five runs. Four things need attention." }).waitFor();
  await expectRows(...failedRows);
  await assertFitsPhone();
  await visit("waiting");
  await setClock(25 * hour);
  await visit("");
  await page.getByRole("heading", { name: "Eight conversations and five runs. Three things need attention." }).waitFor();
  await expectRows();
  await setClock(hour);
});

// Claim: on a phone, the keyboard alone leads from the list to a thread. The conversation and the steps
// precede the versions, and the internal agents appear on request.
test("a thread's page", async () => {
  await page.setViewportSize(phone);
  await visit("waiting");
  await tabTo(page.getByRole("link", { name: "Conversations and runs", exact: true }));
  await page.keyboard.press("Enter");
  await tabTo(page.getByRole("link", { name: "Where is my order?" }));
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { level: 1, name: "Where is my order?" }).waitFor();
  await page.getByText("graph support · user anna").waitFor();
  const order = [".conversation", ".task", ".facts", ".labels", ".timeline"].map((part) => page.locator(part).first());
  for (const part of order) await part.waitFor();
  const tops = await Promise.all(order.map(top));
  assert.deepEqual(
    tops,
    tops.toSorted((a, b) => a - b),
  );
  assert.equal((await page.locator(".conversation p").allTextContents()).at(-1), "Yes, it arrives on Friday morning.");
  assert.equal(await page.getByText("server/work/").count(), 0);
  await tabTo(page.getByText("Internal agents"));
  await page.keyboard.press("Enter");
  await page.getByRole("link", { name: `server/work/${threadId(1)}` }).waitFor();
  await assertFitsPhone();

  await visit(`agent/server/threads/${threadId(3)}`);
  await page.getByRole("link", { name: "Open its conversation" }).click();
  await page.getByRole("heading", { level: 1, name: "Send me the invoice." }).waitFor();
  await page.getByText(/The last run has failed: TimeoutError/).waitFor();

  for (const [name, text] of [
    ["sessions/s-1", "Hello, OpenAI"],
    ["claude/shop/s-2", "Hello, Claude"],
    ["adk/shop/dora/s-3", "Hello, ADK"],
    ["conversations/s-4", "Hello, Pydantic AI"],
  ] as const) {
    await visit(`agent/${name}`);
    await page.locator(".conversation").getByText(text).waitFor();
  }
  assert.deepEqual(faults, []);
});

// Claim: the axis shows retries, a sleep, a child and the takeover after a kill, in order and to scale.
test("a run's time axis", async () => {
  await visit("agent/runs/order-17");
  await page.getByText(/^worker-2 took over from worker-1 at/).waitFor();
  const names = await page.locator(".axis .step > bdi").allTextContents();
  assert.deepEqual(names, ["In the queue", "reserve", "pay", "(sleep 1)", "(call invoice)", "ship"]);
  assert.deepEqual(await linesOf("pay"), [
    "Attempt 1 on worker-1 failed after: TimeoutError: the bank does not respond",
    "Wait for a retry took",
    "Attempt 2 on worker-1 failed after: TimeoutError: the bank is busy",
    "Wait for a retry took",
    "Attempt 3 on worker-1 took",
  ]);
  assert.deepEqual(await linesOf("ship"), ["Attempt 1 on worker-1 was interrupted after", "Attempt 2 on worker-2 took"]);
  await lane("pay").getByText("receipt 4711").waitFor();
  assert.equal(await page.locator(".run-values").textContent(), "Resultparcel 17");
  assert.equal(await page.getByText("reserve", { exact: true }).count(), 1);
  const bar = async (name: string) =>
    (await lane(name).locator("i:not(.takeover)").last().boundingBox()) ?? assert.fail(`${name} has no bar`);
  const [pay, sleep] = [await bar("pay"), await bar("(sleep 1)")];
  assert.ok(Math.abs(pay.x + pay.width - sleep.x) < 3, "the sleep begins when the payment ends");
  assert.ok(Math.abs(sleep.width / pay.width - 2) < 0.2, "a sleep of 1 s is twice as long as an attempt of 0.5 s");
  await assertFitsPhone();

  await tabTo(lane("(call invoice)").locator("summary"));
  await page.keyboard.press("Enter");
  await tabTo(lane("(call invoice)").getByRole("link"));
  await page.keyboard.press("Enter");
  await lane("render").waitFor();
  assert.equal(await page.locator(".takeover-note").count(), 0);

  await visit("agent/runs/order-17?at=7");
  await lane("pay").getByText("two attempts, so far").waitFor();
  await visit("agent/runs/refund-9");
  await page.getByText("The run has failed. One step is done.").waitFor();
  assert.deepEqual(await linesOf("credit"), ["Attempt 1 on worker-2 failed after: ValueError: the card has expired"]);
  await visit("agent/runs/approval-5");
  assert.deepEqual(await linesOf("(receive)"), ["Wait for a message took"]);
  assert.deepEqual(await linesOf("Ship without a house number?"), ["Wait for an answer has lasted"]);
  await visit("agent/runs/survey-3");
  await page.getByText("Twelve steps are done.").waitFor();
  await lane("ask 11").waitFor();
  assert.equal(await page.locator(".axis details", { hasText: "ask" }).count(), 12);
  assert.deepEqual(faults, []);
});

// Claim: the list contains the chats, workflow runs and threads that release 0.4.0 has stored.
test("the data of 0.4.0", async (t) => {
  await visit("activity?ns=released");
  await page.getByRole("heading", { name: "One conversation and ten runs." }).waitFor();
  await page.getByRole("row", { name: "refund finished AI SDK" }).waitFor();
  await page.getByRole("row", { name: /^finished wrun_\w+ Workflow SDK done/ }).waitFor();
  await page.getByRole("link", { name: "retry", exact: true }).click();
  await lane("busy").locator("i.attempt.failed + i.backoff").waitFor();
  await lane("In the queue").getByText("11.4 s").waitFor();
  assert.equal(await page.locator(".run-values").textContent(), "Input[]");

  const folder = mkdtempSync(`${tmpdir()}/activity-`);
  t.after(() => rmSync(folder, { recursive: true, maxRetries: 10 })); // a folder's node exits when its folder is gone
  execFileSync("tar", ["-xf", fileURLToPath(new URL("server.tar.xz", released)), "-C", folder, "--no-same-owner"]);
  const old = new Hawser({ url: `file:${folder}/langgraph.hawser`, timeout: 120_000 });
  const { items } = (await old.call("GET", "activity")).json() as Activity;
  const { agents } = (await old.call("GET", "agents", { query: { prefix: "server/threads" } })).json() as { agents: Agent[] };
  assert.ok(agents.length > 0);
  assert.deepEqual(
    items.map(({ version }) => version.agent).sort(),
    agents.map(({ agent }) => agent),
  );
  assert.ok(items.every(({ status }) => status) && items.some(({ checkpoints }) => checkpoints));
  assert.deepEqual(faults, []);
});

// Claim: the list of agents shows the status of the server's thread for its checkpoints, and notices the
// end of a run although no checkpoint is saved.
test("the status in the list of agents", async () => {
  const status = (number: number, text: string) =>
    page.getByRole("row", { name: new RegExp(`^langgraph/ ?${threadId(number)} ${text},`) }).waitFor();
  await visit("agents/langgraph");
  await Promise.all([status(1, "done"), status(2, "waiting"), status(3, "failed")]);

  const other = new Hawser({ url: hawser.url, namespace: "live" });
  const record = other.agent(`server/threads/${threadId(1)}`);
  await record.save({}, { tags: ["status:busy"] });
  await other.call("PUT", `state/langgraph/${threadId(1)}`, { headers: { "Content-Type": checkpointType } });
  await visit("agents/langgraph?ns=live");
  await status(1, "running");
  await record.save({}, { tags: ["status:error"] });
  await status(1, "failed");
  assert.deepEqual(faults, []);
});

// Claim: the question of the server's thread has no form, because the node would reject the answer.
test("a question of the server's thread", async () => {
  await visit("waiting/langgraph");
  await page.getByText(`client.runs.wait("${threadId(2)}", ASSISTANT_ID, command={"resume": ANSWER})`).waitFor();
  await page.locator(".operation").getByText("Refund 388 EUR?").waitFor();
  assert.equal(await page.getByLabel("Your answer").count(), 0);
});

// Claim: requests that fail while a node is down are repeated without a reload.
test("a node that is down for a while", async () => {
  for (const [address, route, text] of [
    ["activity", "**/v1/state/**", "Where is my order?"],
    ["item/runs/order-17", "**/v1/states*", "worker-2 took over"],
  ] as const) {
    await page.route(route, (request) => request.abort("connectionrefused"));
    const failed = page.waitForEvent("requestfailed", (request) => request.failure()?.errorText.includes("REFUSED") ?? false);
    await visit(address);
    await failed;
    await page.unroute(route);
    await page.getByText(text).waitFor();
  }
});

// Claim: a page takes requests only for its own rows. The next page has other threads.
test("the requests of a page", async () => {
  await copyThreads(hawser, "many", 0, 60);
  await visit("nowhere");
  await page.getByText("Page not found").waitFor();
  const requests = new Set<string>(); // a refresh repeats a request
  page.on("request", (request) => request.url().includes("namespace=many") && requests.add(request.url()));
  await visit("activity?ns=many");
  await page.getByRole("link", { name: "Where is my order?" }).nth(24).waitFor();
  assert.equal(requests.size, 27); // the list, the user's rights, and one state for each row

  const ids = async () => {
    await page.locator(".activity tbody th a").nth(24).waitFor();
    return page.locator(".activity tbody th a").evaluateAll((links) => links.map((link) => link.getAttribute("href")));
  };
  const first = await ids();
  await tabTo(page.getByRole("link", { name: "Older" }));
  await page.keyboard.press("Enter");
  await page.getByRole("link", { name: "Newest" }).waitFor();
  assert.equal(new Set([...first, ...(await ids())]).size, 50);
});

// Claim: the filters find a run behind several pages of threads, and the address keeps them.
test("the filters", async () => {
  const headers = { "Hawser-Label": "run=done,workflow=v4:shop:order" };
  await hawser.call("PUT", "state/runs/oldest", { query: { namespace: "filtered" }, headers });
  await copyThreads(hawser, "filtered", 0, 60);
  await visit("activity?ns=filtered");
  await page.getByRole("heading", { name: "60 conversations and one run." }).waitFor();
  await page.getByLabel("Workflow or served graph").fill("Order");
  await expectRows("shop:order|Durable run|done|");
  for (const [label, excluding, including] of [
    ["Id", "newest", "lde"],
    ["Last active since", "2999-01-01T00:00", "2001-01-01T00:00"],
    ["Last active before", "2002-01-01T00:00", "2999-01-01T00:00"],
  ] as const) {
    await page.getByLabel(label).fill(excluding);
    await page.getByText("Nothing matches these filters.").waitFor();
    await page.getByLabel(label).fill(including);
    await expectRows("shop:order|Durable run|done|");
  }
  await page.reload();
  await expectRows("shop:order|Durable run|done|");
  assert.equal(await page.getByLabel("Last active since").inputValue(), "2001-01-01T00:00");
});

// Claim: an agent's Markdown becomes elements, except for HTML, images and links to other schemes.
test("Markdown", async () => {
  const literal = `<b>b</b> ![i](${hawser.url}/i.png) [j](javascript:alert(1)) [d](data:text/html,d) [r](/v1) setup.py`;
  const content = `# Title\n\n3. **bold** [link](${hawser.url}/a)\n\n~~~\n${"wide ".repeat(99)}\n~~~\n\n${literal}`;
  const messages = [
    { role: "user", content: "*mine*" },
    { role: "assistant", content },
  ];
  await new Hawser({ url: hawser.url, namespace: "markdown" }).agent("chats/1").save({ messages });
  await visit("item/chats/1?ns=markdown");
  await page.locator(".markdown").getByText(literal).waitFor();
  const tags = await page.locator(".markdown *").evaluateAll((all) => all.map(({ localName }) => localName));
  assert.deepEqual(tags, ["h4", "ol", "li", "strong", "a", "pre", "p"]);
  await assertFitsPhone();
  assert.deepEqual(faults, []);
});

// Claim: a new conversation appears without a reload, and its text stays text.
test("untrusted text", async () => {
  await visit("activity?ns=hostile");
  await page.getByRole("heading", { name: "There are no conversations or runs yet." }).waitFor();
  await page.getByText("A session with a custom name prefix may be missing here.").waitFor();
  const markup = `<img src=x onerror=alert(1)>${"W".repeat(80)}`;
  const chat = new Hawser({ url: hawser.url, namespace: "hostile" }).agent("chats/1");
  await chat.save({ messages: [] }, { tags: [`user=${markup}`] });
  await expectRows(`1|AI SDK||${markup}`);
  await chat.save({ messages: [{ role: "user", parts: [{ type: "text", text: markup }] }] });
  await expectRows(`${markup}|AI SDK||${markup}`);
  await assertFitsPhone();
  await page.getByRole("link", { name: markup }).click();
  await page.getByRole("heading", { level: 1, name: markup }).waitFor();
  await assertFitsPhone();
  assert.deepEqual(faults, []);
});
