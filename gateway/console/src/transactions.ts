// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Loads transactions, and describes their outcomes.

import { fetchJSON, isTransient, Problem, path } from "./api";
import { href, type Query } from "./route";

const maxRequests = 50; // per search; the node scans for up to 0.1 s per request

export interface Participant {
  agent: string;
  vote: "none" | "yes" | "no";
  reason?: string;
  /** The version that the commit created. */
  version?: number;
  acknowledged: boolean;
  resolved: boolean;
  /** The transaction that the agent must finish first. */
  waiting_for?: string;
  undone?: boolean;
}

export interface Transaction {
  txn: string;
  state: "PENDING" | "PREPARED" | "COMMITTED" | "ABORTED";
  /** Whether every participant has acknowledged the decision. */
  done: boolean;
  begun_at: string;
  deadline_at: string;
  decided_at?: string;
  reason?: string;
  /** The participants that the user may read. */
  participants: Participant[];
  undone?: boolean;
  partly_undone?: boolean;
  earlier_commits?: number;
}

export interface TransactionPage {
  transactions: Transaction[];
  next: string;
}

/** Returns the reason for a decision. For an expired transaction, it adds the missing votes. */
export function reasonOf({ state, reason = "", decided_at = "", deadline_at, participants }: Transaction): string {
  const hasExpired = state === "ABORTED" && Date.parse(decided_at) >= Date.parse(deadline_at);
  const missing = participants.filter(({ vote }) => vote === "none").map(({ agent }) => agent);
  return hasExpired && missing.length > 0 ? `${reason}; no vote from ${missing.join(", ")}` : reason;
}

/** Returns the address of a transaction. Ids can be reused, so the time of the decision selects one use. */
export function transactionHref(id: string, decidedAt?: string): string {
  return href("transaction", id, { at: decidedAt });
}

/** Returns up to `size` decisions, newest first. A long search returns fewer, and a token to continue with. */
export async function searchLog(filters: Query, size: number, signal: AbortSignal): Promise<TransactionPage> {
  const transactions: Transaction[] = [];
  let next = filters.page ?? "";
  for (let i = 0; i < maxRequests; i++) {
    const query = { ...filters, newest_first: true, page: next, limit: size - transactions.length };
    const page = await fetchJSON<TransactionPage>("transaction-log/entries", { query, signal });
    transactions.push(...page.transactions);
    next = page.next;
    if (!next || transactions.length >= size) break;
  }
  return { transactions, next };
}

/** Returns the transaction with an id that was decided at the time `at`, or without a time the newest one. */
export async function loadTransaction(
  namespace: string | undefined,
  id: string,
  at: string | undefined,
  signal: AbortSignal,
): Promise<Transaction> {
  try {
    const newest = await fetchJSON<Transaction>(path("transactions", id), { query: { namespace }, signal });
    if (!at || newest.decided_at === at) return newest;
  } catch (error) {
    if (!at || isTransient(error as Error)) throw error; // the user may be allowed to read only an earlier use
  }
  const { transactions } = await searchLog({ namespace, id_contains: id, since: at, until: at }, 1000, signal);
  const logged = transactions.find(({ txn }) => txn === id);
  if (!logged) throw new Problem(404, "not_found", "The transaction log does not contain this decision. It may have expired.");
  return logged;
}

/** Returns a transaction's state in words. */
export function outcomeOf({ state, undone, partly_undone: isPartlyUndone }: Transaction): string {
  if (isPartlyUndone) return "committed, partly undone";
  return undone ? "committed, undone" : state.toLowerCase();
}
