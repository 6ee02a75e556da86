// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Browser } from "playwright-core";
import { type Server, startServer } from "../../../sdk/typescript/src/testing";
import { openBrowser, openConsole } from "./browser";
import { saveVersion } from "./threads";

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

/** Returns the messages with the numbers from `first` up to `end`. */
function messages(first: number, end: number, padding = 0) {
  return Array.from({ length: end - first }, (_, i) => ({
    role: (first + i) % 2 === 0 ? "user" : "assistant",
    content: `This is message ${first + i}.${" ご確認".repeat(padding)}`,
  }));
}

test("a state that is plain text shows its changed words", async () => {
  for (const amount of [100, 900]) {
    assert.ok((await fetch(`${hawser.url}/v1/state/letter`, { method: "PUT", body: `We refund ${amount} EUR.` })).ok);
  }
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/letter?show=changes");
  assert.equal(await page.locator(".changes del").textContent(), "100");
  assert.equal(await page.locator(".changes ins").textContent(), "900");
  assert.deepEqual(faults, []);
});

// Claim: an edit near the end of a long text is shown with its context, and the text can be read whole.
// The state has escapes, as Python writes them.
test("a long Japanese message is edited near its end", async () => {
  const text = (amount: string) =>
    `最初に。${"ご注文と配送と請求書をもう一度確認いたしました。".repeat(60)}返金額は${amount}円です。`;
  for (const amount of ["百", "九千"]) {
    const json = JSON.stringify({ messages: [{ role: "assistant", content: text(amount) }] });
    const body = json.replace(/[^ -~]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
    assert.ok((await fetch(`${hawser.url}/v1/state/refund`, { method: "PUT", body })).ok);
  }
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/refund?show=changes");
  const changes = page.locator(".changes");
  assert.equal(await changes.locator("del").textContent(), "百");
  assert.equal(await changes.locator("ins").textContent(), "九千");
  await changes.getByText("確認いたしました。返金額は").waitFor();
  await page.getByRole("button", { name: "Show the whole text" }).click();
  for (const amount of ["百", "九千"]) await changes.getByText(text(amount)).waitFor();
  await page.getByRole("link", { name: "Conversation", exact: true }).click();
  assert.equal(await page.locator(".conversation .edited ins").textContent(), "九千");
  assert.deepEqual(faults, []);
});

// Claim: the edit and the removal of old messages are marked, and not folded away.
test("a conversation marks its changes", async () => {
  const agent = hawser.agent("marked");
  await agent.save({ messages: messages(0, 120) });
  const edited = { role: "assistant", content: "This is not message 21." };
  await agent.save({ messages: [...messages(2, 21), edited, ...messages(22, 50), ...messages(51, 121)] });
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/marked");
  await page.locator(".conversation .new").waitFor();
  const marks = await page.locator(".conversation .needed").allTextContents();
  assert.deepEqual(marks, ["Two messages removed", "edited", "One message removed", "new"]);
  await page.getByText("One message removed").click();
  await page.getByText("This is message 50.").waitFor();
  await page.getByRole("button", { name: "19 more" }).click();
  await page.getByText("This is message 20.").waitFor();
  await page.getByRole("link", { name: "What changed" }).click();
  await page.getByText("Five changes since version").waitFor();
  assert.deepEqual(faults, []);
});

// Claim: the newest messages are shown for any size of the state, also if much data follows them.
test("large conversations", async () => {
  const states = {
    medium: (end: number) => ({ messages: messages(0, end, 20) }),
    large: (end: number) => ({ messages: messages(0, end, 200), step: end }),
    buried: (end: number) => ({ messages: messages(0, end, 200), log: "x".repeat(1_500_000) }),
  };
  for (const [name, state] of Object.entries(states)) {
    const agent = hawser.agent(name);
    for (const end of [1499, 1500]) await agent.save(state(end));
    const tab = name === "buried" ? "?show=conversation" : "";
    const { page, faults } = await openConsole(browser, hawser.url, `#/agent/${name}${tab}`);
    await page.locator(".conversation .new").getByText("This is message 1499.").waitFor();
    assert.deepEqual(await page.locator(".conversation .needed").allTextContents(), ["new"], name);
    if (name === "large") await page.getByRole("button", { name: "Load more" }).click();
    if (name !== "buried") await page.getByRole("button", { name: "1,497 earlier" }).waitFor();
    assert.deepEqual(faults, []);
    await page.close();
  }
});

// Claim: the node also aligns the messages of a LangGraph thread, which only the console decodes.
test("a trimmed thread", async () => {
  for (const [id, list] of [messages(0, 40), messages(1, 41)].entries()) {
    const texts = ["{}", JSON.stringify(list)];
    const parts = [
      ["checkpoint", "json", 2],
      ["channel", "messages", id, "json", texts[1]?.length],
    ];
    const state = `${JSON.stringify({ format: 1, parts })}\n${texts.join("")}`;
    await saveVersion(hawser, { agent: "trimmed/t", labels: { step: String(id) }, state });
  }
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/trimmed/t?show=changes");
  await page.getByText("Two changes since version").waitFor();
  await page.locator(".changes del").getByText("This is message 0.").waitFor();
  await page.locator(".changes ins").getByText("This is message 40.").waitFor();
  assert.deepEqual(faults, []);
});

// Claim: the selected version stays selected while the slider moves, so that distant versions can be compared.
test("distant versions are compared", async () => {
  const agent = hawser.agent("distant");
  const numbers: number[] = [];
  for (let step = 1; step <= 70; step++) numbers.push((await agent.save({ step })).version);
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/distant");
  await page.getByRole("button", { name: `Version ${numbers[69]},` }).click();
  await page.getByRole("slider", { name: "Position in the history" }).press("Home");
  await page.getByRole("button", { name: `Version ${numbers[0]},` }).click({ modifiers: ["Shift"] });
  for (const _ of ["before a reload", "after it"]) {
    await page.getByText(`One change since version ${numbers[0]}.`).waitFor();
    assert.equal(await page.locator(".changes ins").textContent(), "70");
    await page.reload();
  }
  assert.deepEqual(faults, []);
});
