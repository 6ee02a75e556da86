// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/**
 * Sessions of the OpenAI Agents SDK.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import {
  type AgentInputItem,
  applySessionHistoryMutations,
  type SessionHistoryRewriteArgs,
  type SessionHistoryRewriteAwareSession,
  type SessionHistoryTransactionArgs,
  type SessionHistoryTransactionAwareSession,
  UserError,
} from "@openai/agents";
import { Hawser } from "hawserdb";
import { optionsOf } from "hawserdb/adapter";
import { Lines, nameOf } from "hawserdb/records";

// Labels on the version that a transaction created, used to recognize a retry.
const operationLabel = "openai.operation";
const changeLabel = "openai.change";

/** Returns the label by which nodes recognize a session below any prefix. */
const labels = () => ({ "conversation.kind": "openai" });

/** Options for `HawserSession`. */
export interface HawserSessionOptions {
  /** The client. Default: a client of `$HAWSER_URL`, or of the node on this machine. */
  hawser?: Hawser;
  /** The prefix of the agent's name. Default: `sessions`. */
  prefix?: string;
}

/**
 * A session whose history is stored as a Hawser agent, `sessions/<sessionId>`.
 *
 * Several processes may use a session at once without losing each other's items.
 */
export class HawserSession implements SessionHistoryTransactionAwareSession, SessionHistoryRewriteAwareSession {
  readonly #id: string;
  readonly #lines: Lines;

  /** Creates a handle to a session, which need not exist. */
  constructor(sessionId: string, options: HawserSessionOptions = {}) {
    const { hawser = new Hawser(), prefix = "sessions" } = optionsOf(options);
    this.#id = sessionId;
    this.#lines = new Lines(hawser, nameOf(prefix, sessionId));
  }

  /** Returns the session's id. */
  async getSessionId(): Promise<string> {
    return this.#id;
  }

  /** Returns the history, or its newest `limit` items, oldest first. */
  async getItems(limit?: number): Promise<AgentInputItem[]> {
    const lines = (await this.#lines.read()) ?? [];
    return lines.slice(Math.max(lines.length - Math.max(limit ?? lines.length, 0), 0)).map(decode);
  }

  /** Appends items to the history atomically. */
  async addItems(items: AgentInputItem[]): Promise<void> {
    const added = items.map(encode);
    if (added.length > 0) await this.#lines.change((lines) => [...lines, ...added], labels);
  }

  /** Removes and returns the newest item, or returns `undefined` if there is none. */
  async popItem(): Promise<AgentInputItem | undefined> {
    let popped: string | undefined;
    await this.#lines.change((lines) => {
      popped = lines.at(-1);
      return popped === undefined ? undefined : lines.slice(0, -1);
    }, labels);
    return popped === undefined ? undefined : decode(popped);
  }

  /** Deletes the history, with all of its versions. */
  async clearSession(): Promise<void> {
    await this.#lines.delete();
  }

  /** Replaces the history with a compacted one. Earlier versions are kept. */
  async replaceHistoryWithCompaction(items: AgentInputItem[]): Promise<void> {
    const kept = items.map(encode);
    await this.#lines.change(() => kept, labels);
  }

  /** Changes items of the history. */
  async applyHistoryMutations({ mutations }: SessionHistoryRewriteArgs): Promise<void> {
    if (mutations.length === 0) return;
    await this.#lines.change((lines) => applySessionHistoryMutations(lines.map(decode), mutations).map(encode), labels);
  }

  /**
   * Changes the end of the history exactly once per operation id, even if the call is repeated in
   * another process.
   */
  async applyHistoryTransaction({ operationId, transaction }: SessionHistoryTransactionArgs): Promise<void> {
    if (typeof operationId !== "string" || !operationId.trim()) throw new UserError("a transaction requires an operationId");
    const operation = { [operationLabel]: hash(operationId) };
    const isAppend = transaction.type === "append_items";
    const [end, added] = isAppend ? [[], transaction.items] : [transaction.expectedSuffix, transaction.replacement];
    const [expected, replacement] = [end.map(encode), added.map(encode)];
    const change = hash(JSON.stringify([transaction.type, expected.map(sorted), replacement.map(sorted)]));
    await this.#lines.change(
      async (lines) => {
        const done = await this.#lines.labelsOf(operation);
        if (done && done[changeLabel] !== change)
          throw new UserError(`operation ${operationId} was already used for a different change`);
        if (done) return undefined;
        const begin = lines.length - expected.length;
        if (begin < 0 || !isDeepStrictEqual(lines.slice(begin).map(sorted), expected.map(sorted))) {
          throw new UserError(
            `the history of session ${this.#id} does not end with the items that operation ${operationId} expects`,
          );
        }
        return [...lines.slice(0, begin), ...replacement];
      },
      () => ({ ...labels(), ...operation, [changeLabel]: change }),
    );
  }
}

const decode = (line: string): AgentInputItem => JSON.parse(line);

/** Encodes an item as a line. Bytes become base64, which the SDK also accepts. */
function encode(item: AgentInputItem): string {
  if (typeof item !== "object" || item === null) throw new TypeError(`a session item must be an object, not ${item}`);
  return JSON.stringify(item, function (this: Record<string, unknown>, key, value) {
    const given = this[key]; // `value` is already the result of a Buffer's toJSON
    return given instanceof Uint8Array ? Buffer.from(given).toString("base64") : value;
  });
}

/** Returns a line of JSON with its object keys sorted, so that equal values give equal text. */
function sorted(line: string): string {
  return JSON.stringify(JSON.parse(line), (_, value) => {
    const isObject = typeof value === "object" && value !== null && !Array.isArray(value);
    return isObject ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value;
  });
}

function hash(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}
