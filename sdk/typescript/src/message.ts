// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { type Bytes, base64, fromBase64, random } from "./bytes.js";
import type { Hawser } from "./client.js";
import { HawserError, hasCode } from "./errors.js";
import { decode, encode, json } from "./state.js";
import { labelHeader, type VersionRef } from "./version.js";

/** What a message is in the HTTP API. */
interface Found {
  id?: string;
  number: number;
  from?: VersionRef;
  instance: string;
  labels: Record<string, string>;
  sent_at: string;
  payload?: string;
  payload_base64?: string;
}

/** A message that waits in an agent's inbox until a save consumes it. */
export class Message {
  /** Its place in the inbox. */
  readonly number: number;
  /** The same in all places where the message is named. */
  readonly id: string;
  /** What was sent. */
  readonly payload: Uint8Array;
  /** The version that was saved with it; missing for messages of other programs. */
  declare readonly from?: VersionRef;
  /** The process that sent it. */
  readonly instance: string;
  /** What it was sent with. */
  readonly labels: Record<string, string>;
  /** When it was sent, in RFC 3339. */
  readonly sent_at: string;

  /** @internal */
  constructor(found: Found) {
    this.number = found.number;
    this.id = found.id ?? "";
    this.payload = payloadOf(found.payload, found.payload_base64);
    if (found.from) this.from = found.from;
    this.instance = found.instance;
    this.labels = found.labels;
    this.sent_at = found.sent_at;
  }

  /** Returns what was sent as a value of JSON. */
  json<T = unknown>(): T {
    return decode(this.payload, json) as T;
  }
}

/** Returns bytes that a node gives as text where they are that. */
export function payloadOf(text: string | undefined, base64: string | undefined): Bytes {
  return text === undefined ? fromBase64(base64 ?? "") : new TextEncoder().encode(text);
}

/** Returns bytes as JSON takes them. */
export function partOf(payload: Uint8Array): { payload: string } | { payload_base64: string } {
  try {
    return { payload: new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(payload) };
  } catch {
    return { payload_base64: base64(payload) };
  }
}

// Errors after which the next number of a session may be used up, or the session over.
const inDoubt = ["outcome_unknown", "request_expired", "request_mismatch"];

/** Sends messages in order, each once, whatever is repeated. */
export class Sender {
  readonly #db: Hawser;
  #session = "";
  #sequence = 0;
  #last: Promise<unknown> = Promise.resolve();

  constructor(db: Hawser) {
    this.#db = db;
  }

  /** Sends a message after those before it, and returns its number in the inbox. */
  async send(agent: string, payload: unknown, labels: Record<string, string> | undefined): Promise<number> {
    const { data } = encode(payload);
    const headers = { ...labelHeader(labels), "Hawser-Instance": this.#db.instance };
    const sent = this.#last.then(async () => {
      const isOld = this.#sequence > 0;
      try {
        return await this.#next(agent, data, headers);
      } catch (error) {
        if (!hasCode(error, "request_expired") || !isOld) throw error;
        return this.#next(agent, data, headers); // a session ends when nobody has used it for a day
      }
    });
    this.#last = sent.catch(() => {});
    return sent;
  }

  /** Sends a message as the next one of the session. One that is refused takes no number. */
  async #next(agent: string, body: Bytes, headers: Record<string, string>): Promise<number> {
    this.#session ||= random(16);
    const query = { session: this.#session, sequence: this.#sequence + 1 };
    try {
      const answer = await this.#db.call("POST", `messages/${agent}`, { query, headers, body, write: true });
      this.#sequence++;
      return (answer.json() as Found).number;
    } catch (error) {
      if (!(error instanceof HawserError) || inDoubt.includes(error.code)) {
        this.#session = "";
        this.#sequence = 0;
      }
      if (hasCode(error, "not_found"))
        throw new HawserError({ code: error.code, retry: error.retry, detail: error.detail, agent });
      throw error;
    }
  }
}
