// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The timestamps of a lease, in lock-free memory that the main thread and the renewer share.

/**
 * A time on both clocks. The monotonic clock stops while a machine sleeps, and the wall clock can
 * be set.
 */
export type Moment = readonly [steady: number, wall: number];

let offset = 0;

export const now = (): Moment => [performance.now() + offset, Date.now()];

/** Returns the ms elapsed since a time, by whichever clock shows more. */
export const since = ([steady, wall]: Moment): number => Math.max(performance.now() + offset - steady, Date.now() - wall);

/**
 * Aligns this thread's monotonic clock with a recent time from another thread. In Deno and Bun,
 * each thread starts at 0.
 */
export function follow([steady, wall]: Moment): void {
  offset = steady + (Date.now() - wall) - performance.now();
}

/**
 * Why a lease ended: no renewal was confirmed, the work stalled, or the lease was released or
 * revoked.
 */
const ends = [undefined, "expired", "stalled", "ended"] as const;
export type End = NonNullable<(typeof ends)[number]>;

const place = { confirmed: 0, due: 2, end: 4 };
const size = 5 * BigInt64Array.BYTES_PER_ELEMENT;

/**
 * The timestamps of one lease. If one thread reads a timestamp while another thread writes it, the
 * reader effectively gets the earlier of the old and the new time.
 */
export class Times {
  readonly memory: ArrayBufferLike;
  readonly #words: BigInt64Array;

  constructor(memory: ArrayBufferLike = new (globalThis.SharedArrayBuffer ?? ArrayBuffer)(size)) {
    this.memory = memory;
    this.#words = new BigInt64Array(memory);
  }

  /**
   * Returns one of the lease's timestamps. "confirmed" is the send time of the last confirmed
   * renewal. "due" is the deadline for the work's next progress.
   */
  get(which: "confirmed" | "due"): Moment {
    return [Number(Atomics.load(this.#words, place[which])), Number(Atomics.load(this.#words, place[which] + 1))];
  }

  set(which: "confirmed" | "due", moment: Moment): void {
    for (const [i, ms] of moment.entries()) {
      const whole = ms < Number.MAX_SAFE_INTEGER ? Math.floor(Math.max(ms, 0)) : Number.MAX_SAFE_INTEGER;
      Atomics.store(this.#words, place[which] + i, BigInt(whole));
    }
  }

  /** Why the lease ended, or undefined. */
  get end(): End | undefined {
    return ends[Number(Atomics.load(this.#words, place.end))];
  }

  /** Records why the lease ended, unless a thread already has. */
  finish(end: End): void {
    Atomics.compareExchange(this.#words, place.end, 0n, BigInt(ends.indexOf(end)));
  }
}
