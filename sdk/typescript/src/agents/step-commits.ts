// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tracks a step's transactions in flight, and finds those with an id that its repeat does not reach.

import { hasCode } from "../base/errors.js";
import { unlessAborted } from "../tasks/waits.js";
import { type StepWarnings, skippedCommit, skippedUnknown } from "./step-warnings.js";

const maxCommits = 1000; // that are remembered for one step

/** The transactions of one agent's current step. */
export class StepCommits {
  readonly #warnings: StepWarnings;
  /** The transactions with an id of the running attempt, since its last save, with the warning for skipping each. */
  readonly #unsaved = new Map<string, string>();
  /** The transactions with an id of earlier attempts that the running attempt has not reached. */
  readonly #expected = new Map<string, string>();
  /** The step's transactions in flight, also those of earlier attempts. These promises never reject. */
  readonly #pending = new Set<Promise<unknown>>();

  constructor(warnings: StepWarnings) {
    this.#warnings = warnings;
  }

  /** Records that the step starts from the saved state. */
  beginAttempt(): void {
    for (const [txn, hazard] of this.#unsaved) this.#expected.set(txn, hazard);
    this.#unsaved.clear();
  }

  /** Records that a repeat would start after the transactions of the running attempt. */
  saved(): void {
    this.#unsaved.clear();
  }

  /** Makes the step's next save wait for a call, unless the signal aborts first. */
  track(call: Promise<unknown>, signal: AbortSignal): void {
    // Each call has its own signal, because Node.js warns about more than 10 listeners on one.
    const ended: Promise<unknown> = unlessAborted(call, AbortSignal.any([signal]))
      .catch(() => {})
      .finally(() => this.#pending.delete(ended));
    this.#pending.add(ended);
  }

  /** Returns a promise for the end of the calls in flight, if there are any. */
  pending(): Promise<unknown> | undefined {
    return this.#pending.size > 0 ? Promise.all(this.#pending) : undefined;
  }

  /** Reports the transactions with an id that the step's last attempt has not reached. A correct repeat can skip the others. */
  warnOfSkipped(): void {
    for (const [txn, hazard] of this.#expected) this.#warnings.warn(hazard, txn);
    this.#expected.clear();
  }

  /** Runs a transaction with an id, and records its outcome. */
  async recording<T>(txn: string, run: () => Promise<T>): Promise<T> {
    const earlier = this.#expected.get(txn) ?? this.#unsaved.get(txn);
    this.#expected.delete(txn);
    this.#record(txn, earlier ?? skippedUnknown); // the step may abandon the call
    try {
      const result = await run();
      if (this.#unsaved.has(txn)) this.#unsaved.set(txn, skippedCommit); // unless the step has been saved meanwhile
      return result;
    } catch (error) {
      const mayHaveCommitted = earlier !== undefined || hasCode(error, "outcome_unknown");
      if (hasCode(error, "txn_aborted") || !mayHaveCommitted) this.#unsaved.delete(txn);
      throw error;
    }
  }

  #record(txn: string, hazard: string): void {
    if (this.#unsaved.size + this.#expected.size < maxCommits) this.#unsaved.set(txn, hazard);
  }
}
