// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Distinguishes a hang from long-running work, by the rule in docs/agents.md. A silence is a period
// without progress.

import { now } from "./lease-times.js";

/** The thresholds of the rule, in ms. Tests shorten them. */
export const rule = {
  /** The shortest silence that counts as a hang. */
  minSilence: 20_000,
  /**
   * The threshold for a retried step, which may need this long to find that an outage continues.
   */
  retrySilence: 60_000,
  /** The threshold while a takeover could do harm. */
  longSilence: 600_000,
  /** The time that a step gets to notice the loss of its claim. */
  stuck: 5000,
};
const hangFactor = 4; // a hang is this multiple of the longest silence that ended normally
const maxDoublings = 10;
const unproven = 3; // the number of a new owner's steps that get the long threshold

/** The start of a silence and the time when it becomes a hang, on the monotonic clock. */
export type Silence = readonly [since: number, due: number];

/**
 * Describes the hang of a step, or returns "" if there is none. `isAdaptive` means that the program
 * has set no limit. In that case the text ends in "seems to hang", which supervisors match.
 */
export function hang(silence: Silence | undefined, isAdaptive = false): string {
  const [at] = now();
  if (!silence || at <= silence[1]) return "";
  return `a step shows no progress for ${Math.round((at - silence[0]) / 1000)}s${isAdaptive ? " and seems to hang" : ""}`;
}

/**
 * Converts a report to its wire form, and sets the report's problem if a step hangs. This lets the
 * renewer thread report a blocked event loop.
 */
export function wireReport({ silence, isAdaptive, ...report }: { silence?: Silence; isAdaptive?: boolean }): object {
  const problem = hang(silence, isAdaptive);
  return problem ? { ...report, problem } : report;
}

/** Tracks the progress of one agent's steps in this process. */
export class HangDetector {
  /** The current silence, or undefined while no progress is expected. */
  silence: Silence | undefined;
  /** Called when the hang deadline has moved by more than a second. */
  changed = () => {};
  /**
   * Reports whether this process still owns the agent. A silence that ends after the claim was lost
   * does not count as having ended normally.
   */
  isOwner = () => true;
  readonly #limit: number | undefined;
  /**
   * The longest silences that ended normally. A silence during an effect does not raise the limit
   * outside effects.
   */
  readonly #longest = { step: 0, effect: 0 };
  /** Where the current silence began. */
  #place: "step" | "effect" = "step";
  #longLimit = rule.longSilence;
  #unproven = 1;
  /** The number of claims by this process since its last completed step. */
  #claimsWithoutStep = 0;
  #minLimit = rule.minSilence;
  #announced = 0;
  #reportedDue = 0;
  #isStepping = false;
  readonly #during = { wait: 0, effect: 0 };

  /**
   * `limit` is the maximum silence in ms. Without it, the limit adapts to the agent's earlier
   * silences.
   */
  constructor(limit?: number) {
    this.#limit = limit;
  }

  /**
   * Starts tracking a new claim. The long threshold doubles for each earlier claim that ended
   * without a save, or that ended in this process without a completed step.
   */
  own(epoch: number, savedUnder: number): void {
    this.#longLimit = rule.longSilence * 2 ** Math.min(Math.max(epoch - savedUnder - 1, this.#claimsWithoutStep), maxDoublings);
    this.#claimsWithoutStep++;
    this.#unproven = epoch > 1 ? unproven : 1;
  }

  /** Notes that a step has ended and is saved. */
  saved(): void {
    this.#unproven = Math.max(this.#unproven - 1, 0);
    this.#claimsWithoutStep = 0;
  }

  /** Expects progress while a step runs. */
  async stepping<T>(isRetry: boolean, step: () => Promise<T> | T): Promise<T> {
    this.#isStepping = true;
    this.#minLimit = isRetry ? rule.retrySilence : rule.minSilence;
    this.progress();
    try {
      const result = await step();
      this.progress();
      return result;
    } finally {
      this.#isStepping = false;
      this.silence = undefined;
    }
  }

  /** Records progress. The next silence may last at least `announced` ms. */
  progress(announced = 0): void {
    const [at] = now();
    const longest = this.#longest;
    if (this.silence && !this.#announced && this.isOwner()) {
      longest[this.#place] = Math.max(longest[this.#place], at - this.silence[0]);
    }
    this.#place = this.hasEffects ? "effect" : "step";
    this.#announced = announced;
    this.silence = undefined;
    if (!this.#isStepping || this.#during.wait > 0) return;
    const usual = this.#unproven > 0 || this.hasEffects ? this.#longLimit : this.#minLimit;
    const due =
      at + Math.max(this.#limit ?? Math.max(usual, hangFactor * longest.step, hangFactor * longest[this.#place]), announced);
    if (Number.isFinite(due)) this.silence = [at, due];
    if (Math.abs((this.silence?.[1] ?? 0) - this.#reportedDue) > 1000) this.changed();
  }

  /** Whether an effect is in flight. */
  get hasEffects(): boolean {
    return this.#during.effect > 0;
  }

  /**
   * Records progress that the package has observed, and keeps the limit that the step has
   * announced.
   */
  touch(): void {
    this.progress(this.#announced);
  }

  /** Returns the silence for a report. */
  report(): Silence | undefined {
    this.#reportedDue = this.silence?.[1] ?? 0;
    return this.silence;
  }

  /**
   * Runs `work`. During a `wait`, no progress is expected. During an `effect`, the long threshold
   * applies.
   */
  async during<T>(what: "wait" | "effect", work: () => Promise<T>): Promise<T> {
    this.#during[what]++;
    this.touch();
    try {
      return await work();
    } finally {
      this.#during[what]--;
      this.touch();
    }
  }
}
