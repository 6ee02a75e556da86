// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The random numbers of tests, which are the same in every run unless $TEST_SEED is set.

/** The seed of this run. */
export const testSeed = Number(process.env.TEST_SEED || 1);

/** Generates numbers from a seed. */
export class Random {
  #state: number;

  constructor(seed = testSeed) {
    this.#state = Math.imul(seed, 0x9e3779b1) >>> 0; // spread consecutive seeds
  }

  /** Returns an integer from 0 to `limit - 1`. */
  below(limit: number): number {
    this.#state = (Math.imul(this.#state, 1664525) + 1013904223) >>> 0;
    return Math.floor((this.#state / 2 ** 32) * limit);
  }

  /** Returns one of the items. */
  choose<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T;
  }

  /** Returns the hex digits of `bytes` bytes. */
  hex(bytes: number): string {
    return Array.from({ length: 2 * bytes }, () => this.below(16).toString(16)).join("");
  }
}
