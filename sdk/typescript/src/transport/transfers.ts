// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Limits a client's large transfers, which would otherwise crowd its renewals off a narrow link.

import { Gate } from "../tasks/gate.js";
import type { Call } from "./call.js";

const maxSmall = 16 << 10; // bytes up to which a transfer needs no place
const maxMedium = (64 << 10) - 1; // bytes that cost less than a repeated call; also the highest bound that a node accepts
const maxInFlight = 2 << 20; // bytes of large transfers at once, unless the link has proved to be fast
const maxWeight = maxInFlight / 8; // max bytes that count for one transfer, so that a few very large states block nothing
const rateInterval = 500; // ms; on a fast link, the bytes that it has carried in this time may be in flight
const maxUnbounded = 4; // calls without a place whose responses may have any size, so that small programs repeat no call
const maxMediumCalls = 64; // further calls without a place whose responses may have a medium size
const maxPause = 2000; // ms for which the waiting transfers yield to late renewals
const maxIdle = 1000; // ms for which a request may be idle at the node, and keep its place
const minQueryInterval = 250; // ms between two queries for that time

/** The routes whose responses are often large. */
const loads = /^(GET (state|diff|versions|messages)\/|GET agents$|POST states$)/;
/** The requests that may be repeated after a successful response. An effect's response is large if it replays a result. */
const repeatable = /^(GET |POST states$|POST effects\/)/;

/** A lower bound for the bytes that one direction of the link carries in `rateInterval`. */
class Rate {
  /** The bytes in flight that any link is assumed to carry. */
  readonly #min: number;
  #intervalStart = Number.NEGATIVE_INFINITY;
  /** The weights of the transfers that both began and ended in the current interval, and in the previous one. */
  #current = 0;
  #previous = 0;

  constructor(min: number) {
    this.#min = min;
  }

  /** Records a transfer that ends now. */
  record(began: number, weight: number): void {
    this.#advance();
    if (began >= this.#intervalStart) this.#current += weight;
  }

  /** Returns the part of `maxInFlight` that a transfer takes. It shrinks on a fast link. */
  share(weight: number): number {
    this.#advance();
    return Math.ceil((weight * maxInFlight) / Math.max(this.#current, this.#previous, this.#min));
  }

  #advance(): void {
    const now = performance.now();
    const age = now - this.#intervalStart;
    if (age < rateInterval) return;
    this.#previous = age < 2 * rateInterval ? this.#current : 0;
    this.#current = 0;
    this.#intervalStart = now;
  }
}

/** The slots for calls that may get more than a small response without a place. */
class Slots {
  readonly unbounded = new Gate(maxUnbounded);
  readonly medium = new Gate(maxMediumCalls);
}

/** The places for the large transfers of one client. */
export class Transfers {
  readonly gate = new Gate(maxInFlight);
  /** The part of the gate that loads have reserved, whose size is not known yet. */
  reserved = 0;
  readonly callSlots = new Slots();
  readonly pollSlots = new Slots(); // idle polls would hold the slots of other calls indefinitely
  readonly uploads = new Rate(maxInFlight / 2); // uploads share their direction with the bodies of renewals
  readonly downloads = new Rate(maxInFlight);
  /** The weight of the transfers that have timed out since the last response. */
  #stalled = 0;
  /** Ends the pause for late renewals. It stays set until a renewal succeeds, so that an outage causes only one pause. */
  #endPause: (() => void) | undefined;

  /**
   * Returns the result of a renewal, and pauses the waiting transfers if it takes more than `lateAfter` ms. Even a
   * few transfers fill a router's queue, and a renewal that has lost its connection there needs a free link.
   */
  async yieldTo<T>(renewal: Promise<T>, lateAfter: number): Promise<T> {
    const timer = setTimeout(() => this.#pause(), lateAfter);
    const result = await renewal.finally(() => clearTimeout(timer));
    this.#endPause?.();
    this.#endPause = undefined;
    return result;
  }

  #pause(): void {
    if (this.#endPause || !this.gate.hasWaiting) return;
    const free = this.gate.take(maxInFlight);
    const timer = setTimeout(free, maxPause);
    this.#endPause = () => {
      clearTimeout(timer);
      free();
    };
  }

  /** Whether the transfers that are known to be large leave room for another one. */
  get hasRoom(): boolean {
    return this.gate.hasRoom(this.reserved);
  }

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

/** The place that an attempt holds. */
interface Place {
  rate: Rate;
  free(): void;
}

/**
 * One call's use of the places. Only an attempt holds a place, so a call that backs off delays no other call.
 *
 * A call that is known to be large waits for a place. A call of unknown size starts at once, because it may be small.
 * If it has no place, its attempt is bounded: the node omits a large body, and the call is repeated in its turn.
 */
export class Transfer {
  /** Whether the call's body needs a place. */
  readonly isLargeUpload: boolean;
  /** The max size of the response that the current attempt accepts, if there is one. */
  bound: number | undefined;
  /** Whether the last attempt has ended without its response, which is large. */
  isDeferred = false;
  readonly #transfers: Transfers;
  readonly #isPoll: boolean;
  readonly #isLoad: boolean;
  readonly #mayDefer: boolean;
  /** The bytes that count toward the limit, or 0 while the call is not known to be large. */
  #weight = 0;
  /** The weight of the current attempt's response, or 0 unless it is large. */
  #received = 0;
  #place: Place | undefined;
  /** The current attempt's part of `Transfers.reserved`. */
  #reserved = 0;
  #freeSlot: (() => void) | undefined;
  /** The time at which the current attempt began. */
  #began = 0;
  /** The number of attempts that have ended. */
  #ended = 0;
  #idleTimer: ReturnType<typeof setTimeout> | undefined;
  #idleQuery: AbortController | undefined;

  constructor(transfers: Transfers, method: string, path: string, call: Call) {
    this.#transfers = transfers;
    const route = `${method} ${path}`;
    const mayWait = call.timeout === undefined;
    const isUpload = Boolean(call.write) || method === "PUT"; // renewals and streamed chunks are neither
    const size = call.responseSize ?? (isUpload ? call.body?.length : 0) ?? 0;
    if (mayWait && size > maxSmall) this.#weight = Math.min(size, maxWeight);
    this.isLargeUpload = this.needsPlace && call.responseSize === undefined;
    this.#isPoll = Boolean(call.query?.wait_ms);
    this.#mayDefer = mayWait && !call.silence && repeatable.test(route);
    this.#isLoad = this.#mayDefer && !this.#isPoll && call.responseSize === undefined && loads.test(route);
  }

  get needsPlace(): boolean {
    return this.#weight > 0;
  }

  /** Waits for a place for the next attempt. It throws if the signal aborts. */
  async enter(signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted();
    const { gate, uploads, downloads, hasRoom } = this.#transfers;
    const rate = this.isLargeUpload ? uploads : downloads;
    const weigh = () => rate.share(this.#weight);
    // The reserved loads are probably small, unless a response has just turned out to be large.
    const ignoresReserved = hasRoom && !this.isDeferred;
    this.isDeferred = false;
    const free = ignoresReserved ? gate.take(weigh()) : await gate.enter(signal, weigh);
    this.#place = { rate, free };
    this.#began = performance.now();
    // A repeated long poll has to wait if its messages are gone by now.
    if (this.#isPoll) this.#idleTimer = setTimeout(free, maxIdle);
  }

  /** Begins an attempt of a call that is not known to be large. A load reserves a place if one is free. */
  begin(): void {
    this.#began = performance.now();
    if (!this.#mayDefer) return;
    const { gate, hasRoom, pollSlots, callSlots } = this.#transfers;
    if (this.#isLoad && gate.hasRoom()) {
      this.#setReserved(this.#takeDownload(maxWeight));
      return;
    }
    const slots = this.#isPoll ? pollSlots : callSlots;
    if (!this.#isLoad) this.#freeSlot = slots.unbounded.tryEnter(1);
    if (this.#freeSlot) return;
    if (hasRoom) this.#freeSlot = slots.medium.tryEnter(1);
    this.bound = this.#freeSlot ? maxMedium : maxSmall;
  }

  /** Takes a place at once, instead of the current one. It returns the place's part of the gate. */
  #takeDownload(weight: number): number {
    const { gate, downloads } = this.#transfers;
    const share = downloads.share(weight);
    const previous = this.#place;
    this.#place = { rate: downloads, free: gate.take(share) };
    previous?.free();
    return share;
  }

  #setReserved(share: number): void {
    this.#transfers.reserved += share - this.#reserved;
    this.#reserved = share;
  }

  /** Records that a node has omitted a body of `size` bytes. */
  defer(size: number): void {
    this.#weight = Math.min(size, maxWeight);
    this.isDeferred = true;
  }

  /**
   * Returns the function that an attempt calls with the progress of its response. A large response counts toward
   * the limit. If it arrives although the attempt is bounded, `abort` is called if no place is free and
   * much of it is still to come.
   */
  watchDownload(abort: () => void): (received: number, length: number | undefined) => void {
    const attempt = this.#ended;
    return (received, length) => {
      const size = length ?? received;
      if (size <= maxSmall || this.isLargeUpload || this.isDeferred || attempt !== this.#ended) return;
      this.#received = Math.min(size, maxWeight);
      clearTimeout(this.#idleTimer);
      if (this.#place && !this.#reserved) return;
      if (!this.bound || this.#transfers.gate.hasRoom()) {
        this.#setReserved(0);
        this.#takeDownload(length === undefined ? maxWeight : this.#received);
        return;
      }
      const remaining = length === undefined ? received : length - received; // without a length, assume as much again
      if (remaining <= maxMedium) return;
      this.defer(size);
      abort();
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
      if (idle >= maxIdle) this.#place?.free();
      else this.#idleTimer = setTimeout(check, Math.max(maxIdle - idle, minQueryInterval));
    };
    this.#idleTimer = setTimeout(check, maxIdle);
  }

  /** Ends an attempt, and frees its place. `outcome` is undefined after any other end, such as a broken connection. */
  leave(outcome?: "result" | "error" | "timeout"): void {
    const place = this.#place;
    const moved = this.isLargeUpload ? this.#weight : this.#received;
    this.#ended++;
    clearTimeout(this.#idleTimer);
    this.#idleQuery?.abort();
    this.#freeSlot?.();
    this.#setReserved(0);
    this.#place = this.#idleQuery = this.#freeSlot = this.bound = undefined;
    this.#received = 0;
    if (!place) return;
    if (outcome === "result") place.rate.record(this.#began, moved);
    if (outcome === "timeout") this.#transfers.recordTimeout(this.#weight || maxWeight);
    else if (outcome) this.#transfers.recordResponse();
    place.free();
  }
}
