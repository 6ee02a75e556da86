// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Browser } from "playwright-core";
import { type Server, startServer } from "../../../sdk/typescript/src/testing";
import { toMoment } from "../src/audit";
import { incidents, lanes, lastTime, type Moment, markdown, nameNodes, summarize } from "../src/moments";
import { openBrowser, openConsole } from "./browser";
import { saveThread } from "./crew";

const hostile = '<img src=x onerror="alert(1)"> | [a](https://example.com) `b`';

let browser: Browser;
let hawser: Server;
let nodes: string[];

before(async () => {
  browser = await openBrowser();
  hawser = await startServer({ nodes: 3 });
  nodes = hawser.url.split(",");
  await until(async () => (await (await call("GET", "cluster")).json()).feature_level >= 2);
});
after(async () => {
  await browser?.close();
  await hawser?.stop();
});

// Claim: a user can answer a run, record an effect's outcome and release an agent from quarantine.
// Each form first shows the consequences. Untrusted input is displayed as plain text.
test("what waits is settled", async () => {
  const run = { workflow: "order", input: [], questions: { "Ship it?": { choices: ["yes", "no"] } }, steps: {} };
  await call("PUT", "state/runs/17", run, { "Hawser-Label": "run=waiting" });
  await call("PUT", "state/buyer", {});
  await call("PUT", "state/mad", {});
  await call("PUT", "quarantine/mad", { reason: hostile });
  const lease = crypto.randomUUID().replaceAll("-", "");
  await call("PUT", `leases/${lease}?ttl_ms=60000`);
  const { fence } = await (await call("POST", `claims/buyer?lease=${lease}`)).json();
  await call("POST", `effects/buyer?id=pay&description=${encodeURIComponent(hostile)}`, undefined, { "Hawser-Fence": fence });
  await call("DELETE", `leases/${lease}`);

  const { page, faults } = await openConsole(browser, nodes[0] as string, "#/waiting");
  await page.getByRole("heading", { level: 1, name: "Three things are waiting for you." }).waitFor();
  const item = (text: string) => page.getByRole("listitem").filter({ hasText: text });

  await page.getByLabel("yes").check();
  await page.getByText("python -m hawserdb.durable answer --question 'Ship it?' -- 17 yes").waitFor();
  await page.getByRole("button", { name: "Answer" }).click();
  await page.getByRole("status").getByText("Answered runs/17.").waitFor();
  await page.getByRole("heading", { level: 1, name: "Two things are waiting for you." }).waitFor();
  assert.deepEqual((await (await call("GET", "state/runs/17")).json()).questions, { "Ship it?": { answer: "yes" } });

  await item("buyer").getByText("Record the outcome").click();
  await page.getByLabel("It happened").check();
  assert.equal(await page.getByRole("button", { name: "Record" }).isDisabled(), true, "there is no reason yet");
  await page.getByLabel("How you verified the outcome").fill("found at the bank");
  await page.getByText("hawser effect resolve --done --reason 'found at the bank' --attempt 1 buyer pay").waitFor();
  const resolution = page.waitForRequest("**/v1/resolve/**");
  await page.getByRole("button", { name: "Record" }).click();
  assert.equal((await resolution).headers()["if-attempt"], "1");
  await page.getByRole("heading", { level: 1, name: "One thing is waiting for you." }).waitFor();

  await item("mad").getByText("Release").click();
  await page.getByText(`Reason: ${hostile}`).waitFor();
  await page.getByLabel("Reason for the release").fill("build 44 is fixed");
  await page.getByRole("button", { name: "Release" }).click();
  await page.getByRole("heading", { level: 1, name: "Nothing is waiting for you." }).waitFor();
  assert.deepEqual(faults, []);
});

// Claim: the console shows a graph's question, and stores the answer in the thread in LangGraph's
// format. It shows a tool call with its arguments for approval. For several simultaneous questions,
// it shows the code with which the program answers them.
test("a LangGraph thread is answered", async () => {
  const approval = {
    action_requests: [{ name: "pay", args: { amount: 388 } }],
    review_configs: [{ action_name: "pay", allowed_decisions: ["approve", "edit", "reject"] }],
  };
  await saveThread(hawser, "t1", "Go on?", [{ id: "i1", value: approval }]);
  await saveThread(hawser, "t2", "Go on?", [
    { id: "i2", value: "Ship <b>it</b>?" },
    { id: "i3", value: "When?" },
  ]);
  const { page, faults } = await openConsole(browser, nodes[0] as string, "#/waiting/langgraph");
  const item = (thread: string) => page.locator(".needs > li").filter({ hasText: thread });
  await item("t1").getByText("388").waitFor();
  await item("t1").getByLabel("Approve").check();
  await item("t1").getByText('await graph.invoke(null, { configurable: { thread_id: "t1" } })').waitFor();
  await item("t1").getByRole("button", { name: "Answer" }).click();
  await item("t1").waitFor({ state: "detached" });
  await page.getByRole("status").getByText('thread_id: "t1"').waitFor(); // the confirmation shows how to resume the thread
  const state = await (await call("GET", "state/langgraph/t1")).text();
  assert.match(state, /"__resume__","","json",\d+\].*\n\{\}\{"decisions":\[\{"type":"approve"\}\]\}/);
  await item("t2").getByText("Ship <b>it</b>?").waitFor();
  await item("t2").getByText('new Command({ resume: {"i2": ANSWER, "i3": ANSWER} })').waitFor();
  assert.deepEqual(faults, []);
});

// Claim: the call that resumes a forked thread names the fork, although the state contains the id of the original.
test("a forked LangGraph thread is resumed under its own id", async () => {
  await saveThread(hawser, "original", "Go on?", [
    { id: "i1", value: "Ship it?" },
    { id: "i2", value: "When?" },
  ]);
  await hawser.agent("langgraph/original").fork("forks/what%2Fif");
  const { page, faults } = await openConsole(browser, nodes[0] as string, "#/waiting/forks");
  await page.getByText('thread_id: "what/if"').waitFor();
  assert.deepEqual(faults, []);
});

// Claim: after entering a reason, a user can acknowledge a transaction's decision on behalf of an
// agent that no longer runs.
test("a transaction is acknowledged", async () => {
  const lease = crypto.randomUUID().replaceAll("-", "");
  await call("PUT", "state/teller", {});
  await call("PUT", `leases/${lease}?ttl_ms=60000`);
  const { fence } = await (await call("POST", `claims/teller?lease=${lease}`)).json();
  const deadline = new Date(Date.now() + 300_000).toISOString();
  const decided = call("POST", "transactions", { id: "move", deadline, participants: [{ agent: "teller" }] });
  await call("GET", "votes/teller?wait_ms=60000");
  await call("POST", "votes/teller?txn=move", { yes: true, acknowledges: true }, { "Hawser-Fence": fence });
  await decided;
  await call("DELETE", `leases/${lease}`);

  const { page, faults } = await openConsole(browser, nodes[0] as string, "#/waiting/teller");
  await page.getByText("Acknowledge").click();
  assert.equal(await page.getByRole("button", { name: "Acknowledge" }).isDisabled(), true, "there is no reason yet");
  await page.getByLabel("How the agent's part was handled").fill("paid by hand");
  await page.getByText("hawser txn resolve --reason 'paid by hand' move teller").waitFor();
  await page.getByRole("button", { name: "Acknowledge" }).click();
  await page.getByRole("heading", { level: 1, name: "Nothing is waiting for you." }).waitFor();
  assert.deepEqual(faults, []);
});

// Claim: when the leader dies, another node's console reports the failure with its consequence and
// remedy. The dead node's open page links to that console. A moment has a permanent link, and the
// post-mortem matches the screen.
test("a leader is killed while somebody looks", async () => {
  const { members } = await (await call("GET", "cluster")).json();
  const leader = members.find((member: { leader: boolean }) => member.leader);
  const other = nodes.find((node) => node !== `http://${leader.http_address}`) as string;
  const { page, faults } = await openConsole(browser, other, "#/history");
  await page
    .getByText(/mad was put in quarantine/)
    .first()
    .waitFor();
  const lane = page.locator(".history-lane").first();
  const label = await lane.locator("> span").boundingBox();
  const marks = await lane.locator("> div").boundingBox();
  assert.ok(label && marks && label.x + label.width <= marks.x, "the marks of a lane must be beside its label");
  const now = await openConsole(browser, other);
  await now.page.getByRole("heading", { level: 1, name: "Three nodes are up, and one may fail." }).waitFor();
  const orphan = await openConsole(browser, `http://${leader.http_address}`, "#/agents");
  await orphan.page.getByRole("link", { name: "buyer" }).first().waitFor();
  await hawser.killLeader();
  await page.getByText(`in place of ${leader.name}`).first().waitFor();

  await orphan.page.getByRole("alert").getByRole("link").first().click();
  await orphan.page.waitForURL((url) => url.host !== leader.http_address && url.hash === "#/agents");
  await now.page
    .getByRole("heading", { level: 1, name: "Two of three nodes are up, and another failure would lose the quorum." })
    .waitFor();
  await now.page.getByText("systemctl status hawser").first().waitFor();
  await now.page.getByRole("link", { name: "election" }).click();
  await now.page.waitForURL(/history/);
  assert.deepEqual(now.faults, []);

  const moment = page
    .getByRole("listitem")
    .filter({ hasText: `in place of ${leader.name}` })
    .last();
  await moment.getByRole("link").first().click();
  await page.reload();
  await page
    .locator('[aria-current="true"]')
    .filter({ hasText: `in place of ${leader.name}` })
    .waitFor();
  await page.getByText("Export").click();
  await page.getByText(/hawser cluster history --since .* --markdown/).waitFor();
  const report = page.locator("pre").filter({ hasText: "## What happened from" });
  assert.match(await report.innerText(), /mad/);
  await page.getByRole("link", { name: "Only nodes, in the minutes around this event" }).click();
  await page.getByText("Only nodes.").waitFor();
  await report
    .filter({ hasNotText: "mad" })
    .filter({ hasText: `in place of ${leader.name}` })
    .waitFor();

  // The user types a time digit by digit. The screen applies the time only once it is complete.
  const address = page.url();
  await page.getByLabel("Around").focus();
  await page.keyboard.type("0312AM");
  assert.equal(page.url(), address);
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { level: 1, name: "In this period" }).waitFor();
  const from = new URLSearchParams(page.url().split("?")[1]).get("from") ?? "";
  assert.equal(new Date(from).toLocaleTimeString("en-GB"), "03:07:00");

  await page.getByLabel("or from").fill("2026-01-31T04:00:00");
  await page.getByLabel("to", { exact: true }).fill("2026-01-31T03:00:00");
  await page.getByRole("button", { name: "Show" }).click();
  await page.getByRole("heading", { level: 1, name: "The end time is before the start time." }).waitFor();

  await page.setViewportSize({ width: 360, height: 740 });
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360);
  assert.deepEqual(faults, []);
});

const one = (sequence: number, kind: string, seconds: number, more: Partial<Moment> = {}): Moment => ({
  sequence,
  kind,
  time: new Date(seconds * 1000).toISOString(),
  text: `${kind} ${sequence}`,
  count: 1,
  ...more,
});

// Claim: the failure of a machine with 5,000 agents is shown as one line, and the time axis stays
// small.
test("many agents are one incident", () => {
  const lost = Array.from({ length: 5000 }, (_, i) =>
    one(i + 2, "CLAIM_LOST", 60 + i / 1000, { agent: `crew/${i}`, instance: "i-1" }),
  );
  const moments = [
    one(1, "LEADER_ELECTED", 50, { node: "n2" }),
    ...lost,
    one(9000, "WRITE_REFUSED", 70, { agent: "crew/1", instance: "i-1", count: 13 }),
  ];
  assert.deepEqual(
    incidents(moments).map((alike) => alike.length),
    [1, 5000, 1],
  );
  assert.equal(summarize(moments), "one election, 5,000 agents that lost their owners and 13 rejected writes");
  assert.equal(summarize([]), "nothing");
  const axis = lanes(moments, 0, 100_000);
  assert.equal(axis.length, 10);
  assert.ok(axis.reduce((sum, lane) => sum + lane.marks.length, 0) < 100);
});

// Claim: nodes are shown by name, unless two nodes share a name. Text that comes from agents is not
// changed.
test("nodes are called by their names", () => {
  const members = [
    { id: "n1-0c03f013", name: "n1" },
    { id: "n2-1", name: "twin" },
    { id: "n3-1", name: "twin" },
  ];
  const moments = [
    one(1, "LEADER_ELECTED", 0, { node: "n1-0c03f013", text: "n1-0c03f013 leads in term 2, after n2-1: n1-0c03f0134" }),
    one(2, "DECISION", 0, { agent: "a", text: "n1-0c03f013" }),
  ];
  const named = nameNodes(moments, members);
  assert.deepEqual(
    named.map(({ node, text }) => [node, text]),
    [
      ["n1", "n1 leads in term 2, after n2-1: n1-0c03f0134"],
      [undefined, "n1-0c03f013"],
    ],
  );
});

// Claim: an audit entry is described in words, with the actor if it is known.
test("audit entries become sentences", () => {
  const entry = { sequence: 1, time: "", action: "roll back", namespace: "default", name: "a", detail: "to version 4, by force" };
  const texts = [
    toMoment({ ...entry, identity: "alice", instance: "alice@console" }),
    toMoment({ ...entry, instance: "console" }),
    toMoment({ ...entry, identity: "ci", instance: "host-1", action: "delete agent", namespace: "lab", detail: "" }),
    toMoment({ ...entry, instance: "console", action: "resolve effect", detail: "pay is retry: not at the bank" }),
    toMoment({ sequence: 1, time: "", instance: "http", action: "promote node", detail: "n2" }),
  ].map(({ text, agent }) => [text, agent]);
  assert.deepEqual(texts, [
    ["alice, from the console, rolled a back to version 4", "a"],
    ["A console user rolled a back to version 4", "a"],
    ["ci deleted lab/a", "a"],
    ["A console user resolved an effect of a: pay will be retried: not at the bank", "a"],
    ["An anonymous caller asked to promote node: n2", undefined],
  ]);
});

// Claim: a time of day means its most recent occurrence.
test("03:12 is today or yesterday", () => {
  const noon = new Date(2026, 4, 10, 12).getTime();
  assert.equal(lastTime("03:12", noon), new Date(2026, 4, 10, 3, 12).getTime());
  assert.equal(lastTime("23:50", noon), new Date(2026, 4, 9, 23, 50).getTime());
});

// Claim: untrusted text creates no table, link or markup in a post-mortem.
test("Markdown shows text as it is", () => {
  const text = markdown([one(1, "DECISION", 0, { text: `${hostile}\n# x` })], 0, 1000);
  assert.equal(
    text.split("\n").at(-1),
    '| 1970-01-01 00:00:00 | \\<img src=x onerror="alert(1)"\\> \\| \\[a\\](https://example.com) \\`b\\` \\# x |',
  );
});

async function call(method: string, route: string, body?: unknown, headers: Record<string, string> = {}): Promise<Response> {
  const options: RequestInit = { method, headers };
  if (body !== undefined) options.body = JSON.stringify(body);
  const answer = await fetch(`${nodes[0]}/v1/${route}`, options);
  assert.ok(answer.ok, `${method} ${route}: ${answer.status} ${answer.ok ? "" : await answer.text()}`);
  return answer;
}

async function until(holds: () => Promise<boolean>): Promise<void> {
  const end = Date.now() + 30_000;
  while (!(await holds())) {
    assert.ok(Date.now() < end, "it does not come about");
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}
