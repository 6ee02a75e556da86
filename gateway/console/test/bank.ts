// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Makes transactions and claims through the HTTP API, one vote at a time.

import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { Hawser } from "../../../sdk/typescript/src/client/client";
import type { TransactionPage } from "../src/transactions";

/** Polls until `isTrue` returns true, for up to three minutes. */
export async function until(what: string, isTrue: () => Promise<boolean>): Promise<void> {
  const deadline = Date.now() + 180_000;
  while (!(await isTrue())) {
    if (Date.now() > deadline) throw new Error(`timed out while waiting for ${what}`);
    await sleep(50);
  }
}

/** Begins a transaction, and leaves it open. */
export async function begin(db: Hawser, id: string, agents: string[]): Promise<void> {
  const { machine_time: now } = (await db.call("GET", "cluster", { query: { namespace: undefined } })).json() as {
    machine_time: string;
  };
  const deadline = new Date(Date.parse(now) + 500_000);
  const body = JSON.stringify({ id, deadline, participants: agents.map((agent) => ({ agent })) });
  const caller = new AbortController();
  let failure: unknown;
  db.call("POST", "transactions", { body, signal: caller.signal }).catch((error) => {
    failure = error;
  });
  await until(`transaction ${id}`, async () => {
    if (failure) throw failure;
    const { transactions } = (await db.call("GET", "transactions", { query: { open: "true" } })).json() as TransactionPage;
    return transactions.some(({ txn }) => txn === id);
  });
  caller.abort();
}

/** Votes yes with a new state. With `acknowledges`, the decision stays open until the agent acknowledges it. */
export async function voteYes(db: Hawser, txn: string, agent: string, state: unknown, acknowledges = false): Promise<void> {
  const query = { txn, acknowledges: String(acknowledges) };
  const { head } = (await db.call("GET", `votes/${agent}`)).json() as { head: number };
  const headers = { "Content-Type": "application/json", "If-Match": `"${head}"` };
  await db.call("PUT", `votes/${agent}`, { query, headers, body: JSON.stringify(state) });
}

/** Votes no, which aborts the transaction. */
export async function voteNo(db: Hawser, txn: string, agent: string, reason: string): Promise<void> {
  await db.call("POST", `votes/${agent}`, { query: { txn }, body: JSON.stringify({ reason }) });
}

/** Commits new balances. */
export async function transfer(db: Hawser, id: string, balances: Record<string, number>): Promise<void> {
  await begin(db, id, Object.keys(balances));
  for (const [agent, credits] of Object.entries(balances)) await voteYes(db, id, agent, { credits });
}

/** Creates three accounts with two commits, an abort, and two open transactions. */
export async function makeBank(db: Hawser): Promise<void> {
  for (const name of ["bank/alice", "bank/bob", "shop/till"]) await db.agent(name).save({ credits: 100 });
  await transfer(db, "order-17", { "bank/alice": 70, "shop/till": 130 });
  await transfer(db, "loan-4", { "bank/alice": 50, "bank/bob": 120 });
  await begin(db, "order-18", ["bank/alice", "shop/till"]);
  await voteNo(db, "order-18", "bank/alice", "cannot pay");
  await begin(db, "order-19", ["bank/bob", "shop/till"]);
  await voteYes(db, "order-19", "shop/till", { credits: 140 });
  await begin(db, "refund-2", ["bank/alice", "shop/till"]);
}

/** Claims an agent for a process, or queues the process if the agent has an owner. Returns the lease. */
export async function claim(db: Hawser, agent: string, instance: string, ttl = 600_000): Promise<string> {
  const lease = randomBytes(16).toString("hex");
  await db.call("PUT", `leases/${lease}`, { query: { namespace: undefined, ttl_ms: String(ttl), instance } });
  await db.call("POST", `claims/${agent}`, { query: { lease, wait_ms: "1" } }).catch((error) => {
    if (error.code !== "busy") throw error;
  });
  return lease;
}
