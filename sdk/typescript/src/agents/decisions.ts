// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Waits for the decisions of transactions, with one request per transaction and client.
//
// One of a transaction's voters watches it, and the others wait for that voter. The watcher needs no
// request while the client's own call of `transact` waits for the same decision.

import { HawserError, hasCode } from "../base/errors.js";
import { sleep, unlessAborted } from "../tasks/waits.js";
import type { Connection } from "../transport/connection.js";

const minPollInterval = 5; // ms between two polls, if the node cannot wait
const maxPollInterval = 250;

/** Times in ms, which tests change. */
export const decisionTimes = {
  /** The limit of one wait. A frozen node is noticed only afterwards. */
  maxWait: 5000,
  /** The time for which a client polls after a node has refused a wait. */
  pollPeriod: 10_000,
};

/** The fields of a transaction that identify one of the attempts with its id. */
export interface Attempt {
  txn: string;
  attempt?: number;
  begun_at: string;
  deadline_at: string;
}

/** The decision of one transaction, for which a client's voters and callers wait. */
class Decision {
  isMade = false;
  /** Whether a call of `transact` waits at a node. */
  hasCaller = false;
  hasWatcher = false;
  users = 0;
  /** The ms before the next poll. */
  pause = minPollInterval;
  readonly #waiting = new Set<() => void>();

  notify(): void {
    for (const wake of this.#waiting) wake();
  }

  /** Waits for the next call of `notify`, or until the time `end`. It throws if the signal aborts. */
  async change(end: number, signal: AbortSignal): Promise<void> {
    let wake = () => {};
    const changed = new Promise<void>((resolve) => {
      wake = resolve;
    });
    const timer = Number.isFinite(end) ? setTimeout(wake, Math.ceil(Math.max(end - performance.now(), 0))) : undefined;
    this.#waiting.add(wake);
    try {
      await unlessAborted(changed, signal);
    } finally {
      clearTimeout(timer);
      this.#waiting.delete(wake);
    }
  }
}

/** The decisions for which one client waits. */
class Decisions {
  readonly #db: Connection;
  /** The decisions by the transaction's id and deadline. */
  readonly #open = new Map<string, Decision>();
  #pollsUntil = Number.NEGATIVE_INFINITY;

  constructor(db: Connection) {
    this.#db = db;
  }

  async #using<T>(txn: string, deadline: string, work: (decision: Decision) => Promise<T>): Promise<T> {
    const key = `${txn} ${deadline}`;
    const decision = this.#open.get(key) ?? new Decision();
    this.#open.set(key, decision);
    decision.users++;
    try {
      return await work(decision);
    } finally {
      decision.users--;
      if (decision.users === 0) this.#open.delete(key);
    }
  }

  /** Runs a call that begins a transaction, and passes its result to the client's voters. */
  calling<T>(txn: string, deadline: string, call: () => Promise<T>): Promise<T> {
    return this.#using(txn, deadline, async (decision) => {
      decision.hasCaller = true;
      try {
        const result = await call();
        decision.isMade = true;
        return result;
      } catch (error) {
        if (hasCode(error, "txn_aborted")) decision.isMade = true;
        throw error;
      } finally {
        decision.hasCaller = false;
        decision.notify();
      }
    });
  }

  /** Waits for a decision until the time `end`, and reports whether it is made. It throws if the signal aborts. */
  wait(attempt: Attempt, end: number, signal: AbortSignal): Promise<boolean> {
    return this.#using(attempt.txn, attempt.deadline_at, async (decision) => {
      // The last voter needs no wait, so a node's limit on waits cannot delay it.
      if (decision.isMade || !(await isUndecided(this.#db, attempt, signal))) return true;
      while (!decision.isMade && performance.now() < end) {
        if (decision.hasWatcher) {
          await decision.change(end, signal);
          continue;
        }
        decision.hasWatcher = true;
        try {
          await this.#watch(attempt, decision, Math.min(end, performance.now() + decisionTimes.maxWait), signal);
        } finally {
          decision.hasWatcher = false;
          decision.notify();
        }
      }
      return decision.isMade;
    });
  }

  /** Waits once, until the time `end` at most, and records a decision. */
  async #watch(attempt: Attempt, decision: Decision, end: number, signal: AbortSignal): Promise<void> {
    if (decision.hasCaller) {
      await decision.change(end, signal);
    } else {
      if (performance.now() >= this.#pollsUntil) {
        const hasAnswer = await this.#waitAtNode(attempt, decision, end, signal);
        if (decision.isMade || (hasAnswer && performance.now() >= end)) return;
      }
      await sleep(Math.max(Math.min(decision.pause, end - performance.now()), 0), signal);
      decision.pause = Math.min(2 * decision.pause, maxPollInterval);
    }
    if (!decision.isMade && !(await isUndecided(this.#db, attempt, signal))) decision.isMade = true;
  }

  /** Makes one waiting request, records a decision, and reports whether a node has answered. */
  async #waitAtNode(attempt: Attempt, decision: Decision, end: number, signal: AbortSignal): Promise<boolean> {
    const wait = Math.max(Math.ceil(end - performance.now()), 1);
    const query = { wait_ms: wait, attempt: attempt.attempt };
    try {
      // The poll that follows an error finds a working node sooner than a retry.
      const answer = await this.#db.call("GET", `transactions/${attempt.txn}`, { query, wait, signal, retries: false });
      if (!isUndecidedIn(attempt, answer.json())) decision.isMade = true;
      return true;
    } catch (error) {
      if (!(error instanceof HawserError)) throw error;
      // The node has too many waits.
      if (hasCode(error, "overloaded")) this.#pollsUntil = performance.now() + decisionTimes.pollPeriod;
      return false;
    }
  }
}

const clients = new WeakMap<Connection, Decisions>();

/** Returns the decisions for which a client waits. */
export function decisionsOf(db: Connection): Decisions {
  const found = clients.get(db) ?? new Decisions(db);
  clients.set(db, found);
  return found;
}

/** Asks a node whether an attempt still waits for its decision. */
export async function isUndecided(db: Connection, attempt: Attempt, signal?: AbortSignal): Promise<boolean> {
  try {
    return isUndecidedIn(attempt, (await db.call("GET", `transactions/${attempt.txn}`, { signal })).json());
  } catch (error) {
    if (hasCode(error, "not_found")) return false;
    throw error;
  }
}

/** Reports whether a node's response shows an attempt as undecided. After an abort, the id may name a new attempt. */
function isUndecidedIn(attempt: Attempt, response: unknown): boolean {
  const { begun_at, state } = response as Attempt & { state: string };
  return begun_at === attempt.begun_at && ["PENDING", "PREPARED"].includes(state);
}
