// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The accounts of tests/fleet/worker/market.go. See Worker in tests/fleet/workers.py for the protocol.

import { setTimeout as sleep } from "node:timers/promises";
import { Hawser, HawserError, hasCode, type ServeTurn, type Turn, type TxnRequest, VoteNo } from "../src/index.js";

type Order = { payees: string[]; repeats: boolean; number: number };
type Posting = { number: number; change: number };

const start = { credits: 0, vote_ms: 0, open: null as Order | null, last_paid: 0, last_closed: 0, is_done: false };
type Account = typeof start;
type AccountTurn = ServeTurn<Account> | Turn<Account>;

const reportInterval = 250;
const counts = { steps: 0, failures: 0 };

async function prepare(account: Account, request: TxnRequest): Promise<void> {
  const { number, change } = request.json<Posting>();
  if (number) {
    if (number !== account.open?.number || number === account.last_paid) throw new VoteNo("the order is not open");
    account.last_paid = number;
  }
  if (account.vote_ms) await sleep(account.vote_ms);
  account.credits += change;
}

async function buy(turn: AccountTurn): Promise<void> {
  const account = turn.state;
  if (!account.open) {
    const message = await turn.receive();
    if (!message) return;
    account.open = message.json<Order>();
    await turn.save();
  }
  const order = account.open;
  if (account.last_paid !== order.number) await pay(turn, order);
  account.open = null;
  account.last_closed = order.number;
  account.is_done = !order.repeats;
  if (order.repeats) turn.send(turn.agent.name, { ...order, number: order.number + 1 });
}

async function pay(turn: AccountTurn, { payees, number }: Order): Promise<void> {
  counts.steps++;
  const postings: Record<string, Posting> = { [turn.agent.name]: { number, change: -payees.length } };
  for (const payee of payees) postings[payee] = { number: 0, change: 1 };
  await turn.transact(postings).catch((error) => {
    const isRefusal = error instanceof HawserError && error.code === "txn_aborted" && error.agent;
    if (!isRefusal && !hasCode(error, "not_found")) throw error;
  });
}

void new Hawser()
  .serve<Account>("crew", buy, { start, prepare })
  .catch(console.error)
  .finally(() => counts.failures++);

setInterval(() => console.log(JSON.stringify(counts)), reportInterval);
process.stdin.on("end", () => process.exit()).resume();
