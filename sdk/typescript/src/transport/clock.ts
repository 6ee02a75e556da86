// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A client's estimate of the cluster's time.

import type { Answer } from "./call.js";

const testClockHeader = "Test-Clock"; // the time of a node that has a test clock, in ms since 1970
const resolution = 1; // ms; nodes truncate the times that they report
const maxAge = 10_000; // ms for which a report makes the estimate current
const maxSkew = 50; // ms by which the host's two clocks may diverge meanwhile

/**
 * Estimates the cluster's time without a request. The responses to claims report the time, and the monotonic clock
 * extrapolates it. A test clock can jump at any moment, so its node reports the time in every response.
 */
export class ClusterClock {
  /** Whether the node that responded last has a test clock. */
  isTest = false;
  readonly #status: () => Promise<Answer>;
  /** The cluster's time at which `performance.now()` was 0. */
  #origin: number | undefined;
  /** When a report last raised the estimate. */
  #raisedAt = Number.NEGATIVE_INFINITY;
  /** The host's monotonic time and wall time at the last report. */
  #reported: [steady: number, wall: number] | undefined;

  /** `status` requests the cluster's status. */
  constructor(status: () => Promise<Answer>) {
    this.#status = status;
  }

  /** Returns the estimate in ms since 1970. Before the first report, it returns the host's time. */
  readonly now = (): number => (this.#origin === undefined ? Date.now() : this.#origin + performance.now());

  /**
   * Whether the estimate is exact enough for a deadline. That needs a recent report, no test clock, and no suspension of
   * the host since, during which its monotonic clock stops.
   */
  get isCurrent(): boolean {
    if (!this.#reported || this.isTest) return false;
    const age = performance.now() - this.#reported[0];
    return age < maxAge && Math.abs(Date.now() - this.#reported[1] - age) < maxSkew;
  }

  /** Returns the estimate, including every jump of a test clock so far. It never rejects. */
  readonly read = async (): Promise<number> => {
    if (this.isTest) await this.#status().catch(() => {});
    return this.now();
  };

  /** Requests the time if no node has reported it yet. It never rejects. */
  async learn(): Promise<void> {
    if (this.#origin !== undefined) return;
    const since = performance.now();
    const answer = await this.#status().catch(() => undefined);
    if (answer) this.observe(Date.parse((answer.json() as { machine_time: string }).machine_time), since);
  }

  /** Corrects the estimate with a time that a node has read after the local time `since`. */
  observe(time: number | undefined, since: number): void {
    if (!time) return;
    const local = performance.now();
    if (Number.isFinite(since)) this.#reported = [local, Date.now()];
    if (this.#origin === undefined || this.#origin < time - local) {
      this.#origin = time - local;
      this.#raisedAt = local;
      return;
    }
    // A report that began earlier may precede a jump that another report has shown.
    const isAhead = this.#raisedAt <= since && this.#origin > time + resolution - since;
    if (isAhead) this.#origin = time - local;
  }

  /** Handles the headers of the successful response to a request that began at `since`. */
  observeHeaders(headers: Answer["headers"], since: number): void {
    const time = Number(headers.get(testClockHeader));
    this.isTest = time > 0;
    this.observe(time, since);
  }
}
