// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds the transactions that a step has committed, and that its repeat does not reach.

import type { AsyncLocalStorage } from "node:async_hooks";
import { hasCode } from "../base/errors.js";
import { builtin } from "../base/runtime.js";
import { type StepWarnings, skippedCommit, skippedUnknown } from "./step-warnings.js";

const maxCommits = 1000; // that are remembered for one step

let current: AsyncLocalStorage<StepCommits> | undefined;

/** The transactions of one agent's current step, with the warning for skipping each. */
export class StepCommits {
  readonly #warnings: StepWarnings;
  /** The transactions of the running attempt, since its last save. */
  readonly #unsaved = new Map<string, string>();
  /** The transactions of earlier attempts that the running attempt has not reached. */
  readonly #expected = new Map<string, string>();

  constructor(warnings: StepWarnings) {
    this.#warnings = warnings;
  }

  /** Runs a step from the saved state, and records its transactions. */
  attempt<T>(step: () => T): T {
    for (const [txn, hazard] of this.#unsaved) this.#expected.set(txn, hazard);
    this.#unsaved.clear();
    if (builtin) current ??= new (builtin("node:async_hooks").AsyncLocalStorage)();
    return current ? current.run(this, step) : step();
  }

  /** Records that a repeat would start after the transactions of the running attempt. */
  saved(): void {
    this.#unsaved.clear();
  }

  /** Reports the transactions that the step's last attempt has not reached. */
  warnOfSkipped(): void {
    for (const [txn, hazard] of this.#expected) this.#warnings.warn(hazard, txn);
    this.#expected.clear();
  }

  /** Runs a transaction, and records its outcome. */
  async recording<T>(txn: string, run: () => Promise<T>): Promise<T> {
    const earlier = this.#expected.get(txn) ?? this.#unsaved.get(txn);
    this.#expected.delete(txn);
    this.#record(txn, earlier ?? skippedUnknown); // the step may abandon the call
    try {
      const result = await run();
      this.#record(txn, skippedCommit);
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

/**
 * Runs a transaction, and records it for the calling step, if there is one. A transaction without an id is ignored,
 * because a correct repeat must skip it.
 */
export function recording<T>(txn: string | undefined, run: () => Promise<T>): Promise<T> {
  const commits = current?.getStore();
  return commits && txn ? commits.recording(txn, run) : run();
}
