// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The pause that the stream writers of a client share.

/** Takes the pause in ms that a node has requested in its response to an append. */
export type OnPause = (ms: number) => void;

/**
 * Divides time into rounds. All writers that pause continue at the start of the next round, so their
 * appends can share a request. For a single writer, each append begins a round.
 */
export class Rounds {
  /** The callbacks of the writers that wait for the next round. */
  readonly #waiting = new Set<() => void>();
  /** The current round. It is undefined when the next round is due. */
  #round: { began: number } | undefined;
  /** The length of a round in ms. Until a round's first response, it is the length of the previous round. */
  #length = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** The ms until the next round. */
  get remaining(): number {
    return this.#round ? this.#round.began + this.#length - performance.now() : 0;
  }

  /** Waits for the next round, or until the signal aborts. */
  wait(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const resume = () => {
        signal.removeEventListener("abort", resume);
        this.#waiting.delete(resume);
        if (this.#waiting.size === 0) clearTimeout(this.#timer);
        resolve();
      };
      signal.addEventListener("abort", resume);
      this.#waiting.add(resume);
      if (this.#waiting.size === 1) this.#setTimer();
    });
  }

  /**
   * Records that appends are being sent. They begin a round unless a writer is waiting, because an
   * urgent append must not prolong the pause of other writers. The round lasts for the longest pause
   * that the returned function receives.
   */
  begin(): OnPause {
    if (this.#waiting.size > 0) return () => {};
    const round = { began: performance.now() };
    this.#round = round;
    let longest = 0;
    return (ms) => {
      if (this.#round !== round) return;
      longest = Math.max(longest, ms);
      if (longest === this.#length) return;
      this.#length = longest;
      if (this.#waiting.size > 0) this.#setTimer();
    };
  }

  #setTimer(): void {
    const end = () => {
      this.#round = undefined;
      for (const resume of this.#waiting) resume();
    };
    clearTimeout(this.#timer);
    this.#timer = setTimeout(end, Math.max(this.remaining, 0));
  }
}
