// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Appends to an agent's output stream in batches.

import { random } from "../base/bytes.js";
import { HawserError, hasCode } from "../base/errors.js";
import { json, stringify } from "../codec/state.js";
import { sleep } from "../tasks/waits.js";
import type { OwnedHandle } from "./handle.js";

const maxValueBytes = 64 << 10;
const maxAppendBytes = 256 << 10;
const maxAppendEntries = 1000;
const maxAppendValues = 10_000;
const maxUnsentBytes = 1 << 20; // above this size, `drain` waits
const itemOverhead = 64; // bytes that count for each queued item, in addition to its step and value
const retryPause = 100; // ms to wait before repeating an append whose own retries have all failed

const encoder = new TextEncoder();

/**
 * An item to append to an output stream: a chunk with its value as JSON, or the reset or commit of
 * a step's chunks. An item without `step` belongs to the agent's current turn.
 */
export type Item = { step?: string } & ({ attempt: string; value: string } | { reset: true } | { commit: true });

/** Returns a chunk's value as JSON, and throws if a node would reject it. */
export function encodeChunk(value: unknown): string {
  const text = stringify(value, "the streamed value");
  const size = encoder.encode(text).length;
  if (size <= maxValueBytes) return text;
  const detail = `the streamed value has ${size} bytes as JSON, and the limit is ${maxValueBytes}; stream it in smaller parts`;
  throw new HawserError({ code: "too_large", retry: "never", detail });
}

/** Joins the surrogate pairs that are split across the strings of one step. */
export class Halves {
  /** The high surrogate at the end of the previous string. */
  #held = "";

  /**
   * Returns the value to stream. A high surrogate at the end of a string moves to the start of the
   * next string, and any other lone surrogate becomes U+FFFD.
   */
  feed(value: unknown): unknown {
    if (typeof value !== "string") return value;
    const text = this.#held + value;
    const end = (text.charCodeAt(text.length - 1) & 0xfc00) === 0xd800 ? text.length - 1 : text.length;
    this.#held = text.slice(end);
    return text.slice(0, end).toWellFormed();
  }

  /** Returns the text that remains at the end of the step: U+FFFD for a surrogate without its partner, or nothing. */
  end(): string {
    const rest = this.#held.toWellFormed();
    this.#held = "";
    return rest;
  }
}

/**
 * Appends items exactly once and in order, under a claim. It batches items for as long as the node
 * requests, unless `hurry` or `flush` is called. The writers of a client share that pause, and their
 * requests.
 *
 * It retries until the node rejects an append or the claim ends. It then drops all unsent items, and
 * `check`, `drain` and `flush` throw that error.
 */
export class StreamWriter {
  readonly #own: OwnedHandle;
  readonly #warn: (message: string) => void;
  readonly #id = random(16);
  #sequence = 0;
  #unsent: { item: Item; size: number }[] = [];
  #unsentBytes = 0;
  /** The number of items that were ever queued. */
  #queued = 0;
  /** The number of items that the node has stored. */
  #stored = 0;
  /** The number of items that had been queued when `hurry` was last called. */
  #hurried = 0;
  #isSending = false;
  #failure: { error: unknown } | undefined;
  /** Ends the pause before the next append. */
  #endPause: AbortController | undefined;
  /** The callbacks of the calls that wait for the result of the next append. */
  #waiting: (() => void)[] = [];

  constructor(own: OwnedHandle, warn: (message: string) => void) {
    this.#own = own;
    this.#warn = warn;
  }

  /** Whether an error has stopped the writer. */
  get hasFailed(): boolean {
    return this.#failure !== undefined;
  }

  /** Throws the error that has stopped the writer, if there is one. */
  check(): void {
    if (this.#failure) throw this.#failure.error;
  }

  /** Queues an item, unless the writer has failed. */
  add(item: Item): void {
    if (this.#failure) return;
    const size = encoder.encode((item.step ?? "") + ("value" in item ? item.value : "")).length + itemOverhead;
    this.#unsent.push({ item, size });
    this.#unsentBytes += size;
    this.#queued++;
    if (this.#isUrgent) this.#endPause?.abort();
    if (!this.#isSending) void this.#run();
  }

  /** Sends the queued items without a pause. */
  hurry(): void {
    this.#hurried = this.#queued;
    this.#endPause?.abort();
  }

  /** Waits while too many bytes are unsent. */
  drain(): Promise<void> {
    return this.#until(() => this.#unsentBytes <= maxUnsentBytes);
  }

  /** Waits until the node has stored all items that were queued before the call. */
  flush(): Promise<void> {
    const target = this.#queued;
    this.hurry();
    return this.#until(() => this.#stored >= target);
  }

  /** Whether the next append must skip the pause, because `hurry` was called or the batch is full. */
  get #isUrgent(): boolean {
    return this.#hurried > this.#stored || this.#unsentBytes >= maxAppendBytes;
  }

  async #until(condition: () => boolean): Promise<void> {
    while (!this.#failure && !condition()) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    this.check();
  }

  /** Sends batches until no item is unsent. */
  async #run(): Promise<void> {
    this.#isSending = true;
    const { rounds } = this.#own.db.streamSender;
    while (this.#unsent.length > 0) {
      if (rounds.remaining > 0 && !this.#isUrgent) {
        this.#endPause = new AbortController();
        await rounds.wait(this.#endPause.signal);
      }
      try {
        const items = this.#takeBatch();
        await this.#append(items);
        this.#stored += items.length;
      } catch (error) {
        if (hasCode(error, "fenced", "wrong_generation")) this.#own.hold.lose(error.detail);
        [this.#failure, this.#unsent] = [{ error }, []];
      }
      for (const resolve of this.#waiting.splice(0)) resolve();
    }
    this.#isSending = false;
  }

  /** Removes and returns as many unsent items as fit into one append. */
  #takeBatch(): Item[] {
    let [count, bytes, entries] = [0, 0, 0];
    for (const { item, size } of this.#unsent) {
      if (!isSameEntry(this.#unsent[count - 1]?.item, item)) entries++;
      if (count === maxAppendValues || entries > maxAppendEntries || bytes + size > maxAppendBytes) break;
      count++;
      bytes += size;
    }
    this.#unsentBytes -= bytes;
    return this.#unsent.splice(0, count).map(({ item }) => item);
  }

  /** Stores items. The sequence number makes retries safe. */
  #append(items: Item[]): Promise<void> {
    const own = this.#own;
    const head = JSON.stringify({ writer: this.#id, sequence: ++this.#sequence, ttl_ms: own.db.streamTtl });
    const body = `${head.slice(0, -1)},"entries":[${entriesOf(items)}]}`;
    const fence = own.fence()["Hawser-Fence"];
    return own.db.streamSender.send({ agent: own.name, fence, body, signal: own.signal, sendAlone: () => this.#sendAlone(body) });
  }

  /** Stores an append with a request of its own, and returns the pause in ms that the node requests. */
  async #sendAlone(body: string): Promise<number> {
    const own = this.#own;
    for (let isFirst = true; ; isFirst = false) {
      const headers = { "Content-Type": json, ...own.fence() };
      try {
        const answer = await own.db.call("POST", `streams/${own.name}`, { headers, body, signal: own.signal });
        return (answer.json() as { pause_ms: number }).pause_ms;
      } catch (error) {
        if (!(error instanceof HawserError) || error.retry === "never") throw error;
        if (isFirst) this.#warn(`cannot append to the stream, and will retry: ${error.detail}`);
      }
      await sleep(retryPause, own.signal);
    }
  }
}

/**
 * Reports whether two items are chunks of the same attempt. An append request sends consecutive
 * such chunks as one entry.
 */
function isSameEntry(a: Item | undefined, b: Item | undefined): boolean {
  return a !== undefined && b !== undefined && "value" in a && "value" in b && a.attempt === b.attempt;
}

/** Returns the comma-separated JSON entries for items. The values are already encoded. */
function entriesOf(items: Item[]): string {
  const parts = items.map((item, i) => {
    if (!("value" in item)) return JSON.stringify(item);
    const { value, ...fields } = item;
    const start = isSameEntry(items[i - 1], item) ? "" : `${JSON.stringify(fields).slice(0, -1)},"values":[`;
    return start + value + (isSameEntry(item, items[i + 1]) ? "" : "]}");
  });
  return parts.join(",");
}
