// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Decides how a step continues after a conflict with a commit.

import { invalid } from "../base/errors.js";
import type { Encoded } from "../codec/state.js";
import { ChangedFields } from "./changed-fields.js";
import { comparable, type StepConflict } from "./overlap.js";
import type { StepAttempt } from "./step-attempt.js";

/** The conflicts of one agent's current step. */
export class Conflicts {
  #last: StepConflict | undefined;
  #hasDiverged = false;

  /** Whether an attempt has had a conflict, and the step has not got past it. */
  get hasOccurred(): boolean {
    return this.#last !== undefined;
  }

  /**
   * Records the conflict of an attempt, and reports whether the step is repeated without a backoff. It throws if each
   * repeat commits another transaction and conflicts with it, because the step would otherwise pay without end.
   */
  record(conflict: StepConflict, attempt: StepAttempt): boolean {
    const isDiverging = attempt.isDiverging(conflict);
    if (isDiverging && this.#hasDiverged) {
      const problem = "each repeat of the step commits another transaction, and conflicts with it; the commits remain";
      const remedy = 'let prepare make that change, or see "Pay from a step" in the manual';
      throw invalid(`${problem}; ${remedy}: ${conflict.detail}`, conflict);
    }
    const hasProgressed = attempt.made.size > 0 && !attempt.commits.hasSkipped;
    const isFirst = !this.hasOccurred;
    this.#last = conflict;
    this.#hasDiverged ||= isDiverging;
    return isFirst || hasProgressed || isDiverging;
  }

  /** Records a save in the middle of the step. The step is past its conflict once it has saved the write that conflicted. */
  saved(before: Encoded, after: Encoded): void {
    if (!this.#last) return;
    const { path } = this.#last;
    const changed = new ChangedFields();
    changed.add(comparable(before), comparable(after));
    if (changed.paths().some((each) => `${each}/`.startsWith(`${path}/`))) this.clear();
  }

  /** Records that the step is past its conflicts. */
  clear(): void {
    this.#last = undefined;
    this.#hasDiverged = false;
  }
}
