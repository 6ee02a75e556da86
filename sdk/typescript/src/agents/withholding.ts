// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Lets the repeat of a step withhold its votes, so that further commits cannot make it conflict again.

/** The time in ms for which one repeat may withhold its votes, from its first wait on. Tests change it. */
export const withholdLimit = { ms: 5000 };

/** Decides when the waits of one repeat allow transactions. */
export class Withholding {
  readonly #allow: () => void;
  /** The number of the step's waits for a message, an answer or a transaction. Those may depend on its votes. */
  #waits = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #end: number | undefined;

  /** `allow` makes the step's current wait, if there is one, allow transactions. */
  constructor(allow: () => void) {
    this.#allow = allow;
  }

  /** Reports whether a wait that begins now may withhold the votes. */
  beginWithholding(): boolean {
    if (this.#waits > 0) return false;
    this.#end ??= performance.now() + withholdLimit.ms;
    this.#timer ??= setTimeout(() => {
      this.#end = Number.NEGATIVE_INFINITY;
      this.#allow();
    }, withholdLimit.ms);
    return performance.now() < this.#end;
  }

  /** Records a wait for a message, an answer or a transaction, and returns the function that ends it. */
  readonly beginWait = (): (() => void) => {
    this.#waits++;
    this.#allow();
    return () => this.#waits--;
  };

  /** Stops the timer. */
  stop(): void {
    clearTimeout(this.#timer);
  }
}
