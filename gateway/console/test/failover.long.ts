// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The console of a cluster with a long transaction log, through the failures of its nodes.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import type { Browser, Page } from "playwright-core";
import { findProgram } from "../../../sdk/typescript/src/base/program";
import { Hawser } from "../../../sdk/typescript/src/client/client";
import type { Transaction } from "../src/transactions";
import { claim, makeBank, transfer, voteYes } from "./bank";
import { openBrowser, openConsole, showsLog } from "./browser";
import { ZonedCluster } from "./zones";

const run = promisify(execFile);
const cluster = new ZonedCluster();
let browser: Browser;
let db: Hawser;

before(async () => {
  browser = await openBrowser();
  const cwd = fileURLToPath(new URL("../../../internal/testutil/longlog", import.meta.url));
  const { stdout } = await run(process.env.GO ?? "go", ["run", "."], { cwd, encoding: "buffer", maxBuffer: 1 << 28 });
  const archive = join(cluster.folder, "log.hawser");
  writeFileSync(archive, stdout);
  await cluster.start(() =>
    run(findProgram(), ["snapshot", "restore", archive, "--endpoints", cluster.address("n1", "client"), "--timeout", "10m"]),
  );
  db = new Hawser({ url: cluster.url });
});
after(async () => {
  await browser?.close();
  await cluster.stop();
});

/** Returns the ids of restored entries, in descending order. */
const oldIds = (newest: number, length: number, step = 1) => Array.from({ length }, (_, i) => `old-${newest - step * i}`);

/** Returns the ids on all pages of a search. On a busy machine, a page covers only a part of the log. */
async function search(page: Page, query: string): Promise<string[]> {
  const ids: string[] = [];
  const log = page.getByRole("region", { name: "Log" });
  const older = log.getByRole("link", { name: "Older" });
  for (let address: string | null = `#/transactions?${query}`; address;) {
    await page.goto("about:blank");
    await page.goto(`${cluster.url}/${address}`);
    await log.locator("table, p:not([role])").first().waitFor();
    ids.push(...(await log.getByRole("rowheader").allInnerTexts()));
    address = (await older.count()) > 0 ? await older.getAttribute("href") : null;
  }
  return ids;
}

test("each filter finds its entries among 100,000", async () => {
  const { page, faults } = await openConsole(browser, cluster.url, "#/transactions");
  await page.getByRole("heading", { name: "The log has 100,000 decisions." }).waitFor();
  await showsLog(page, oldIds(99_999, 25));
  await page.getByRole("link", { name: "Older" }).click();
  await showsLog(page, oldIds(99_974, 25));
  assert.deepEqual(await search(page, "outcome=aborted"), oldIds(90_000, 10, 10_000));
  assert.deepEqual(await search(page, "id=old-0"), ["old-0"]);
  assert.deepEqual(await search(page, "agent=old/7"), oldIds(99_007, 100, 1000));
  const timeOf = async (id: string) => ((await db.call("GET", `transactions/${id}`)).json() as Transaction).decided_at;
  assert.deepEqual(await search(page, `since=${await timeOf("old-501")}&until=${await timeOf("old-530")}`), oldIds(530, 30));
  assert.deepEqual(faults, []);
  await page.close();
});

test("a reused id has one screen for each use", async () => {
  await db.agent("reuser").save({ credits: 1 });
  await transfer(db, "old-0", { reuser: 2 });
  const { page } = await openConsole(browser, cluster.url, "#/transactions?id=old-0&agent=old/0");
  await page.getByRole("link", { name: "old-0" }).click();
  await page.getByText(/aborted at .*: the order was cancelled/).waitFor();
  await page.goto(`${cluster.url}/#/transaction/old-0`);
  await page.getByRole("region", { name: "reuser" }).getByText("voted yes").waitFor();
  await page.close();
});

test("the warning about lost agents omits each one that is deleted or purged", async () => {
  const names = Array.from({ length: 110 }, (_, i) => `lost/${i}`); // more than the console checks at once
  for (const name of names) {
    await db.agent(name).save(1);
    await claim(db, name, "host-1", 5000);
  }
  const { page } = await openConsole(browser, cluster.url);
  const warning = page.getByText("No process has run lost/");
  await warning.filter({ hasText: "and 105 more" }).waitFor();
  await db.agent("lost/109").delete();
  await warning.filter({ hasText: "and 104 more" }).waitFor();
  for (const name of names.slice(0, -1)) await db.call("DELETE", `agents/${name}`, { query: { purge: "true" } });
  await warning.waitFor({ state: "detached" });
  await page.close();
});

test("the console follows a kill, a promotion and the loss of the quorum", async () => {
  await makeBank(db);
  const now = await openConsole(browser, cluster.url);
  const list = await openConsole(browser, cluster.url, "#/transactions");
  const headline = async (name: string | RegExp) => {
    try {
      await now.page.getByRole("heading", { level: 1, name }).waitFor();
    } catch (cause) {
      throw new Error(`no headline ${name} in:\n${await now.page.locator("body").innerText()}`, { cause });
    }
  };
  const card = (group: string, hasText: string) =>
    now.page
      .getByRole("list", { name: group })
      .getByRole("listitem")
      .filter({ hasText: new RegExp(hasText) });
  await headline("Four nodes are up, including one standby, and one voter may fail.");
  await now.page.getByRole("figure", { name: "eu-west-1c" }).getByRole("list", { name: "Standbys" }).getByText("n4").waitFor();
  await now.page.getByRole("cell", { name: cluster.address("n2", "gossip") }).waitFor();
  await now.page.getByText(/The last backup is \d+ (s|min) old/).waitFor();

  const leader = await card("Voters", "Raftleader").locator("bdi").innerText();
  await cluster.kill(leader);
  await card("Voters", "^n4").waitFor();
  await card("Standbys", `^${leader}.*not responding.*dead`).waitFor();
  await headline("Three of four nodes are up, and one may fail.");
  await now.page.getByText(`${leader}: does not answer the leader, but is a standby`).waitFor();
  assert.doesNotMatch(await now.page.locator("main").innerText(), /failure fewer|one more (voter )?fails/);
  await voteYes(db, "order-19", "bank/bob", { credits: 110 });
  await list.page.getByRole("region", { name: "Log" }).getByRole("row", { name: "order-19 committed" }).waitFor();

  const voters = ["n1", "n2", "n3"];
  for (const name of voters) await cluster.kill(name);
  const sentence = "One of four nodes is up, too few for a quorum.";
  await headline(new RegExp(`^${sentence}$`));
  await list.page.getByText(sentence).waitFor();
  await now.page.reload(); // the console also opens without a leader
  await card("Voters", "^n4.*waiting for a leader").waitFor();
  await now.page.getByRole("heading", { name: "n4 cannot find a leader" }).waitFor(); // by now, the pending reads have timed out
  assert.deepEqual(await now.page.getByRole("alert").allInnerTexts(), []);
  assert.deepEqual(await list.page.getByRole("alert").allInnerTexts(), [sentence]);

  for (const name of voters) cluster.startNode(name);
  await headline(/^Four nodes are up.*Nothing needs attention/);
  await list.page.getByRole("alert").waitFor({ state: "detached" });
  assert.deepEqual([...now.faults, ...list.faults], []);
  await now.page.close();
  await list.page.close();
});

test("a user can sign in and see the cluster without a quorum", async () => {
  const query = { namespace: undefined };
  const body = JSON.stringify({ identity: "root", ttl_ms: 0, admin: true });
  const { token } = (await db.call("POST", "access/tokens", { query, body })).json() as { token: string };
  const headers = { Authorization: `Bearer ${token}` };
  await db.call("PUT", "access/enforced", { query, headers, body: JSON.stringify({ enforced: true }) });
  await db.call("GET", "agents", { headers }); // after this read, n4 has applied the change
  for (const name of ["n1", "n2", "n3"]) await cluster.kill(name);
  const { page } = await openConsole(browser, cluster.url);
  await page.getByLabel("Your token").fill(token);
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByRole("heading", { name: "One of four nodes is up" }).waitFor();
});
