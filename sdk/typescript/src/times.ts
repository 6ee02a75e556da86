// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The times of a lease, in memory that the main thread and the renewer share. Neither waits for the other.

/** A moment by both clocks: one stands still while a machine sleeps, the other one can be set. */
export type Moment = readonly [steady: number, wall: number];

let offset = 0;

export const now = (): Moment => [performance.now() + offset, Date.now()];

/** Returns the ms that have passed since a moment, by the clock that counts more. */
export const since = ([steady, wall]: Moment): number => Math.max(performance.now() + offset - steady, Date.now() - wall);

/** Sets this thread's steady clock by a recent moment of another thread. In Deno and Bun each begins at 0. */
export function follow([steady, wall]: Moment): void {
  offset = steady + (Date.now() - wall) - performance.now();
}

/** Why a lease is over: no renewal was confirmed, the work shows no progress, or somebody ended it. */
const ends = [undefined, "expired", "stalled", "ended"] as const;
export type End = NonNullable<(typeof ends)[number]>;

const place = { confirmed: 0, due: 2, end: 4 };
const size = 5 * BigInt64Array.BYTES_PER_ELEMENT;

/** The times of one lease. A moment that is read during a write counts as the earlier of the two. */
export class Times {
  readonly memory: ArrayBufferLike;
  readonly #words: BigInt64Array;

  constructor(memory: ArrayBufferLike = new (globalThis.SharedArrayBuffer ?? ArrayBuffer)(size)) {
    this.memory = memory;
    this.#words = new BigInt64Array(memory);
  }

  /** Returns when the last confirmed renewal was sent, or when progress is due. */
  get(which: "confirmed" | "due"): Moment {
    return [Number(Atomics.load(this.#words, place[which])), Number(Atomics.load(this.#words, place[which] + 1))];
  }

  set(which: "confirmed" | "due", moment: Moment): void {
    for (const [i, ms] of moment.entries()) {
      const whole = ms < Number.MAX_SAFE_INTEGER ? Math.floor(Math.max(ms, 0)) : Number.MAX_SAFE_INTEGER;
      Atomics.store(this.#words, place[which] + i, BigInt(whole));
    }
  }

  /** Why the lease is over, if it is. */
  get end(): End | undefined {
    return ends[Number(Atomics.load(this.#words, place.end))];
  }

  /** Notes why the lease is over, unless a thread has done so. */
  finish(end: End): void {
    Atomics.compareExchange(this.#words, place.end, 0n, BigInt(ends.indexOf(end)));
  }
}
