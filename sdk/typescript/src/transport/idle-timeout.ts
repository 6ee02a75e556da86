// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

const slices = 4; // a timeout is counted in this many intervals, so that a blocked event loop uses up only one of them

/**
 * Aborts a request that is idle for too long, or when an outer signal aborts. After the event loop
 * was blocked, it runs timers before it reads responses, so a single timer could abort a request
 * whose response has arrived. The timeout is therefore split into several intervals, and an
 * interval that ends late still counts as only one.
 */
export class IdleTimeout {
  readonly limit: number;
  /** The time in ms that did not count toward the timeout, because the event loop was blocked. */
  blocked = 0;
  /** The time in ms between the start of the request and the last time that it made progress. */
  lasted = 0;
  /**
   * Asks the node for how many ms the request has been idle. The function is called when half of
   * the timeout has passed. The client cannot see all progress itself, because of network buffers
   * and because a node may be processing a large state.
   */
  ask: ((signal: AbortSignal) => Promise<number | undefined>) | undefined;
  #asking: AbortController | undefined;
  readonly #began = performance.now();
  #last: number; // the time at which the timeout expires, unless a blocked event loop delays it
  #latest: number; // progress never extends the deadline beyond this time
  readonly #controller = new AbortController();
  readonly #outer: AbortSignal | undefined;
  readonly #stop = () => {
    this.end();
    this.#controller.abort();
  };
  /** Aborts the request, unless it has ended: its connection may serve another request by now. */
  readonly abort = () => {
    if (!this.#hasEnded) this.#stop();
  };
  /** Called when the timeout expires. */
  onExpiry: () => void = this.#stop;
  #hasEnded = false;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #due = Number.POSITIVE_INFINITY; // the time at which the current interval of the timeout ends

  constructor(ms: number, outer: AbortSignal | undefined, latest: number) {
    this.limit = ms;
    this.#last = this.#began + ms;
    this.#latest = latest;
    this.#count(ms / slices, slices);
    this.#outer = outer;
    outer?.addEventListener("abort", this.#stop);
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /**
   * Records that the request made progress `ago` ms ago, and restarts the timeout from that time.
   */
  moved(ago = 0): void {
    const now = performance.now();
    const last = Math.min(now - ago + this.limit, this.#latest);
    if (last <= Math.max(this.#last, now)) return;
    this.lasted = now - ago - this.#began;
    this.#last = last;
    this.#count((last - now) / slices, slices);
  }

  async #queryProgress(): Promise<void> {
    if (!this.ask || this.#asking || this.#last - performance.now() < this.limit / 8) return;
    this.#asking = new AbortController();
    const still = await this.ask(this.#asking.signal);
    this.#asking = undefined;
    if (typeof still === "number") this.moved(still);
  }

  #count(slice: number, left: number): void {
    this.#pause();
    if (left <= slices / 2) void this.#queryProgress();
    this.#due = performance.now() + slice;
    this.#timer = setTimeout(left > 1 ? () => this.#count(slice, left - 1) : () => this.#expire(), slice);
  }

  #expire(): void {
    this.#pause();
    this.#latest = 0;
    this.onExpiry();
  }

  #pause(): void {
    clearTimeout(this.#timer);
    this.blocked += Math.max(performance.now() - this.#due, 0);
    this.#due = Number.POSITIVE_INFINITY;
  }

  end(): void {
    this.#hasEnded = true;
    this.#pause();
    this.#latest = 0;
    this.#asking?.abort();
    this.#outer?.removeEventListener("abort", this.#stop);
  }

  /** Yields the chunks of a stream, waiting up to `ms` for each. */
  async *each(parts: AsyncIterable<Uint8Array>, ms: number): AsyncGenerator<Uint8Array> {
    const wait = () => {
      if (!this.signal.aborted) this.#count(ms / slices, slices);
    };
    try {
      wait();
      for await (const part of parts) {
        this.#pause(); // pause the timeout while the consumer processes the chunk
        yield part;
        wait();
      }
    } finally {
      this.#stop();
    }
  }
}
