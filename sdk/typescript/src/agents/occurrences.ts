// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Numbers the equal calls of a step, so that each repeat of the step gives them the same numbers.

/** The numbers that calls in flight and successful calls hold. */
export class Occurrences {
  readonly #calls = new Map<string, { next: number; returned: number[] }>();

  /** Returns the lowest free number for the calls with this key, and a function that frees the number. */
  take(key: string): [occurrence: number, free: () => void] {
    const numbers = this.#calls.get(key) ?? { next: 0, returned: [] };
    this.#calls.set(key, numbers);
    const occurrence = numbers.returned.sort((a, b) => a - b).shift() ?? numbers.next++;
    return [occurrence, () => numbers.returned.push(occurrence)];
  }
}
