// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Combines the appends of a client's stream writers into shared requests.
//
// A shared request handles only success. After any failure, a writer sends the same append alone, and
// so gets its own error and its own retries. The node recognizes the repeated append by its writer and
// sequence number.

import { type Bytes, join } from "../base/bytes.js";
import { HawserError } from "../base/errors.js";
import { unlessAborted } from "../tasks/waits.js";
import type { Connection } from "../transport/connection.js";
import { type OnPause, Rounds } from "./stream-rounds.js";

const maxParts = 64; // appends in a shared request
const maxPartBytes = 16 << 10; // a node accepts 1 MiB in a shared request
const maxDelay = 20; // ms for which the requests in flight delay the next requests
const aloneTime = 30_000; // ms without shared requests after a refusal, as by a proxy

const encoder = new TextEncoder();

/** One append to an agent's output stream. */
export interface Append {
  agent: string;
  fence: string | undefined;
  /** The JSON body of the append. */
  body: string;
  /** Aborts when the writer's claim ends. */
  signal: AbortSignal;
  /** Stores the append with a request of its own, and returns the pause in ms that the node requests. */
  sendAlone(): Promise<number>;
}

/** An append whose writer waits for the outcome. */
interface Pending extends Append {
  resolve(): void;
  reject(error: unknown): void;
}

/** An append with its encoding for a shared request. */
interface Part {
  append: Pending;
  bytes: Bytes;
}

/** The response to a shared request. A result has the id `last` if its append is stored. */
interface SharedAnswer {
  results: { last?: string }[];
  pause_ms: number;
}

/** Sends the appends of one client's stream writers. */
export class StreamSender {
  readonly rounds = new Rounds();
  readonly #db: Connection;
  readonly #queue: Pending[] = [];
  #isSending = false;
  /** The time until which each append gets a request of its own. */
  #aloneUntil = 0;
  /** Whether a node has ever answered a shared request. */
  #hasShared = false;

  constructor(db: Connection) {
    this.#db = db;
  }

  /** Stores an append. A writer must wait for the result before it sends its next append. */
  send(append: Append): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#queue.push({ ...append, resolve, reject });
      if (!this.#isSending) void this.#run();
    });
  }

  /** Sends requests until the queue is empty. */
  async #run(): Promise<void> {
    this.#isSending = true;
    await Promise.resolve(); // lets the other writers of a round queue their appends
    while (this.#queue.length > 0) await waitAtMost(maxDelay, this.#sendAll(this.#queue.splice(0)));
    this.#isSending = false;
  }

  /** Sends appends in as few concurrent requests as possible. It never rejects. */
  async #sendAll(appends: Pending[]): Promise<void> {
    const onPause = this.rounds.begin();
    const mayShare = appends.length > 1 && performance.now() >= this.#aloneUntil;
    const parts: Part[] = [];
    const sending: Promise<void>[] = [];
    for (const append of appends) {
      const bytes = mayShare ? encodePart(append) : undefined;
      if (bytes) parts.push({ append, bytes });
      else sending.push(finish(append, onPause));
    }
    while (parts.length > 0) sending.push(this.#share(parts.splice(0, maxParts), onPause));
    await Promise.all(sending);
  }

  /** Sends up to `maxParts` appends in one request. It never rejects. */
  async #share(parts: Part[], onPause: OnPause): Promise<void> {
    const abandoned = new AbortController();
    const answer = parts.length > 1 ? this.#request(parts, abandoned.signal) : undefined;
    const pauseOf = (i: number) => answer?.then((found) => (found?.results[i]?.last ? found.pause_ms : undefined));
    await Promise.all(parts.map(({ append }, i) => finish(append, onPause, pauseOf(i))));
    abandoned.abort(); // the request is still in flight if the claims of all writers have ended
  }

  /** Returns the response to a shared request, or `undefined` if the request fails. */
  async #request(parts: Part[], signal: AbortSignal): Promise<SharedAnswer | undefined> {
    const headers = { "Content-Type": "application/vnd.hawser.parts" };
    try {
      const body = join(parts.map(({ bytes }) => bytes));
      const answer = await this.#db.call("POST", "stream-appends", { headers, body, signal });
      this.#hasShared = true;
      return answer.json() as SharedAnswer;
    } catch (error) {
      if (!signal.aborted && !this.#isOutage(error)) this.#aloneUntil = performance.now() + aloneTime;
      return undefined;
    }
  }

  /**
   * Reports whether a shared request has failed for a reason that affects all requests. The writers
   * then keep sharing, so that a recovering cluster gets no extra load. Before the first response, a
   * temporary error can also come from a proxy that blocks the route.
   */
  #isOutage(error: unknown): boolean {
    return this.#hasShared && error instanceof HawserError && error.retry !== "never";
  }
}

/**
 * Passes the outcome of an append to its writer. `shared` resolves to the requested pause if a shared
 * request has stored the append. Otherwise `finish` sends the append alone.
 */
async function finish(append: Pending, onPause: OnPause, shared?: Promise<number | undefined>): Promise<void> {
  try {
    const pause = shared && (await unlessAborted(shared, append.signal));
    onPause(pause ?? (await append.sendAlone()));
    append.resolve();
  } catch (error) {
    append.reject(error);
  }
}

/** Returns an append's line of JSON followed by its body, or `undefined` if the append is too large to share a request. */
function encodePart({ agent, fence, body }: Append): Bytes | undefined {
  if (body.length > maxPartBytes) return undefined;
  const data = encoder.encode(body);
  const part = join([encoder.encode(`${JSON.stringify({ agent, size: data.length, fence })}\n`), data]);
  return part.length <= maxPartBytes ? part : undefined;
}

/** Waits for `work`, but for no more than `ms`. */
function waitAtMost(ms: number, work: Promise<void>): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms);
    void work.finally(() => {
      clearTimeout(timer);
      resolve();
    });
  });
}
