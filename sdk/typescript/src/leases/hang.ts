// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Distinguishes a hang from long-running work, by the rule in docs/agents.md. A silence is a period
// without progress.

import { now } from "./lease-times.js";

/** The thresholds of hang detection, in ms. Tests shorten them. */
export const rule = {
  /** The shortest time without progress that counts as a hang. */
  minSilence: 20_000,
  /**
   * The minimum time without progress that counts as a hang in a retried step. Such a step may need
   * this long to find out that an outage continues.
   */
  retrySilence: 60_000,
  /**
   * The minimum time without progress that counts as a hang while a takeover could do harm, as
   * during an effect.
   */
  longSilence: 600_000,
  /**
   * The time that a step gets to notice that its claim was lost, before this process reports the
   * step as hung.
   */
  stuck: 5000,
};
const hangFactor = 4; // a step hangs if it is silent this many times longer than the longest earlier silence that ended normally
const maxDoublings = 10;
const unproven = 3; // after a takeover, this many steps get the long hang limit rule.longSilence

/**
 * A period without progress: its start, and the time at which it counts as a hang. Both times are
 * on the monotonic clock.
 */
export type Silence = readonly [since: number, due: number];

/**
 * Describes the hang of a step, or returns "" if the step does not hang. `isAdaptive` is true if
 * the program has set no step limit. In that case the text ends in "seems to hang", and supervisors
 * search for these words.
 */
export function hang(silence: Silence | undefined, isAdaptive = false): string {
  const [at] = now();
  if (!silence || at <= silence[1]) return "";
  return `a step shows no progress for ${Math.round((at - silence[0]) / 1000)}s${isAdaptive ? " and seems to hang" : ""}`;
}

/**
 * Converts a health report to the form that is sent to a node, and sets its `problem` field if a
 * step hangs. The thread that renews leases can thus report a hang while the main thread's event
 * loop is blocked.
 */
export function wireReport({ silence, isAdaptive, ...report }: { silence?: Silence; isAdaptive?: boolean }): object {
  const problem = hang(silence, isAdaptive);
  return problem ? { ...report, problem } : report;
}

/** Tracks the progress of one agent's steps in this process. */
export class HangDetector {
  /** The current period without progress, or undefined while no progress is expected. */
  silence: Silence | undefined;
  /** Called when the hang deadline has moved by more than a second. */
  changed = () => {};
  /**
   * Reports whether this process still owns the agent. If progress resumes only after the claim was
   * lost, that period without progress does not raise the hang limit.
   */
  isOwner = () => true;
  readonly #limit: number | undefined;
  /**
   * The longest periods without progress, in ms, after which the work continued normally. Periods
   * during effects are tracked separately, so that they do not raise the hang limit outside
   * effects.
   */
  readonly #longest = { step: 0, effect: 0 };
  /** Whether the current period without progress began during an effect, or elsewhere in a step. */
  #place: "step" | "effect" = "step";
  #longLimit = rule.longSilence;
  #unproven = 1;
  /** The number of times that this process has claimed the agent since it last completed a step. */
  #claimsWithoutStep = 0;
  #minLimit = rule.minSilence;
  #announced = 0;
  #reportedDue = 0;
  #isStepping = false;
  readonly #during = { wait: 0, effect: 0 };

  /**
   * `limit` is the time in ms without progress after which a step counts as hung. By default, the
   * limit adapts to how long the agent's earlier steps went without progress.
   */
  constructor(limit?: number) {
    this.#limit = limit;
  }

  /**
   * Starts tracking a new claim. The hang limit for the claim's first steps and for effects starts
   * at `rule.longSilence`. It doubles for each earlier claim that ended without a save, or that
   * ended in this process without a completed step.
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

  /** Runs a step, with hang detection enabled until the step returns. */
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

  /**
   * Records progress. The step may then go without progress for at least `announced` ms before it
   * counts as hung.
   */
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
   * Records progress that this package has observed on the step's behalf. Unlike `progress`, it
   * keeps the time limit that the step last requested.
   */
  touch(): void {
    this.progress(this.#announced);
  }

  /**
   * Returns the current period without progress for a health report, and remembers the deadline
   * that was reported.
   */
  report(): Silence | undefined {
    this.#reportedDue = this.silence?.[1] ?? 0;
    return this.silence;
  }

  /**
   * Runs `work`. If `what` is "wait", hang detection is suspended meanwhile. If `what` is "effect",
   * the longer hang limit for effects applies.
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
