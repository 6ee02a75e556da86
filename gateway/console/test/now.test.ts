// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { after, before, test } from "node:test";
import type { Browser } from "playwright-core";
import { done } from "../../../sdk/typescript/src/agents/run";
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

// Claim: the first screen summarizes the cluster in a sentence, and keeps it up to date.
test("the first screen counts nodes and agents", async () => {
  const { page, faults } = await openConsole(browser, hawser.url);
  await page.getByRole("heading", { level: 1, name: "One node is up; if it fails, agents wait." }).waitFor();
  await hawser.agent("crew/writer").save({ step: 1 });
  await page.getByRole("heading", { level: 1, name: "One agent." }).waitFor();
  await page.getByRole("rowheader").first().waitFor();
  assert.deepEqual(faults, []);
});

// Claim: an anomalous metric is shown on the first screen and on its agent's screen.
test("odd metrics are shown", async () => {
  const agent = hawser.agent("crew/writer");
  for (let n = 0; n < 50; n++) await agent.observe({ latency: 200 + (n % 9) });
  await agent.observe({ latency: 4000 });
  const { page, faults } = await openConsole(browser, hawser.url);
  await page.getByRole("region", { name: "Anomalies" }).getByRole("link", { name: "crew/writer" }).click();
  await page.getByRole("heading", { level: 1, name: "crew/writer" }).waitFor();
  await page.getByText("latency is 4000, its median 204").waitFor();
  assert.deepEqual(faults, []);
});

// Claim: the charts contain the node's saves, and show a step's numbers on hover.
test("the last day has charts", async () => {
  await hawser.agent("charted").save(1);
  const { page, faults } = await openConsole(browser, hawser.url);
  const chart = (title: string) =>
    page.getByRole("region", { name: "The last day" }).getByRole("figure").filter({ hasText: title });
  await chart("Saves")
    .getByText(/^[1-9]\d* in total$/)
    .waitFor();
  await chart("Latency")
    .getByText(/\d m?s at peak$/)
    .waitFor();
  await chart("Disk")
    .getByText(/B, .*B free$/)
    .waitFor();
  assert.equal(
    await chart("Saves")
      .locator("path")
      .evaluate((bars: SVGPathElement) => bars.getBBox().height),
    48,
  );
  await chart("Saves").locator("svg").hover();
  await chart("Saves")
    .getByText(/^\d\d:\d\d: \d+ in 5 min$/)
    .waitFor();
  assert.deepEqual(faults, []);
});

// Claim: the console names the largest namespace in every other namespace, and links to its largest
// agents.
test("the namespace that fills the disk is seen", async () => {
  await hawser.call("PUT", "state/crawler", { query: { namespace: "research" }, body: Uint8Array.from(randomBytes(300_000)) });
  const { page, faults } = await openConsole(browser, hawser.url);
  const first = page.getByRole("region", { name: "Namespaces store" }).getByRole("listitem").first();
  await first.filter({ hasText: /research1 agent, 30\d kB/ }).waitFor();
  await page.getByRole("link", { name: "Agents", exact: true }).click();
  await page.getByText("The largest namespace is").getByRole("link", { name: "research" }).click();
  await page.getByRole("row", { name: "crawler" }).waitFor();
  await page.getByRole("link", { name: "Now" }).click();
  await page.getByRole("heading", { name: "in the cluster. In the namespace research: Nothing needs attention." }).waitFor();
  assert.deepEqual(faults, []);
});

// Claim: a person reads the whole question of `turn.ask`, and the asker accepts an answer in plain words.
test("a long question is answered in plain words", async () => {
  const question = `Refund? ${"The parcel came late. ".repeat(60)}\nOnly if the amount is below 50 EUR.`;
  await hawser.agent("people/boss").save({});
  const asking = hawser.run(
    "clerk",
    async (turn) => {
      turn.state.answer = (await turn.ask("people/boss", question)).json<string>();
      return done;
    },
    { start: { answer: "" } },
  );
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/people/boss");
  await page.getByText("is waiting in the inbox").click();
  await page.getByRole("button", { name: "more characters" }).click();
  await page.locator(".inbox").getByText(question).waitFor();
  await page.getByRole("link", { name: "Waiting for you" }).click();
  await page.getByRole("heading", { name: /clerk asks people\/boss: .*\.\.\.$/ }).waitFor();
  await page.getByText("Answer", { exact: true }).click();
  await page.getByLabel("Your answer").fill("yes, of course");
  assert.equal(await page.locator(".question").textContent(), question);
  await page.getByRole("button", { name: "Answer" }).click();
  assert.deepEqual(await asking, { answer: "yes, of course" });
  assert.deepEqual(faults, []);
});

// Claim: a question that is withdrawn after it was listed gets no form, but the reason. The inbox marks it.
test("a withdrawn question says why", async () => {
  await hawser.agent("people/lead").save({});
  const asker = hawser.agent("rigger");
  await asker.save({});
  await hawser.agent("people/lead").send("Buy rope?", { labels: { "hawser.answer-to": "rigger" } });
  const json = (await hawser.call("GET", "waiting", { query: { prefix: "people/lead" } })).json();
  await asker.save({}, { labels: { "hawser.finished": "true" } });
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/people/lead");
  await page.getByText("is waiting in the inbox").click();
  await page.locator(".inbox").getByText(", withdrawn:").waitFor();
  await page.route(/\/v1\/waiting\b/, (route) => route.fulfill({ json }));
  await page.getByRole("link", { name: "Waiting for you" }).click();
  await page.getByText("Answer", { exact: true }).click();
  await page.getByText("The question was withdrawn, because the asker has finished.").waitFor();
  assert.deepEqual(faults, []);
});

// Claim: the screen of an agent with a history links to the form of an effect whose outcome is unknown.
test("an effect in doubt is linked", async () => {
  await hawser.agent("later/buyer").save(1);
  const lease = randomBytes(16).toString("hex");
  await hawser.call("PUT", `leases/${lease}`, { query: { namespace: undefined, ttl_ms: "60000", instance: "host-3" } });
  const { fence } = (await hawser.call("POST", "claims/later/buyer", { query: { lease } })).json() as { fence: string };
  await hawser.call("POST", "effects/later/buyer", { query: { id: "pay", policy: "ask" }, headers: { "Hawser-Fence": fence } });
  await hawser.call("DELETE", `leases/${lease}`, { query: { namespace: undefined } });
  const { page } = await openConsole(browser, hawser.url, "#/agent/later/buyer");
  await page.getByText("The outcome of the effect pay is unknown.").waitFor();
  await page.getByRole("link", { name: "One thing is waiting for your answer" }).click();
  await page.getByRole("heading", { name: "It is unknown whether later/buyer did pay" }).waitFor();
  await call("POST", "resolve/later/buyer", { id: "pay", state: "done", reason: "paid" });
  await page.close();
});

// Claim: if an agent without a version has an effect with an unknown outcome, the agent's screen
// links to the form that resolves the effect.
test("an effect in the first step is seen", async () => {
  const lease = randomBytes(16).toString("hex");
  await hawser.call("PUT", `leases/${lease}`, { query: { namespace: undefined, ttl_ms: "60000", instance: "host-3" } });
  const { fence } = (await hawser.call("POST", "claims/first/buyer", { query: { lease } })).json() as { fence: string };
  await hawser.call("POST", "effects/first/buyer", { query: { id: "pay", policy: "ask" }, headers: { "Hawser-Fence": fence } });
  await hawser.call("DELETE", `leases/${lease}`, { query: { namespace: undefined } });
  const { page } = await openConsole(browser, hawser.url, "#/agent/first/buyer");
  await page.getByRole("link", { name: "One thing is waiting for your answer" }).click();
  await page.getByRole("heading", { name: "It is unknown whether first/buyer did pay" }).waitFor();
  await call("POST", "resolve/first/buyer", { id: "pay", state: "done", reason: "paid" });
  await page.getByRole("heading", { name: "Nothing is waiting for you." }).waitFor();
});

// Claim: the first screen names an agent that waits for a service, and does not report the cluster
// as healthy while a node's status is missing.
test("a wait for a service and a silent node are not healthy", async () => {
  const { page } = await openConsole(browser, hawser.url);
  const calm = page.getByText("Nothing needs attention.");
  await calm.waitFor();
  await page.route(/\/v1\/cluster$/, async (route) => {
    const json = await (await route.fetch()).json();
    await route.fulfill({
      json: { ...json, unreported: ["n2"] },
    });
  });
  await calm.waitFor({ state: "detached" });
  const owner = {
    agent: "support",
    role: "owner",
    state: "degrading",
    reasons: ["service-unavailable since"],
    waits_for: "no credit",
  };
  await page.route(/\/v1\/health\?/, (route) => route.fulfill({ json: { instances: [owner], owners: {} } }));
  await page.reload();
  await page.getByRole("heading", { name: "support is waiting for a service: no credit" }).waitFor();
});

// Claim: on a phone nothing is wider than the screen.
test("the first screen fits a phone", async () => {
  const { page } = await openConsole(browser, hawser.url, "", { viewport: { width: 360, height: 740 }, colorScheme: "dark" });
  await page.getByRole("table").waitFor();
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360);
});

// Claim: with access control on, the console asks for a token, keeps it for the tab, and shows
// nothing without it. It shows and offers only what the role allows. A user without a role learns
// how to get one.
test("a token signs in", async () => {
  const alice = await (await call("POST", "access/tokens", { identity: "alice", ttl_ms: 0, admin: true })).json();
  await call("PUT", "access/enforced", { enforced: true }, alice.token);
  try {
    const { page, faults } = await openConsole(browser, hawser.url);
    await page.locator("input:focus").waitFor(); // the token field has the focus
    await page.keyboard.type("hawser-wrong");
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByRole("alert").waitFor();
    await page.getByLabel("Your token").fill(`“${alice.token}”`);
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByText("The token contains quotation marks").waitFor();
    await page.getByLabel("Your token").fill(alice.token);
    await page.keyboard.press("Enter");
    await page.getByRole("table").waitFor();

    const linked = await openConsole(browser, hawser.url, `#token=${alice.token}`); // as `hawser console` prints it
    await linked.page.getByRole("button", { name: "Sign out" }).waitFor();
    assert.doesNotMatch(linked.page.url(), /token/);
    await linked.page.close();

    const bob = await (await call("POST", "access/tokens", { identity: "bob", ttl_ms: 0, admin: false }, alice.token)).json();
    await call("PUT", "access/rules", { identity: "bob", role: "read", namespace: "default", prefix: "crew" }, alice.token);
    const restricted = await openConsole(browser, hawser.url, "#/agents");
    const asked: string[] = [];
    restricted.page.on("request", (request) => asked.push(new URL(request.url()).pathname));
    await restricted.page.getByLabel("Your token").fill(bob.token);
    await restricted.page.keyboard.press("Enter");
    await restricted.page.getByRole("link", { name: "Hawser" }).click(); // the first screen has only the data that this user may read
    await restricted.page.getByRole("alert").first().waitFor();
    assert.equal(await restricted.page.getByText("Nothing needs attention").count(), 0);
    await restricted.page.getByRole("link", { name: "Agents", exact: true }).click();
    await restricted.page.getByRole("link", { name: "crew/writer" }).waitFor(); // the list contains the agents that this user may read
    await restricted.page.getByRole("alert").first().getByRole("link", { name: "crew" }).click();
    const judged = restricted.page.waitForResponse(/action=fork/);
    await restricted.page.getByRole("link", { name: "crew/writer" }).click();
    await restricted.page.getByRole("heading", { name: "Version 1" }).waitFor();
    await restricted.page.getByText("step").first().waitFor();
    assert.equal((await (await judged).json()).allowed, false);
    assert.equal(await restricted.page.getByRole("button", { name: /Fork|Pin/ }).count(), 0);
    assert.equal(
      asked.includes("/v1/audit") || asked.includes("/v1/cluster/trend"),
      false,
      "a refused question would be noted in the audit trail",
    );

    const eve = await (await call("POST", "access/tokens", { identity: "eve", ttl_ms: 0, admin: false }, alice.token)).json();
    const outsider = await openConsole(browser, hawser.url, "#/agents");
    await outsider.page.getByLabel("Your token").fill(eve.token);
    await outsider.page.keyboard.press("Enter");
    await outsider.page.getByText("hawser access grant eve read --everywhere").waitFor();

    await page.reload();
    await page.getByText("alice").waitFor();
    await page.getByRole("button", { name: "Sign out" }).click();
    await page.getByLabel("Your token").waitFor();
    assert.deepEqual(faults, []);
  } finally {
    await call("PUT", "access/enforced", { enforced: false }, alice.token);
  }
});

async function call(method: string, route: string, body: unknown, token = ""): Promise<Response> {
  const answer = await fetch(`${hawser.url}/v1/${route}`, {
    method,
    body: JSON.stringify(body),
    headers: token ? { Authorization: `Bearer ${token}` } : {},
  });
  assert.ok(answer.ok, `${method} ${route}: ${answer.status}`);
  return answer;
}

// Claim: the first screen shows how many agents of a queue are due, and treats its topic as text.
test("queues are shown", async () => {
  const labels = { "hawser.queue": "mail", "hawser.topic": "<b>news</b>", "hawser.wake": "0" };
  for (const name of ["mail/a", "mail/b"]) await hawser.agent(name).save({}, { labels });
  const { page, faults } = await openConsole(browser, hawser.url);
  const row = page.getByRole("region", { name: "Queues" }).getByRole("row", { name: "mail: <b>news</b>" });
  await row.getByRole("cell", { name: "2", exact: true }).waitFor();
  assert.deepEqual(faults, []);
});
