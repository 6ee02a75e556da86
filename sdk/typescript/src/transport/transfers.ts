// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Limits a client's large transfers, which would otherwise crowd its renewals off a narrow link.

import { Gate } from "../tasks/gate.js";
import type { Call } from "./call.js";

const maxSmall = 16 << 10; // bytes up to which a transfer needs no place
const maxInFlight = 2 << 20; // bytes of large transfers at once; they take 0.8 s at 20 Mbit/s
const maxWeight = maxInFlight / 8; // max bytes that count for one transfer, so that a few very large states block nothing
/** The ms for which a download of unknown size may run without a place. On a fast link, most have ended by then. */
const maxUnplaced = 500;
const maxIdle = 1000; // ms for which an upload may be idle at the node, and keep its place
const minQueryInterval = 250; // ms between two queries for that time

/** Returns the bytes that a call is known to transfer, or 0 if the call is too small or too urgent to wait for a place. */
export function largeSize(method: string, call: Call): number {
  const isUpload = call.write || method === "PUT"; // renewals and streamed chunks are neither
  const size = call.responseSize ?? (isUpload ? call.body?.length : 0) ?? 0;
  return size > maxSmall && call.timeout === undefined ? size : 0;
}

/** The places for the large transfers of one client. */
export class Transfers {
  readonly gate = new Gate(maxInFlight);
  /** The weight of the transfers that have timed out since the last response. */
  #stalled = 0;

  recordResponse(): void {
    this.#stalled = 0;
  }

  /**
   * Records a timeout. After two rounds of timeouts, the waiting transfers start without a place. Otherwise
   * they would take turns to time out at a silent cluster, and the last call would fail only after hours.
   */
  recordTimeout(weight: number): void {
    this.#stalled += weight;
    if (this.#stalled >= 2 * maxInFlight) this.gate.admitAll();
  }
}

/** One call's use of the places. Only an attempt holds a place, so a call that backs off delays no other call. */
export class Transfer {
  /** Whether the last attempt was aborted because its response is large, and no place was free. */
  isDeferred = false;
  readonly #transfers: Transfers;
  /** The bytes that count toward the limit, or 0 while the call is not known to be large. */
  #weight: number;
  #leave: (() => void) | undefined;
  /** The number of attempts that have ended. */
  #ended = 0;
  #idleTimer: ReturnType<typeof setTimeout> | undefined;
  #idleQuery: AbortController | undefined;

  constructor(transfers: Transfers, size: number) {
    this.#transfers = transfers;
    this.#weight = Math.min(size, maxWeight);
  }

  get needsPlace(): boolean {
    return this.#weight > 0;
  }

  /** Waits for a place for the next attempt. It throws if the signal aborts. */
  async enter(signal: AbortSignal | undefined): Promise<void> {
    this.isDeferred = false;
    this.#leave = await this.#transfers.gate.enter(signal, this.#weight);
  }

  /**
   * Returns the function that an attempt calls with the expected rest of its response, in bytes. A load of unknown size
   * starts at once, because it may be small. If it is large and slow, it takes a free place, or `abort` is called.
   */
  watchDownload(abort: () => void): (rest: number) => void {
    const attempt = this.#ended;
    let began: number | undefined;
    return (rest) => {
      began ??= performance.now();
      if (this.needsPlace || attempt !== this.#ended) return;
      if (rest <= maxSmall || performance.now() - began < maxUnplaced) return;
      this.#weight = Math.min(rest, maxWeight);
      this.#leave = this.#transfers.gate.tryEnter(this.#weight);
      this.isDeferred = !this.#leave;
      if (this.isDeferred) abort();
    };
  }

  /**
   * Frees the attempt's place once the node no longer receives its upload, as during a wait for a full inbox, whose
   * recipient may need the place. The client cannot see that itself, because sent bytes may still be in network
   * buffers. So `queryIdle` asks the node for how many ms the request has been idle.
   */
  watchUpload(queryIdle: (signal: AbortSignal) => Promise<number | undefined>): void {
    const attempt = this.#ended;
    const check = async () => {
      this.#idleQuery = new AbortController();
      const idle = (await queryIdle(this.#idleQuery.signal)) ?? 0;
      if (attempt !== this.#ended) return;
      this.#idleQuery = undefined;
      if (idle >= maxIdle) this.#leave?.();
      else this.#idleTimer = setTimeout(check, Math.max(maxIdle - idle, minQueryInterval));
    };
    this.#idleTimer = setTimeout(check, maxIdle);
  }

  /** Ends an attempt, and frees its place. `outcome` is undefined after any other end, such as a broken connection. */
  leave(outcome?: "response" | "timeout"): void {
    this.#ended++;
    clearTimeout(this.#idleTimer);
    this.#idleQuery?.abort();
    this.#idleQuery = undefined;
    if (!this.#leave) return;
    if (outcome === "response") this.#transfers.recordResponse();
    if (outcome === "timeout") this.#transfers.recordTimeout(this.#weight);
    this.#leave();
    this.#leave = undefined;
  }
}
