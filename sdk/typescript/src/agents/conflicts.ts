// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Decides how a step continues after a conflict with a commit, and keeps its repeat from paying again.

import { type HawserError, hasCode, invalid } from "../base/errors.js";
import { type Encoded, isSame } from "../codec/state.js";
import { ChangedFields } from "./changed-fields.js";
import { comparable, type StepConflict } from "./overlap.js";
import type { Commit } from "./transact.js";

const maxCalls = 1000; // that are remembered for one step
const seeManual = 'see "Save the order first" in the manual';

/** A transaction of a step, outside its effects. */
export interface StepCall {
  /** The id that the program has chosen, if any. */
  id: string | undefined;
  /** The identity under which the node keeps a commit without an id. It is undefined once a save has made the node forget it. */
  identity: string | undefined;
  /** The scope and the payloads of a call without an id. */
  order?: string;
  /** The participants. */
  agents: string;
  /** The participants with their payloads. */
  payloads: string;
  /** The first message that the step had taken and not saved, if any. */
  firstMessage: number | undefined;
}

/** An attempt that has ended with a conflict. */
interface Conflicted extends Pick<StepCall, "firstMessage"> {
  /** Whether it has made a new commit. */
  hasCommitted: boolean;
}

interface Remembered extends StepCall {
  /** The transaction, once it is known to have committed. */
  txn?: string;
  /** Whether the running attempt has made this call. */
  isReached: boolean;
  /** Whether an earlier attempt may have committed this call. */
  isEarlier: boolean;
  /** Whether the call has certainly not committed. */
  hasFailed: boolean;
  /** Whether the step has saved progress after the call, so that a correct repeat may skip it. */
  isSaved: boolean;
}

/** The conflicts of one agent's current step, and the transactions that its repeat must reach. */
export class Conflicts {
  /** The last conflict, until a save stores a change of its path. */
  #last: StepConflict | undefined;
  /** The last conflict, until the step succeeds. */
  #cause: StepConflict | undefined;
  /** The first message that the last conflict has returned to the inbox, if any. */
  #returned: number | undefined;
  #calls: Remembered[] = [];
  /** The orders that earlier attempts have committed, and that a save has made the node forget. The oldest is first. */
  readonly #spent = new Set<string>();
  /** Whether a commit has ended a `wait()` of the running attempt since its last save. */
  #hasWoken = false;
  /** Whether an earlier attempt's wakeup is still unhandled. */
  #hasWakeup = false;

  /** Whether an attempt has had a conflict, and the step has not got past it. */
  get hasOccurred(): boolean {
    return this.#last !== undefined;
  }

  /** Whether the step has had no conflict at all. */
  get isEmpty(): boolean {
    return this.#cause === undefined;
  }

  /** Records that the step starts from the saved state. */
  beginAttempt(): void {
    if (this.isEmpty) this.#calls = [];
    else this.#hasWakeup ||= this.#hasWoken;
    this.#hasWoken = false;
    for (const call of this.#calls) {
      call.isReached = false;
      call.isEarlier = true;
    }
    this.#collectSpent();
  }

  /**
   * Calls `wait`, which waits for a commit, unless a commit has already woken an earlier attempt. The repeat would
   * otherwise wait for the next commit, and conflict with that one too.
   */
  async awaitCommit(wait: () => Promise<void>): Promise<void> {
    const hasWakeup = this.#hasWakeup;
    this.#hasWakeup = false;
    if (!hasWakeup) await wait();
    this.#hasWoken = true;
  }

  #collectSpent(): void {
    for (const { order, identity, isEarlier, hasFailed } of this.#calls)
      if (order && !identity && isEarlier && !hasFailed) this.#spent.add(order);
    for (const oldest of this.#spent) {
      if (this.#spent.size <= maxCalls) break;
      this.#spent.delete(oldest);
    }
  }

  /** Returns the commits of earlier attempts that the running attempt has not reached. */
  #unreached(): Remembered[] {
    return this.#calls.filter(({ isReached, hasFailed }) => !isReached && !hasFailed);
  }

  /** Sends a transaction, unless it may be an earlier attempt's payment in another form. */
  async guard(call: StepCall, send: () => Promise<Commit>): Promise<Commit> {
    const known = this.#calls.find(({ id, identity }) => id === call.id && identity === call.identity);
    const mayHaveCommitted = known !== undefined && !known.hasFailed;
    if (!mayHaveCommitted) this.#checkUnspent(call);
    if (!known) this.#checkNew(call);
    const remembered = known ?? this.#remember(call);
    remembered.isEarlier &&= mayHaveCommitted;
    remembered.isReached = true;
    remembered.hasFailed = false;
    try {
      const commit = await send();
      remembered.txn = commit.txn;
      return commit;
    } catch (error) {
      remembered.hasFailed = hasCode(error, "txn_aborted") || (!mayHaveCommitted && !hasCode(error, "outcome_unknown"));
      throw error;
    }
  }

  #checkUnspent({ order }: StepCall): void {
    if (!this.#cause || !order || !this.#spent.has(order)) return;
    throw refusal(this.#cause, `let prepare make the change, or put the order's number into the payload; ${seeManual}`);
  }

  #checkNew({ agents, payloads, firstMessage }: StepCall): void {
    // A loop that has taken the returned message again is past the payments that it saved for earlier messages.
    const isPastSaved = firstMessage !== undefined && firstMessage === this.#returned;
    const isSimilar = (earlier: Remembered) =>
      earlier.isSaved ? !isPastSaved && earlier.payloads === payloads : earlier.agents === agents;
    if (this.#last && this.#unreached().some(isSimilar)) throw refusal(this.#last, seeManual);
  }

  #remember(call: StepCall): Remembered {
    const remembered: Remembered = { ...call, isReached: true, isEarlier: false, hasFailed: false, isSaved: false };
    const oldest = this.#calls.length < maxCalls ? -1 : this.#calls.findIndex(({ isSaved }) => isSaved);
    if (oldest >= 0) this.#calls.splice(oldest, 1);
    if (this.#calls.length < maxCalls) this.#calls.push(remembered);
    return remembered;
  }

  /**
   * Records the conflict of an attempt, and reports whether the step is repeated without a backoff: after its first
   * conflict, or if the attempt has made progress by a new commit.
   */
  record(conflict: StepConflict, { hasCommitted, firstMessage }: Conflicted): boolean {
    const isFirst = !this.#last;
    this.#last = conflict;
    this.#cause = conflict;
    this.#returned = firstMessage;
    return isFirst || (hasCommitted && this.#unreached().every(({ isSaved }) => isSaved));
  }

  /** Whether the node keeps a commit that the running attempt has not reached. */
  get hasCommitsAhead(): boolean {
    return this.#unreached().some(({ identity }) => identity !== undefined);
  }

  /** Records a save that has made the node forget the commits. The step is past a conflict once it has saved that write. */
  saved(save: StepSave): void {
    this.#hasWoken = false;
    const hasProgressed = this.#calls.length > 0 && isProgress(save);
    for (const call of this.#calls) {
      call.identity = undefined;
      call.isSaved ||= call.isReached && hasProgressed;
    }
    this.#collectSpent();
    if (this.#last && hasChanged(save, this.#last.path)) {
      this.#last = undefined;
      this.#calls = this.#calls.filter(({ isReached }) => isReached);
    }
  }

  /**
   * Returns the commits without an id that the last attempt has skipped, if it has also skipped the write that caused the
   * conflict. The step has then probably paid for work that it has not done. `save` returns the step's final save.
   */
  skipped(save: () => StepSave): string[] {
    const txns = this.#unreached().flatMap(({ id, txn, isSaved }) => (id || isSaved ? [] : (txn ?? [])));
    return this.#last && txns.length > 0 && !hasChanged(save(), this.#last.path) ? txns : [];
  }

  /** Records that the step has ended, or that another process may have completed it. */
  clear(): void {
    this.#last = undefined;
    this.#cause = undefined;
    this.#calls = [];
    this.#spent.clear();
    this.#hasWakeup = false;
  }
}

/** Returns the error for a transaction that could pay a second time. */
function refusal(conflict: StepConflict, remedy: string): HawserError {
  const problem = "this transaction may repeat one that the step committed before it was repeated, so it was not sent";
  return invalid(`${problem}; ${remedy}; the step was repeated because ${conflict.detail}`, conflict);
}

/** A save of a step. */
export interface StepSave {
  before: Encoded;
  after: Encoded;
  hasConsumed: boolean;
}

/** Reports whether a save changes the state, or consumes a message. */
export function isProgress({ before, after, hasConsumed }: StepSave): boolean {
  return hasConsumed || !isSame(before, after);
}

/** Reports whether a save changes anything at or below a path. */
function hasChanged({ before, after }: StepSave, path: string): boolean {
  const changed = new ChangedFields();
  changed.add(comparable(before), comparable(after));
  return changed.paths().some((each) => `${each}/`.startsWith(`${path}/`));
}
