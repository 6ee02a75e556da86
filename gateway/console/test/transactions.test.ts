// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import type { Browser, Page } from "playwright-core";
import { type Server, startServer } from "../../../sdk/typescript/src/testing";
import { claim, makeBank, voteNo, voteYes } from "./bank";
import { openBrowser, openConsole, showsLog } from "./browser";

let browser: Browser;
let hawser: Server;
let page: Page;
let faults: string[] = [];

before(async () => {
  browser = await openBrowser();
  hawser = await startServer();
  await makeBank(hawser);
  ({ page, faults } = await openConsole(browser, hawser.url, "#/transactions"));
});
afterEach(() => assert.deepEqual(faults.splice(0), []));
after(async () => {
  await browser?.close();
  await hawser?.stop();
});

const visit = (address: string) => page.goto(`${hawser.url}/${address}`);
const region = (name: string) => page.getByRole("region", { name, exact: true });
const clusterWide = { query: { namespace: undefined } };

test("open transactions name whom they wait for, and the log has filters", async () => {
  await page.getByRole("heading", { name: "Two transactions are open. The log has three decisions." }).waitFor();
  await page.getByRole("row", { name: "order-19 pending the vote of bank/bob" }).waitFor();
  await page.getByRole("row", { name: "shop/till (busy with order-19)" }).waitFor();
  await showsLog(page, ["order-18", "loan-4", "order-17"]);
  await page.getByLabel("Agent").fill("shop/till");
  await showsLog(page, ["order-18", "order-17"]);
  await page.getByLabel("Outcome").selectOption("committed");
  await showsLog(page, ["order-17"]);
  await visit("#/transactions?id=oan");
  await showsLog(page, ["loan-4"]);
  await page.getByLabel("Decided until").fill("2001-01-01T00:00");
  await page.getByText("No decision matches these filters.").waitFor();
});

test("an agent's timeline leads to the votes and changes of a transaction", async () => {
  await visit("#/agent/bank/alice");
  await page.getByRole("link", { name: "Transaction order-17" }).click();
  await region("bank/alice")
    .filter({ hasText: /voted yes.*credits changed10070/ })
    .waitFor();
  await region("shop/till")
    .filter({ hasText: /voted yes.*credits changed100130/ })
    .waitFor();
  await visit("#/transaction/order-18");
  await region("bank/alice")
    .filter({ hasText: /voted no.*cannot pay/ })
    .waitFor();
  await region("shop/till").getByText("did not vote").waitFor();
});

test("a user sees only the transactions and participants of their agents", async () => {
  const createToken = async (identity: string, admin: boolean) => {
    const body = JSON.stringify({ identity, ttl_ms: 0, admin });
    return ((await hawser.call("POST", "access/tokens", { ...clusterWide, body })).json() as { token: string }).token;
  };
  const token = await createToken("clerk", false);
  const headers = { Authorization: `Bearer ${await createToken("root", true)}` };
  const put = (route: string, body: unknown) =>
    hawser.call("PUT", route, { ...clusterWide, headers, body: JSON.stringify(body) });
  await put("access/rules", { identity: "clerk", role: "read", namespace: "default", prefix: "shop" });
  await page.goto("about:blank");
  await put("access/enforced", { enforced: true });
  const denied: string[] = [];
  page.on("response", (response) => response.status() === 403 && denied.push(response.url()));
  try {
    await visit(`#token=${token}`);
    await page.getByRole("link", { name: "Transactions" }).click();
    await showsLog(page, ["order-18", "order-17"]);
    await page.getByRole("row", { name: "order-19 pending the vote of an agent that you may not read" }).waitFor();
    assert.doesNotMatch(await page.content(), /bank|cannot pay|The log has/);
    await page.getByRole("link", { name: "order-17" }).click();
    await region("shop/till").getByText("130", { exact: true }).waitFor();
    assert.doesNotMatch(await page.content(), /bank/);
    await visit("#/transactions?agent=bank/bob");
    await page.getByText("Your role does not allow you to read this agent.").waitFor();
    assert.deepEqual(denied, []); // the audit log would record them
    await visit("#/transaction/loan-4");
    await page.getByRole("heading", { name: "loan-4" }).waitFor();
    await page.getByRole("alert").waitFor();
    assert.doesNotMatch(await page.content(), /bank|committed/);

    await put("access/rules", { identity: "clerk", role: "operate", namespace: "default", prefix: "shop" });
    await visit("#/agent/shop/till?at=1");
    await page.getByRole("button", { name: "Roll back to this version" }).click();
    await region("Warnings")
      .getByText(/participants that your role cannot read.*order-17/)
      .waitFor();
    assert.doesNotMatch(await page.content(), /bank/);
    const agents = ["shop/till", "bank/alice", "bank/bob"].map((agent) => ({ agent, version: 1 }));
    const plan = await hawser.call("POST", "rollback-plan", { headers, body: JSON.stringify({ agents }) });
    assert.deepEqual(plan.json(), { report: [] }); // an administrator sees that no participant is missing
  } finally {
    await put("access/enforced", { enforced: false });
  }
});

test("a transaction follows its decision, and reports a removed version", async () => {
  await visit("#/transaction/order-19");
  await region("bank/bob").getByText("has not voted yet").waitFor();
  await voteYes(hawser, "order-19", "bank/bob", { credits: 110 }, true);
  await page.getByText("It waits for the acknowledgement of bank/bob.").waitFor();
  await region("bank/bob").getByText("110", { exact: true }).waitFor();
  await voteNo(hawser, "refund-2", "bank/alice", "too late");
  await hawser.agent("bank/alice").delete();
  await visit("#/transaction/order-17");
  await region("bank/alice").getByText("The change is unknown").waitFor();
});

test("an agent shows its passive processes", async () => {
  await hawser.agent("worker").save(1);
  const lease = await claim(hawser, "worker", "host-1");
  await visit("#/agent/worker");
  await page.getByText(/host-1 has owned.*No passive process is waiting/).waitFor();
  await claim(hawser, "worker", "host-2");
  await claim(hawser, "worker", "host-3");
  await page.getByText("Two passive processes are waiting to take over: host-2, host-3.").waitFor();
  await hawser.call("DELETE", `leases/${lease}`, clusterWide);
  await page.getByText(/host-2 has owned.*One passive process is waiting to take over: host-3/).waitFor();
});

test("an election takes one sentence, which ends with it", async () => {
  await page.route(/\/v1\/cluster$/, async (route) => {
    await route.fulfill({ json: { ...(await (await route.fetch()).json()), leader: "" } });
  });
  await page.getByText("a leader election is in progress").waitFor();
  await visit("#/transactions?id=loan");
  await region("Log").getByText("Loading").waitFor();
  assert.deepEqual(await page.getByRole("alert").allInnerTexts(), ["One node is up, and a leader election is in progress."]);
  await page.unrouteAll({ behavior: "wait" });
  await showsLog(page, ["loan-4"]);
  assert.deepEqual(await page.getByRole("alert").allInnerTexts(), []);
});

test("the list of agents recovers from an unavailable cluster", async () => {
  await page.route(/\/v1\/agents\?/, (route) => route.fulfill({ status: 503, json: { detail: "No leader." } }));
  await visit("#/agents?find=till");
  await page.getByText("No leader.").first().waitFor();
  await page.unrouteAll({ behavior: "wait" });
  await page.getByRole("link", { name: "shop/till" }).waitFor();
});
