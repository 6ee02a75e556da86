// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Watches cluster events, using server-sent events.

import { HawserError } from "../base/errors.js";
import { sleep } from "../tasks/waits.js";
import type { Answer } from "../transport/call.js";
import type { Connection } from "../transport/connection.js";
import { serverEvents } from "../transport/sse.js";

const silence = 15_000; // idle timeout in ms; a node sends heartbeats more often
const pause = 50; // ms before reconnecting

/** An event of an agent or a lock. */
export interface HawserEvent {
  /** What happened, such as `VERSION_SAVED` or `CLAIM_GRANTED`. */
  kind: string;
  /** The namespace of `name`. */
  namespace: string;
  /** The agent, lock or cut. */
  name: string;
  /** The version or message number, or the first of a range. */
  number?: number;
  /** The last version or message number, if the event covers a range. */
  last?: number;
  /** The time of the event on the cluster's clock, in RFC 3339. */
  time: string;
  /** The process that caused the event. */
  instance?: string;
  /** Why the event happened. */
  reason?: string;
  /** The id of the effect. */
  effect?: string;
  /** The new health of the agent's owner. */
  health?: string;
  /** Pass it to `watch({ after })` to resume after this event. */
  cursor: string;
}

/** Options for `Hawser.watch`. */
export interface WatchOptions {
  /** Watches only the agents and locks below this prefix. Default: all. */
  prefix?: string;
  /** Only these kinds of events, such as `VERSION_SAVED`. */
  kinds?: string[];
  /** The cursor of the event after which to start. Default: now. */
  after?: string;
  /** Ends the watch. */
  signal?: AbortSignal;
}

/**
 * A stream of events for `for await`. If a node fails, the watch resumes at another node without
 * missing events.
 */
export class Watch implements AsyncIterableIterator<HawserEvent> {
  readonly #db: Connection;
  readonly #query: Record<string, string | undefined>;
  readonly #end = new AbortController();
  #after: string | undefined;
  #batches: AsyncIterator<HawserEvent[]> | undefined;
  #events: HawserEvent[] = [];
  #last: Promise<unknown> = Promise.resolve();

  /** @internal */
  constructor(db: Connection, { prefix, kinds, after, signal }: WatchOptions) {
    this.#db = db;
    this.#query = { prefix, kinds: kinds?.join(",") };
    this.#after = after;
    if (signal?.aborted) this.close();
    signal?.addEventListener("abort", () => this.close(), { signal: this.#end.signal });
  }

  /** @internal Connects, and returns once no later event can be missed. */
  async open(): Promise<this> {
    try {
      await this.#read();
    } catch (error) {
      this.close(); // the caller cannot close the watch, and the listener on its signal would keep the watch alive
      throw error;
    }
    return this;
  }

  /** Returns the next event. */
  async next(): Promise<IteratorResult<HawserEvent, undefined>> {
    const next = this.#last.then(async (): Promise<IteratorResult<HawserEvent, undefined>> => {
      while (this.#events.length === 0 && !this.#end.signal.aborted) await this.#read();
      const value = this.#end.signal.aborted ? undefined : this.#events.shift();
      return value ? { value } : { value: undefined, done: true };
    });
    this.#last = next.catch(() => {});
    return next;
  }

  /** Ends the watch, as `break` does. */
  async return(): Promise<IteratorResult<HawserEvent, undefined>> {
    this.close();
    return { value: undefined, done: true };
  }

  /** Ends the watch. Pending calls of `next` finish with `done`. */
  close(): void {
    this.#end.abort();
  }

  /** Returns the watch itself. */
  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Reads one batch of events, and reconnects as needed. */
  async #read(): Promise<void> {
    const { signal } = this.#end;
    const unlessClosed = (error: unknown) => {
      if (!signal.aborted) throw error;
    };
    while (!signal.aborted) {
      this.#batches ??= (await this.#connect().catch(unlessClosed)) ?? undefined;
      try {
        const { value } = (await this.#batches?.next()) ?? {};
        if (value) {
          this.#events.push(...value);
          return;
        }
      } catch (error) {
        if (error instanceof HawserError && error.retry === "never") throw error;
      }
      this.#batches = undefined; // reconnect, because the connection broke or the node closed it
      await sleep(pause, signal).catch(unlessClosed);
    }
  }

  async #connect(): Promise<AsyncIterator<HawserEvent[]>> {
    const headers: Record<string, string> = this.#after ? { "Last-Event-ID": this.#after } : {};
    const answer = await this.#db.call("GET", "events", { query: this.#query, headers, signal: this.#end.signal, silence });
    return this.#parse(answer);
  }

  /** Yields batches of events. Each batch ends at an event id, from which a watch can resume. */
  async *#parse(answer: Answer): AsyncGenerator<HawserEvent[]> {
    let events: HawserEvent[] = [];
    for await (const { id, data } of serverEvents(answer)) {
      if (data) events.push({ ...(data as HawserEvent), cursor: id ?? this.#after ?? "" });
      if (id === undefined) continue;
      this.#after = id;
      yield events;
      events = [];
    }
  }
}
