// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Reports the error of a failed step, which `hawser agent show` and the console display.

import { scrub } from "../base/scrub.js";
import type { Hold, LeaseConnection } from "../leases/lease.js";
import { Gate } from "../tasks/gate.js";

const maxText = 2048; // characters that are sent; the node keeps fewer
const timeout = 2000; // max ms by which a report delays a retry or a release
const maxCauses = 3;
const maxRetryReports = 4; // reports of retried errors that a client has in flight

const retryReports = new WeakMap<LeaseConnection, Gate>();

/**
 * Records the last error of a claimed agent, without its secrets. It never throws: the caller also logs or
 * throws the error, and a cluster below feature level 11 stores none.
 */
export async function reportStepError(db: LeaseConnection, hold: Hold, error: unknown): Promise<void> {
  if (hold.left <= 0) return;
  try {
    const text = scrub(describe(error)).slice(0, maxText).toWellFormed();
    const body = JSON.stringify({ agent: hold.name, fence: hold.fence, text });
    await db.call("POST", "step-errors", { body, timeout, retries: false });
  } catch {}
}

/**
 * Reports an error whose step will be retried, unless too many such reports are in flight. In a model's outage all
 * agents fail, and their reports would crowd out the renewals of their claims. The agent's next failure tries again.
 */
export async function reportRetriedError(db: LeaseConnection, hold: Hold, error: unknown): Promise<void> {
  const gate = retryReports.get(db) ?? new Gate(maxRetryReports);
  retryReports.set(db, gate);
  const leave = gate.tryEnter(1);
  if (leave) await reportStepError(db, hold, error).finally(leave);
}

/** Returns the text of a thrown value with its causes, because an error such as "fetch failed" explains nothing. */
function describe(error: unknown, causes = maxCauses): string {
  if (!(error instanceof Error)) return typeof error === "object" ? JSON.stringify(error) : String(error);
  return causes > 0 && error.cause instanceof Error ? `${error}; caused by ${describe(error.cause, causes - 1)}` : String(error);
}
