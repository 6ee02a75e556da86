// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Schedules when a worker checks each job. The queue may not fit in memory, so the agenda drops
// jobs, and signals when the worker must list the queue to find them again.

const maxTimer = 2 ** 31 - 1;

/** @internal Holds up to `limit` jobs that are due, and up to `limit` jobs that are due later. */
export class Agenda {
  /** The jobs to check now, oldest first. */
  readonly #due = new Set<string>();
  readonly #later = new Map<string, { at: number; timer: ReturnType<typeof setTimeout> }>();
  readonly #max: number;
  readonly #onDue: () => void;
  /** The time when the first dropped job is due. */
  #missed = Number.POSITIVE_INFINITY;
  #isClosed = false;
  /** Ends the wait of `missed` or `found`. Only one call waits at a time. */
  #wake = () => {};

  /** `onDue` is called when a job may have become due. */
  constructor(limit: number, onDue: () => void) {
    this.#max = limit;
    this.#onDue = onDue;
  }

  get size(): number {
    return this.#due.size + this.#later.size;
  }

  /**
   * Schedules the next check of a job in `ms` milliseconds, or none for `undefined`. A check that
   * is already due stays.
   */
  plan(name: string, ms: number | undefined): void {
    this.#cancel(name);
    if (this.#isClosed) return;
    if (ms !== undefined && ms > 0) this.#postpone(name, ms);
    else if (ms !== undefined && this.#due.size < this.#max) this.#due.add(name);
    else if (ms !== undefined && !this.#due.has(name)) this.#miss(0);
    this.#onDue();
  }

  /**
   * Schedules a job from a listing, once there is capacity. An existing schedule may be newer than
   * the listing, and is kept.
   */
  async found(name: string, at: number): Promise<void> {
    while (!this.#isClosed && !(at > Date.now()) && this.#due.size >= this.#max) await this.#change(maxTimer);
    if (!this.#later.has(name)) this.plan(name, at - Date.now());
  }

  /** Removes and returns the oldest due job that is not busy. */
  next(busy: Pick<Set<string>, "has">): string | undefined {
    for (const name of this.#due) {
      if (busy.has(name)) continue;
      this.#due.delete(name);
      this.#wake();
      return name;
    }
    return undefined;
  }

  /** Cancels all future checks, and requests a listing. */
  reset(): void {
    for (const name of this.#later.keys()) this.#cancel(name);
    this.#miss(0);
  }

  /** Waits until the queue must be listed, but at least until `notBefore`. Returns false after `close`. */
  async missed(notBefore: number): Promise<boolean> {
    while (!this.#isClosed) {
      const wait = Math.max(this.#missed, notBefore) - Date.now();
      if (wait <= 0) break;
      await this.#change(wait);
    }
    this.#missed = Number.POSITIVE_INFINITY;
    return !this.#isClosed;
  }

  /** Ends all timers and waits. */
  close(): void {
    this.#isClosed = true;
    this.reset();
  }

  #postpone(name: string, ms: number): void {
    const at = Date.now() + ms;
    if (at >= this.#missed) return; // the next listing will find the job
    this.#later.set(name, { at, timer: setTimeout(() => this.plan(name, 0), Math.min(ms, maxTimer)) });
    if (this.#later.size <= this.#max) return;
    const byTime = [...this.#later].sort(([, a], [, b]) => a.at - b.at);
    for (const [forgotten, plan] of byTime.slice(Math.ceil(this.#max / 2))) {
      this.#cancel(forgotten);
      this.#miss(plan.at);
    }
  }

  #cancel(name: string): void {
    clearTimeout(this.#later.get(name)?.timer);
    this.#later.delete(name);
  }

  #miss(at: number): void {
    this.#missed = Math.min(this.#missed, at);
    this.#wake();
  }

  async #change(ms: number): Promise<void> {
    let timer: ReturnType<typeof setTimeout> | undefined;
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
      timer = setTimeout(resolve, Math.min(ms, maxTimer));
    });
    clearTimeout(timer);
  }
}
