// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tracks which of a client's URLs is the leader. docs/reference/http-conventions.md describes the rules.

export const roleHeader = "Raft-Role";
export const leaderAttempt = 500; // ms after which a call returns to the usual node; replacing a frozen leader takes longer
export const probeTimeout = 1000; // ms for a node to report its role
const minPause = 5000; // ms between two searches in one term
const maxPause = 300_000;

/** The leader's URL, and the time of the next search. */
export class Leader {
  /** The index of the URL that has reported to be the leader, and has not failed since. */
  index: number | undefined;
  #term = 0;
  #pause = minPause;
  #searchAt = 0;

  /** Handles the role in a node's response to a save, and reports whether the caller should search for the leader. */
  observe(index: number, role: string): boolean {
    const match = /^(leader|follower); term=(\d{1,15})$/.exec(role);
    if (match?.[1] === "leader") this.index = index;
    else this.drop(index);
    if (!match) return false;
    if (Number(match[2]) > this.#term) {
      this.#term = Number(match[2]);
      this.#pause = minPause;
      this.#searchAt = 0;
    }
    if (this.index !== undefined || performance.now() < this.#searchAt) return false;
    this.#searchAt = performance.now() + this.#pause;
    this.#pause = Math.min(2 * this.#pause, maxPause);
    return true;
  }

  /** Stops using a URL as the leader. The next search needs a pause or a new term. */
  drop(index: number): void {
    if (this.index !== index) return;
    this.index = undefined;
    this.#searchAt = performance.now() + this.#pause;
  }
}
