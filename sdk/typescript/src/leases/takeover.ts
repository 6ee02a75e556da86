// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Logs why an agent moved to another process, in both processes.

import type { HawserError } from "../base/errors.js";
import { Gate } from "../tasks/gate.js";
import { hang } from "./hang.js";
import type { Hold, LeaseConnection } from "./lease.js";

/** The timeout of each lookup, in ms. Logging must not delay the agent. Tests lengthen it. */
export const lookup = { timeout: 2000 };
/**
 * The period in ms before an owner's last renewal that is searched for a problem that explains why
 * the renewals stopped.
 */
const lookback = 10_000;
/**
 * A lookup scans the cluster's history, which grows with each takeover. A client therefore runs at
 * most `maxLookups` at once. It skips the remaining lookups of a `lookupPeriod` after `maxLookups`
 * have found a loss, or after `maxLookups` have failed. A lookup that finds a release does not count.
 */
const maxLookups = 64;
const lookupPeriod = 10_000;
const notLookedUp =
  "not looked up, because this process takes over many agents at once; the previous owner may have released this one";

/** Limits the lookups of one client. */
class Lookups {
  #period = { since: Number.NEGATIVE_INFINITY, losses: 0, failures: 0 };
  readonly #running = new Gate(maxLookups);

  /** Returns the cause of a takeover. It returns "" after a release, and if lookups fail. */
  async cause(owner: Owner): Promise<string> {
    const leave = await this.#running.enter(owner.stop);
    try {
      const { losses, failures } = this.#currentPeriod();
      if (losses >= maxLookups) return notLookedUp;
      if (failures >= maxLookups) return "";
      const cause = await previousLoss(owner);
      if (cause) this.#currentPeriod().losses++;
      return cause;
    } catch {
      this.#currentPeriod().failures++;
      return "";
    } finally {
      leave();
    }
  }

  #currentPeriod(): { losses: number; failures: number } {
    const now = performance.now();
    if (now - this.#period.since >= lookupPeriod) this.#period = { since: now, losses: 0, failures: 0 };
    return this.#period;
  }
}

const lookupsOf = new WeakMap<LeaseConnection, Lookups>();

/** The owner of an agent. */
interface Owner {
  db: LeaseConnection;
  name: string;
  hold: Hold;
  signal: AbortSignal;
  stop: AbortSignal;
}

/** An entry of the cluster's history. */
interface Moment {
  kind: string;
  text: string;
  time: string;
  since?: string;
  instance?: string;
  reason?: string;
}

/**
 * Logs the loss of a claim as soon as it happens, because a step that hangs never notices the loss.
 */
export function logLoss({ hold, signal }: Owner, log: (message: string) => void): void {
  signal.addEventListener("abort", () => {
    const { detail, reasonCode } = signal.reason as HawserError;
    const problem = reasonCode === "stalled" ? "" : hang(hold.detector.silence);
    if (reasonCode !== "released") log(problem ? `${detail}; ${problem}` : detail);
  });
}

const takingOver =
  "this process is taking over, and continues from the last save; if you did not stop the previous owner, check its log.";

/** Logs why the previous owner lost the agent, unless that owner released it. */
export async function logTakeover(owner: Owner, log: (message: string) => void): Promise<void> {
  const [epoch] = owner.hold.epochs;
  if (epoch <= 1 || !owner.hold.lease) return;
  const lookups = lookupsOf.get(owner.db) ?? new Lookups();
  lookupsOf.set(owner.db, lookups);
  const cause = await lookups.cause(owner).catch(() => ""); // ignore errors, because the log message is optional
  if (cause) log(`${takingOver} Cause: ${cause}`);
}

/** Returns why the previous owner lost the agent, or "" if that owner released it. */
async function previousLoss({ db, name, stop }: Owner): Promise<string> {
  const { timeout } = lookup;
  const history = async (since: string | undefined, until?: string) => {
    const answer = await db.call("GET", "cluster/history", { query: { agent: name, since, until }, timeout, signal: stop });
    return (answer.json() as { moments: Moment[] }).moments;
  };
  const firstOwnerChange = async (since: string | undefined, until?: string) =>
    (await history(since, until)).find(({ kind }) => kind === "CLAIM_LOST" || kind === "TAKEN_OVER");
  /** Returns a clause with the problem that an owner reported before its lease expired, or "". */
  const lastProblem = async (loss: Moment) => {
    if (loss.reason !== "expired" || !loss.since) return "";
    const moments = await history(new Date(Date.parse(loss.since) - lookback).toISOString(), loss.time).catch(() => []);
    const last = moments.findLast(({ kind, instance }) => ["UNHEALTHY", "HEALTHY"].includes(kind) && instance === loss.instance);
    return last?.kind === "UNHEALTHY" ? `; before that, ${last.text}` : "";
  };
  const claim = await db.call("GET", `claims/${name}`, { timeout, signal: stop });
  for (const { since } of (claim.json() as { holders: { since: string }[] }).holders) {
    let moment = await firstOwnerChange(since);
    if (moment?.kind === "TAKEN_OVER") moment = await firstOwnerChange(moment.since, since); // the previous owner lost its claim earlier, so look up that loss
    if (moment) return `${moment.text}${await lastProblem(moment)}`;
  }
  return "";
}
