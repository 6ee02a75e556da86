// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Decides whether the store's items have expired. Only Python gives an item a time to live. The
// cluster's clock measures that time, and no item expires while retention is paused after a restore.

import type { Hawser } from "hawserdb";

const maxAge = 60_000; // ms for which the leader's report of the time is extrapolated
const testClockHeader = "Test-Clock"; // the time of a node that has a test clock, in ms since 1970

/** The fields of a node's status that describe the cluster's time. */
interface Status {
  node: string;
  leader: string;
  machine_time: string;
  members: { leader: boolean; liveness: string }[];
  unreported?: string[];
}

/** Reads the cluster's time, and never the host's clock. */
export class ClusterClock {
  readonly #hawser: Hawser;
  #origin = Number.NEGATIVE_INFINITY; // the cluster's time at which performance.now() was 0
  #reportedAt = Number.NEGATIVE_INFINITY;

  constructor(hawser: Hawser) {
    this.#hawser = hawser;
  }

  /** Returns the time in seconds since 1970. The result may lag, so that no item expires early. */
  async now(): Promise<number> {
    if (performance.now() - this.#reportedAt >= maxAge) await this.#read();
    return (this.#origin + performance.now()) / 1000;
  }

  async #read(): Promise<void> {
    const answer = await this.#hawser.call("GET", "cluster", { query: { namespace: undefined } });
    const status = answer.json() as Status;
    const origin = Date.parse(status.machine_time) - performance.now();
    const isExact = hasLeaderTime(status);
    if (isExact || origin > this.#origin) this.#origin = origin;
    const canJump = Boolean(answer.headers.get(testClockHeader));
    if (isExact && !canJump) this.#reportedAt = performance.now();
  }
}

/** Reports whether a status has the leader's time. A follower otherwise reports the time of the last write. */
function hasLeaderTime({ node, leader, members, unreported }: Status): boolean {
  if (!leader || unreported?.includes(leader)) return false;
  return leader === node || members.some((member) => member.leader && member.liveness === "alive");
}

/** Checks the items of one operation. It requests the time and the pause at most once, and only if it needs them. */
export class Expiry {
  readonly #hawser: Hawser;
  readonly #clock: ClusterClock;
  #now: Promise<number> | undefined;
  #isPaused: Promise<boolean> | undefined;

  constructor(hawser: Hawser, clock: ClusterClock) {
    this.#hawser = hawser;
    this.#clock = clock;
  }

  /** Reports whether an item of an agent has expired. `expires` is in seconds since 1970. */
  async hasExpired(agent: string, expires = Number.POSITIVE_INFINITY): Promise<boolean> {
    if (!Number.isFinite(expires)) return false;
    this.#now ??= this.#clock.now();
    if (expires > (await this.#now)) return false;
    this.#isPaused ??= this.#readPause(agent);
    return !(await this.#isPaused);
  }

  /** The pause applies to the whole cluster. The request names an agent, because the caller may read only that prefix. */
  async #readPause(agent: string): Promise<boolean> {
    const answer = await this.#hawser.call("GET", "retention", { query: { prefix: agent } });
    return "paused_until" in (answer.json() as object);
  }
}
