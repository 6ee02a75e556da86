// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests the console with busy agents, durable runs and long lists.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Browser, Page } from "playwright-core";
import { type Server, startServer } from "../../../sdk/typescript/src/testing";
import { newest } from "../src/newest";
import { stepsOf } from "../src/steps";
import { openBrowser, openConsole } from "./browser";

let browser: Browser;
let hawser: Server;

before(async () => {
  browser = await openBrowser();
  hawser = await startServer();
});
after(async () => {
  await browser?.close();
  await hawser?.stop();
});

const body = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));
const version = (page: Page, number: number) => page.getByRole("region", { name: `Version ${number}`, exact: true });

/** Returns a function that extends an agent's conversation by `steps` steps. */
function talker(name: string): (steps: number) => Promise<void> {
  const agent = hawser.agent(name);
  const messages: unknown[] = [];
  return async (steps) => {
    for (let i = 0; i < steps; i++) {
      const step = messages.length / 2 + 1;
      const call = { type: "function", function: { name: "search", arguments: `query ${step}` } };
      messages.push({ role: "user", content: `Question ${step}.\n${"and so on\n".repeat(20)}` });
      messages.push({ role: "assistant", content: "", tool_calls: [call] });
      await agent.save({ step, messages });
    }
  };
}

async function quarantine(name: string): Promise<void> {
  await hawser.agent(name).save(1);
  await hawser.call("PUT", `quarantine/${name}`, { body: body({ reason: "x" }) });
}

/** Records in the page title if the view of a version ever disappears or shows "Loading". */
function watchFlicker(page: Page): Promise<void> {
  return page.evaluate(() => {
    const view = document.querySelector(".version-view");
    new MutationObserver(() => {
      if (!view?.isConnected || document.querySelector(".pending")) document.title = "flickered";
    }).observe(document.body, { childList: true, subtree: true });
  });
}

// Claim: each view follows an agent's saves, and never shows "Loading" in between.
test("a save replaces the text at once", async () => {
  for (const [show, text] of [
    ["conversation", "Question 4."],
    ["changes", "since version 3"],
    ["state", "8 items"],
  ] as const) {
    const talk = talker(`follow/${show}`);
    await talk(2);
    const { page, faults } = await openConsole(browser, hawser.url, `#/agent/follow/${show}?show=${show}`);
    await page.locator(".version-view :is(.conversation, .changes, .fields)").first().waitFor();
    await watchFlicker(page);
    await talk(1);
    await version(page, 3).waitFor();
    await talk(1);
    await version(page, 4).getByText(text).first().waitFor();
    assert.notEqual(await page.title(), "flickered", show);
    assert.deepEqual(faults, []);
    await page.context().close();
  }
});

// Claim: after a user scrolls, selects or opens something, the view stays on that version while the
// agent continues, and the user can follow again.
test("a busy agent can be read", async () => {
  const ways: Record<string, (page: Page) => Promise<unknown>> = {
    scroll: (page) => page.evaluate(() => scrollTo(0, 300)),
    select: (page) => page.evaluate(() => getSelection()?.selectAllChildren(document.querySelector(".conversation p") as Node)),
    open: (page) => page.locator(".conversation summary").first().dispatchEvent("click"),
  };
  for (const [way, begin] of Object.entries(ways)) {
    const talk = talker(`read/${way}`);
    await talk(2);
    const { page, faults } = await openConsole(browser, hawser.url, `#/agent/read/${way}`);
    const conversation = page.locator(".conversation");
    await conversation.waitFor();
    await page.evaluate(() => document.fonts.ready);
    await watchFlicker(page);
    await begin(page);
    await page.waitForURL(/at=2/);
    const look = () =>
      conversation.evaluate((list, way) => {
        const top = way === "scroll" ? Math.round(list.getBoundingClientRect().top / 4) : 0;
        return [top, list.textContent, String(getSelection()), list.querySelectorAll("[open]").length];
      }, way);
    const before = await look();
    await talk(70); // more versions than the timeline shows
    await page.getByText("The agent is at version 72.").waitFor();
    await page.getByRole("button", { name: "Version 30," }).waitFor();
    assert.deepEqual(await look(), before, way);

    await page.getByRole("link", { name: "Follow the latest version" }).click();
    await version(page, 72).waitFor();
    await talk(1);
    await version(page, 73).getByText("Question 73.").waitFor();
    assert.notEqual(await page.title(), "flickered", way);
    assert.deepEqual(faults, []);
    await page.context().close();
  }
});

// Claim: a run shows its steps, with their attempts, the last error and the next retry, and follows them.
test("the steps of a run", async () => {
  const save = (steps: object, status: string) =>
    hawser.call("PUT", "state/runs/order", {
      headers: { "Hawser-Label": `run=${status}` },
      body: body({ workflow: "shop:order", input: ["order 17"], questions: {}, steps }),
    });
  const pay = { result: "receipt 4711", failures: 1 };
  await save({ pay, ship: { failures: 3, last: "TimeoutError: no parcel", next: Date.now() / 1000 + 36_000 } }, "sleeping");
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/runs/order");
  await page
    .locator(".axis summary", { hasText: /^ship .*three attempts.*Retries at .*, in 10 h: TimeoutError: no parcel$/ })
    .waitFor();
  await page.locator(".run-values").getByText("order 17").waitFor();
  await page.getByText("The run is sleeping. One step is done.").waitFor();
  await save({ pay, ship: { began: "a1", failures: 3 } }, "open");
  await page.locator(".axis summary", { hasText: /^ship .*four attempts.*Begun$/ }).waitFor();
  await page.locator(".axis summary", { hasText: "pay two attempts" }).click();
  await page.getByText("receipt 4711").waitFor();
  assert.deepEqual(faults, []);
});

test("all kinds of steps", () => {
  const steps = {
    failed: { error: { classes: ["builtins:ValueError", "builtins:Exception"], message: "no" } },
    "(sleep 1)": { next: 5 },
    odd: { began: "a1", failures: 1, unkept: "a socket cannot be kept" },
  };
  const describe = (run: unknown) => stepsOf(run).map(({ key, state, attempts, error }) => [key, state, attempts, error].join());
  assert.deepEqual(describe({ steps }), [
    "failed,failed,1,ValueError: no",
    "(sleep 1),sleeps,0,",
    "odd,is in doubt,2,a socket cannot be kept",
  ]);
  assert.equal(describe({ steps, cancelled: "" })[1], "(sleep 1),was cancelled,0,");
  assert.deepEqual(describe(null), []);
});

// Claim: the newest event is listed first, and a search filters the list. The address keeps the
// search.
test("what happened has the newest first, and a filter", async () => {
  for (const name of ["first", "second", "third"]) await quarantine(`order/${name}`);
  const { page, faults } = await openConsole(browser, hawser.url, "#/history/order");
  const items = page.locator(".moments > li");
  await items.filter({ hasText: "order/first" }).waitFor();
  await hawser.agent("order/last").save(1);
  await hawser.call("DELETE", "state/order/last");
  await items.first().filter({ hasText: "deleted order/last" }).waitFor();
  await page.getByLabel("Find").fill("QUARANTINE -first -third");
  await page.getByText("1 of 4 events").waitFor();
  await page.reload();
  await page.getByText("1 of 4 events").waitFor();
  assert.match((await items.allInnerTexts()).join("|"), /^[^|]*order\/second[^|]*$/);
  assert.deepEqual(faults, []);
});

// Claim: if a history is too long, its newest part is loaded completely, despite gaps in its
// sequence numbers.
test("the newest entries of a long list", async () => {
  for (const [length, gap] of [
    [3000, 1],
    [3001, 1],
    [200_000, 1],
    [50_000, 37],
  ] as const) {
    const all = Array.from({ length }, (_, i) => ({ sequence: (i + 1) * gap }));
    let calls = 0;
    const { entries, isTruncated } = await newest(async (after = 0, limit) => {
      calls++;
      const first = Math.floor(after / gap);
      return { entries: all.slice(first, first + limit), more: first + limit < length };
    }, 3);
    assert.equal(isTruncated, length > 3000);
    assert.ok(entries.length * gap >= 1500 && calls < 40, `${entries.length} entries by ${calls} calls`);
    assert.deepEqual(entries, all.slice(-entries.length));
  }
});

// Claim: waiting items are shown during the scan, with its progress, and the page does not claim
// that nothing waits before the scan ends. The test delays the node's later pages.
test("what waits is shown page by page", async () => {
  for (const name of ["a", "b"]) await quarantine(`slow/${name}`);
  const { page, faults } = await openConsole(browser, hawser.url, "#/agents");
  const gates = [0, 1].map(() => {
    let open = () => {};
    return { opened: new Promise<void>((resolve) => (open = resolve)), open: () => open() };
  });
  await page.route(/\/v1\/waiting/, async (route) => {
    const url = new URL(route.request().url());
    const asked = url.searchParams.get("page");
    if (!asked) return route.fulfill({ json: { waiting: [], next: "start", looked_to: "crew/4999" } });
    await gates[asked === "start" ? 0 : 1]?.opened;
    if (asked === "start") url.searchParams.delete("page");
    url.searchParams.set("limit", "1");
    return route.continue({ url: url.href });
  });
  await page.evaluate(() => location.assign("#/waiting/slow"));
  await page.getByText("It has reached crew/4999").waitFor();
  assert.equal(await page.getByText("Nothing is waiting").count(), 0);
  gates[0]?.open();
  await page.getByRole("heading", { level: 1, name: "At least one thing is waiting for you." }).waitFor();
  await page.getByRole("link", { name: "slow/a" }).waitFor();
  await page.getByText(/It has reached .*slow\//).waitFor();
  gates[1]?.open();
  await page.getByRole("heading", { level: 1, name: "Two things are waiting for you.", exact: true }).waitFor();
  assert.equal(await page.getByText("It has reached").count(), 0);
  assert.deepEqual(faults, []);
});
