// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Browser } from "playwright-core";
import { type Server, startServer } from "../../../sdk/typescript/src/testing";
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

const markup = "<img src=x onerror=alert(1)>";
const link = "[x](javascript:alert(2)) <a href=http://evil.example/>";

// Claim: untrusted names, labels and states are text on every screen: no markup, no link, no
// request.
test("hostile agents stay text", async () => {
  const name = `crew/${markup}`;
  const state = {
    [markup]: link,
    messages: [
      { role: markup, content: link },
      { role: "user", content: `${markup}\n<script>alert(3)</script>` },
    ],
  };
  const agent = hawser.agent(name);
  await agent.save({ ...state, messages: [] });
  await agent.save(state, { labels: { [markup]: link } });
  await agent.send(markup);
  const { page, faults } = await openConsole(browser, hawser.url, "#/agents");
  await page.getByRole("link", { name: markup }).click();
  const conversation = page.locator(".conversation");
  await conversation.getByText("<script>alert(3)</script>").waitFor();
  await page.getByText(link).first().waitFor();
  await page.getByRole("link", { name: "What changed" }).click();
  await page.locator(".changes").getByText(markup).first().waitFor();
  await page.getByRole("link", { name: "State", exact: true }).click();
  await page.locator(".fields").getByText(markup).first().waitFor();
  assert.equal(
    await page
      .locator("img:not([src='icon.svg']), script:not([src='console.js']), a[href*='evil'], a[href^='javascript']")
      .count(),
    0,
  );
  assert.deepEqual(faults, []);
});

// Claim: a tag is text, its link lists only the agents with that tag, and an invalid tag shows the reason.
test("agents are found by tag", async () => {
  const tag = `a,b&c=${markup}`;
  const headers = { "Hawser-Tag": encodeURIComponent(tag) };
  assert.ok((await fetch(`${hawser.url}/v1/state/marked/yes`, { method: "PUT", headers, body: "1" })).ok);
  await hawser.agent("marked/no").save(1);
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/marked/yes");
  await page.getByRole("link", { name: tag }).click();
  const row = page.getByRole("row", { name: "marked/yes" });
  await row.waitFor();
  await hawser.agent("marked/later").save(1);
  assert.ok((await fetch(`${hawser.url}/v1/state/marked/yes`, { method: "PUT", body: "2" })).ok);
  await row.getByText("#2").waitFor();
  assert.equal(await page.getByRole("row", { name: "marked/" }).count(), 1);
  await page.getByRole("searchbox", { name: "Tag" }).fill("other");
  await page.getByText("No matching agent has the tag").waitFor();
  assert.deepEqual(faults, []);
  await page.getByRole("searchbox", { name: "Tag" }).fill("x".repeat(118));
  await page.getByText("the limit is 117").waitFor();
});

// Claim: the list of agents shows new saves without a reload, and its search matches substrings of
// names.
test("the list of agents is live", async () => {
  await hawser.agent("live/first").save(1);
  const { page, faults } = await openConsole(browser, hawser.url, "#/agents/live");
  const row = (name: string) => page.getByRole("row", { name });
  await row("live/first").getByText("#1").waitFor();
  await hawser.agent("live/second").save(1);
  await row("live/second").waitFor();
  await hawser.agent("live/second").send("hello");
  await row("live/second").getByRole("cell").last().getByText("1").waitFor();
  await page.getByLabel("Find").fill("FIR");
  await row("live/second").waitFor({ state: "detached" });
  assert.match(page.url(), /find=FIR/);
  await page.getByLabel("Order").selectOption("size");
  await row("live/second").waitFor();
  const isBoxEmpty = () => document.querySelector<HTMLInputElement>("input[type=search]")?.value === "";
  await page.waitForFunction(isBoxEmpty);
  await page.goto(`${hawser.url}/#/agents?find=first`);
  await page.getByRole("link", { name: "Agents", exact: true }).first().click();
  await page.waitForFunction(isBoxEmpty);
  assert.deepEqual(faults, []);
});

// Claim: the keyboard can select every version and extend the compared range, and the address
// records both.
test("versions by keyboard", async () => {
  const agent = hawser.agent("steps");
  for (let step = 1; step <= 5; step++) await agent.save({ step });
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/steps?show=changes");
  await page.getByRole("button", { name: "Version 5," }).focus();
  await page.keyboard.press("ArrowLeft");
  await page.getByRole("heading", { name: "Version 4" }).waitFor();
  await page.getByText("One change since version 3").waitFor();
  await page.keyboard.press("Shift+Home");
  await page.getByText("One change since version 4").waitFor();
  assert.match(page.url(), /at=1&from=4|from=4&at=1/);
  await agent.save({ step: 6 });
  await page.getByRole("button", { name: "Version 6," }).waitFor();
  assert.deepEqual(faults, []);
});

// Claim: a consumed message stays in the timeline, with the agent that sent it. The node keeps no
// other details of the message.
test("old messages stay in their lane", async () => {
  const reader = hawser.agent("mail/reader");
  await reader.save(1);
  await hawser.agent("mail/writer").save(1, { send: [["mail/reader", "hello"]] });
  await reader.send("by a program");
  for (const step of [2, 3]) {
    await reader.save(step, { consume: [await reader.receive()] });
  }
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/mail/reader");
  await page.getByTitle("Version 2 consumed or sent messages, from mail/writer@1").waitFor();
  await page.getByTitle("Version 3 consumed or sent messages", { exact: true }).waitFor();
  assert.deepEqual(faults, []);
});

// Claim: an action shows its consequences and the equivalent command, and then runs once.
test("rolling back", async () => {
  const agent = hawser.agent("undo me");
  for (const word of ["good", "bad"]) await agent.save({ word });
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/undo%20me?at=1");
  await page.getByRole("button", { name: "Roll back to this version" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText("hawser state rollback 'undo me' 1").waitFor();
  await dialog.getByRole("button", { name: "Roll back to this version" }).click();
  await page.getByRole("heading", { name: "Version 3" }).waitFor();
  assert.deepEqual(await hawser.agent("undo me").load(), { word: "good" });
  assert.deepEqual(faults, []);
});

test("a pin names its version, and a fork a taken name", async () => {
  const { version } = await hawser.agent("original").save(1);
  await hawser.agent("taken").save(1);
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/original");
  const dialog = page.getByRole("dialog");
  await page.getByRole("button", { name: "Pin" }).click();
  await dialog.getByText(`Retention will never remove version ${version}.`).waitFor();
  await dialog.getByRole("button", { name: "Cancel" }).click();
  await page.getByRole("button", { name: "Fork" }).click();
  await dialog.getByLabel("Name of the new agent").fill("taken");
  await dialog.getByRole("button", { name: "Fork" }).click();
  await dialog.getByText("The name is taken").waitFor();
  assert.deepEqual(faults, []);
});

test("a rollback shows what runs again before it can be confirmed", async () => {
  const agent = hawser.agent("reopened");
  await agent.save("open");
  await agent.save("working");
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/reopened?at=1");
  let release = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  await page.route(/rollback-plan/, (route) => released.then(() => route.continue()));
  await page.getByRole("button", { name: "Roll back to this version" }).click();
  const dialog = page.getByRole("dialog");
  const confirm = dialog.getByRole("button", { name: "Roll back to this version" });
  assert.equal(await confirm.isDisabled(), true);
  release();
  await dialog.getByText("Checking what happens again").waitFor({ state: "detached" });
  await agent.save("done", { labels: { "hawser.finished": "true" } }); // the report follows the agent
  await dialog.getByText("it has finished, and runs again").waitFor();
  await dialog.getByText("a new version 4").waitFor();
  await confirm.click();
  await page.getByRole("heading", { name: "Version 4" }).waitFor();
  assert.deepEqual(faults, []);
});

test("an undeleted agent shows its newest version, and rolls back", async () => {
  const agent = hawser.agent("back/a");
  for (const word of ["good", "bad"]) await agent.save({ word });
  await agent.delete(); // the delete uses version number 3
  await agent.undelete();
  const { page, faults } = await openConsole(browser, hawser.url, "#/agents/back");
  await page.getByRole("table").getByText("#2").waitFor();
  await page.goto(`${hawser.url}/#/agent/back%2Fa?at=1`);
  await page.getByRole("button", { name: "Roll back to this version" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText("a new version 4 with the state of version 1. The history keeps the one later version").waitFor();
  await dialog.getByRole("button", { name: "Roll back to this version" }).click();
  await page.getByRole("heading", { name: "Version 4" }).waitFor();
  assert.deepEqual(await agent.load(), { word: "good" });
  assert.deepEqual(faults, []);
});

// Claim: using only the keyboard, a user rolls a group of agents back to a time, regardless of
// their owners. Newer agents stay, and can be deleted. Each agent shows who rolled it back.
test("a crew goes back to a time", async () => {
  const { page, faults } = await openConsole(browser, hawser.url, "#/agents/team");
  const crew = ["team/a", "team/b"].map((name) => hawser.agent(name));
  const pruned = hawser.agent("team/pruned");
  await pruned.save("ancient");
  for (const agent of [pruned, ...crew]) await agent.save("good");
  const { created_at } = ((await hawser.call("GET", "agents/team/b")).json() as { version: { created_at: string } }).version;
  const time = 1000 * Math.ceil(Date.parse(created_at) / 1000); // round up, because the form accepts only whole seconds
  while (Date.now() <= time) await new Promise((resolve) => setTimeout(resolve, time + 1 - Date.now()));
  for (const agent of [...crew, pruned, hawser.agent("team/young")]) await agent.save("bad");
  await pruned.remove(2);
  await hawser.agent("team/young").delete(); // delete and undelete, which uses up a version number without creating a version
  await hawser.agent("team/young").undelete();

  await page.getByRole("button", { name: "Roll back to a time" }).press("Enter");
  const dialog = page.getByRole("dialog");
  const zone = 60_000 * new Date(time).getTimezoneOffset();
  await dialog.getByLabel("Roll back team to this local time").fill(new Date(time - zone).toISOString().slice(0, 19));
  await dialog.getByText("hawser state rollback --force team/a 1").waitFor();
  await dialog.getByText("was created later, and remains").waitFor();
  await dialog.getByText("its versions around that time were removed").waitFor();
  await dialog.getByRole("button", { name: "Roll back to a time", disabled: false }).press("Enter");
  await page.getByText("Two agents were rolled back to").waitFor();
  await page.locator("button:focus", { hasText: "Roll back to a time" }).waitFor();
  const states = ["team/a", "team/b", "team/young"].map((name) => hawser.agent(name).load());
  assert.deepEqual(await Promise.all(states), ["good", "good", "bad"]);
  await page.getByRole("button", { name: "Delete" }).press("Enter");
  await dialog.getByText("hawser agent delete --expect-version 1 team/young").waitFor();
  await dialog.getByRole("button", { name: "Delete" }).press("Enter");
  await page.getByText("One agent was created later").waitFor({ state: "detached" });
  await page.getByRole("link", { name: "team/young" }).waitFor({ state: "detached" });
  await page.getByRole("table").getByRole("link", { name: "team/a" }).press("Enter");
  await page.getByText("A console user rolled the agent back to version 1.").waitFor();
  assert.deepEqual(faults, []);
});

// Claim: the first screen names an agent that no process runs, and the agent's screen shows why it
// stopped.
test("why an agent stopped", async () => {
  const agent = hawser.agent("stopped");
  await agent.save(1);
  const lease = crypto.randomUUID().replaceAll("-", "");
  await hawser.call("PUT", `leases/${lease}`, { query: { namespace: undefined, ttl_ms: "600000", instance: "host-7" } });
  await hawser.call("POST", "claims/stopped", { query: { lease } });
  const body = new TextEncoder().encode(JSON.stringify({ version: 1, force: true }));
  await hawser.call("POST", "rollback/stopped", { body });
  const { page, faults } = await openConsole(browser, hawser.url);
  const item = page.getByRole("listitem").filter({ hasText: "since host-7 lost it" });
  await item.getByRole("link", { name: "Show the events at that time" }).press("Enter");
  await page.locator('[aria-current="true"]').getByText("host-7 lost stopped").waitFor();
  await page.goBack();
  await item.getByRole("link", { name: "stopped" }).press("Enter");
  await page.locator(".screen:focus").waitFor();
  await page.getByText("host-7 lost stopped: rollback by force").waitFor();
  assert.deepEqual(faults, []);
});

// Claim: the console shows the messages of a LangGraph checkpoint, although the checkpoint is not
// JSON.
test("a LangGraph checkpoint is a conversation", async () => {
  const message = (kind: string, content: string) =>
    extension(5, pack(["langchain_core.messages", kind, { type: kind, content }]));
  const messages = Buffer.concat([Buffer.of(0x92), message("human", "Who sails?"), message("ai", "The crew.")]);
  const parts = [
    ["checkpoint", "json", 2],
    ["channel", "messages", "1", "msgpack", messages.length],
  ];
  const state = Buffer.concat([Buffer.from(`${JSON.stringify({ format: 1, parts })}\n{}`), messages]);
  await hawser.agent("langgraph/t1").save(new Uint8Array(state), { contentType: "application/vnd.langgraph.checkpoint" });
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/langgraph/t1");
  await page.getByRole("listitem").filter({ hasText: "Person" }).getByText("Who sails?").waitFor();
  await page.getByRole("listitem").filter({ hasText: "Agent" }).getByText("The crew.").waitFor();
  assert.deepEqual(faults, []);
});

/** Packs short values as MessagePack. */
function pack(value: unknown): Buffer {
  if (typeof value === "string") return Buffer.concat([Buffer.of(0xa0 + value.length), Buffer.from(value)]);
  if (Array.isArray(value)) return Buffer.concat([Buffer.of(0x90 + value.length), ...value.map(pack)]);
  const entries = Object.entries(value as object);
  return Buffer.concat([Buffer.of(0x80 + entries.length), ...entries.flat().map(pack)]);
}

function extension(code: number, data: Buffer): Buffer {
  return Buffer.concat([Buffer.of(0xc7, data.length, code), data]);
}

// Claim: the console loads only the displayed part of a long state.
test("long states are loaded in pieces", async () => {
  await hawser.agent("long").save("0123456789".repeat(300_000), { contentType: "text/plain" });
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/long?show=state");
  await page.getByText("256 kB of 3.0 MB are shown.").waitFor();
  await page.getByRole("button", { name: "Show more" }).click();
  await page.getByText("1.0 MB of 3.0 MB are shown.").waitFor();
  assert.deepEqual(faults, []);
});

// Claim: the slider covers the retained versions, however high their numbers are.
test("the slider of a pruned history", async () => {
  const agent = hawser.agent("pruned/history");
  const numbers: number[] = [];
  for (let step = 0; step < 130; step++) numbers.push((await agent.save({ step })).version);
  await agent.remove(...numbers.slice(0, 60));
  await agent.remove(...numbers.slice(61, 70));
  const { page } = await openConsole(browser, hawser.url, "#/agent/pruned/history");
  await page.setViewportSize({ width: 2400, height: 1000 });
  const maxColumns = 56;
  const slider = page.getByRole("slider", { name: "Position in the history" });
  await slider.and(page.locator(`[min="${numbers[60 + maxColumns - 1]}"]`)).waitFor();

  await agent.remove(...numbers.slice(70, -1));
  await page.reload();
  await page.getByText(`Version ${agent.head} was saved`).waitFor();
  assert.equal(await slider.count(), 0);
});
