// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tells a hang from long honest work, by the rule of docs/agents.md.

import { now } from "./times.js";

/** The times of the rule, in ms. Tests shorten them. */
export const rule = {
  /** The shortest silence that is a hang. */
  quiet: 20_000,
  /** What a step may need to find out that an outage lasts. */
  tried: 60_000,
  /** The shortest hang while a takeover could do harm. */
  patient: 600_000,
  /** What a step may need to notice the loss of its claim. */
  stuck: 5000,
};
const habit = 4; // a hang is so many times the longest silence that has ended well
const mostDoublings = 10;
const unproven = 3; // steps of a new owner that are judged with patience

/** Since when a step is silent, and when that is a hang, by the steady clock. */
export type Silence = readonly [since: number, due: number];

/**
 * Returns the problem of a step that hangs, or "". `byHabit` says that the program has set no limit.
 * Supervisors then look for the words "seems to hang".
 */
export function hang(silence: Silence | undefined, byHabit = false): string {
  const [at] = now();
  if (!silence || at <= silence[1]) return "";
  return `a step shows no progress for ${Math.round((at - silence[0]) / 1000)}s${byHabit ? " and seems to hang" : ""}`;
}

/** Returns a report as a node takes it. So the renewer notices a hang of a blocked event loop. */
export function judged({ silence, byHabit, ...report }: { silence?: Silence; byHabit?: boolean }): object {
  const problem = hang(silence, byHabit);
  return problem ? { ...report, problem } : report;
}

/** The progress of the steps of one agent in this process. */
export class Pulse {
  /** Undefined while no progress is expected. */
  silence: Silence | undefined;
  /** Called when the time of a hang has moved by more than a second. */
  changed = () => {};
  /** A silence that ends after the loss of the claim has not ended well. */
  isOwner = () => true;
  readonly #limit: number | undefined;
  /** The longest silences that have ended well. One during an effect does not raise the limit outside of effects. */
  readonly #longest = { step: 0, effect: 0 };
  /** Where the current silence began. */
  #place: "step" | "effect" = "step";
  #patience = rule.patient;
  #unproven = 1;
  /** Ownerships of this process since its last whole step. */
  #fruitless = 0;
  #least = rule.quiet;
  #announced = 0;
  #told = 0;
  #isStepping = false;
  readonly #during = { wait: 0, effect: 0 };

  /** With `limit` each silence may take so many ms. Without it the limit follows the agent's habit. */
  constructor(limit?: number) {
    this.#limit = limit;
  }

  /** Begins an ownership. Each one that has ended without a save, or here without a whole step, doubles the patience. */
  own(epoch: number, savedUnder: number): void {
    this.#patience = rule.patient * 2 ** Math.min(Math.max(epoch - savedUnder - 1, this.#fruitless), mostDoublings);
    this.#fruitless++;
    this.#unproven = epoch > 1 ? unproven : 1;
  }

  /** Notes that a step has ended and is saved. */
  saved(): void {
    this.#unproven = Math.max(this.#unproven - 1, 0);
    this.#fruitless = 0;
  }

  /** Expects progress while a step runs. */
  async stepping<T>(isRetry: boolean, step: () => Promise<T> | T): Promise<T> {
    this.#isStepping = true;
    this.#least = isRetry ? rule.tried : rule.quiet;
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

  /** Ends a silence well. The next one may take the ms that are announced. */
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
    const usual = this.#unproven > 0 || this.hasEffects ? this.#patience : this.#least;
    const due = at + Math.max(this.#limit ?? Math.max(usual, habit * longest.step, habit * longest[this.#place]), announced);
    if (Number.isFinite(due)) this.silence = [at, due];
    if (Math.abs((this.silence?.[1] ?? 0) - this.#told) > 1000) this.changed();
  }

  /** Whether an effect is in flight. */
  get hasEffects(): boolean {
    return this.#during.effect > 0;
  }

  /** Notes progress that the package has seen. What the step has announced stays. */
  touch(): void {
    this.progress(this.#announced);
  }

  /** Returns the silence for a report. */
  tell(): Silence | undefined {
    this.#told = this.silence?.[1] ?? 0;
    return this.silence;
  }

  /** Expects no progress during a `wait`, and uses the long limit during an `effect`. */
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
