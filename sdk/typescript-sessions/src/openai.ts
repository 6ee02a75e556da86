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

// Labels of the version that a transaction has made, by which a repetition is recognised.
const operationLabel = "openai.operation";
const changeLabel = "openai.change";

/** Where to keep a session. */
export interface HawserSessionOptions {
  /** The cluster; that of `$HAWSER_URL`, or the node on this machine. */
  hawser?: Hawser;
  /** What the name of the agent begins with; `sessions`. */
  prefix?: string;
}

/**
 * A session whose history is an agent of Hawser, `sessions/<sessionId>`.
 *
 * Several processes may use a session at once: what each adds is kept.
 */
export class HawserSession implements SessionHistoryTransactionAwareSession, SessionHistoryRewriteAwareSession {
  readonly #id: string;
  readonly #lines: Lines;

  /** Names a session, which need not exist. */
  constructor(sessionId: string, options: HawserSessionOptions = {}) {
    const { hawser = new Hawser(), prefix = "sessions" } = optionsOf(options);
    this.#id = sessionId;
    this.#lines = new Lines(hawser, nameOf(prefix, sessionId), { beginsEmpty: true });
  }

  /** Returns the id that the session was made with. */
  async getSessionId(): Promise<string> {
    return this.#id;
  }

  /** Returns the history, or the newest items of it, the oldest first. */
  async getItems(limit?: number): Promise<AgentInputItem[]> {
    const lines = (await this.#lines.read()) ?? [];
    return lines.slice(Math.max(lines.length - Math.max(limit ?? lines.length, 0), 0)).map(decode);
  }

  /** Adds items to the history: all or none. */
  async addItems(items: AgentInputItem[]): Promise<void> {
    const added = items.map(encode);
    if (added.length > 0) await this.#lines.change((lines) => [...lines, ...added]);
  }

  /** Removes the newest item, and returns it; `undefined` if there is none. */
  async popItem(): Promise<AgentInputItem | undefined> {
    let popped: string | undefined;
    await this.#lines.change((lines) => {
      popped = lines.at(-1);
      return popped === undefined ? undefined : lines.slice(0, -1);
    });
    return popped === undefined ? undefined : decode(popped);
  }

  /** Deletes the history, with all of its versions. */
  async clearSession(): Promise<void> {
    await this.#lines.delete();
  }

  /** Replaces the history by a shorter one. The versions before stay. */
  async replaceHistoryWithCompaction(items: AgentInputItem[]): Promise<void> {
    const kept = items.map(encode);
    await this.#lines.change(() => kept);
  }

  /** Changes items of the history. */
  async applyHistoryMutations({ mutations }: SessionHistoryRewriteArgs): Promise<void> {
    if (mutations.length === 0) return;
    await this.#lines.change((lines) => applySessionHistoryMutations(lines.map(decode), mutations).map(encode));
  }

  /** Changes the end of the history once, however often and in whichever process it is called for an operation. */
  async applyHistoryTransaction({ operationId, transaction }: SessionHistoryTransactionArgs): Promise<void> {
    if (typeof operationId !== "string" || !operationId.trim()) throw new UserError("a transaction needs an operationId");
    const operation = { [operationLabel]: hash(operationId) };
    const isAppend = transaction.type === "append_items";
    const [end, added] = isAppend ? [[], transaction.items] : [transaction.expectedSuffix, transaction.replacement];
    const [expected, replacement] = [end.map(encode), added.map(encode)];
    const change = hash(JSON.stringify([transaction.type, expected.map(sorted), replacement.map(sorted)]));
    await this.#lines.change(
      async (lines) => {
        const done = await this.#lines.labelsOf(operation);
        if (done && done[changeLabel] !== change) throw new UserError(`operation ${operationId} has made another change`);
        if (done) return undefined;
        const begin = lines.length - expected.length;
        if (begin < 0 || !isDeepStrictEqual(lines.slice(begin).map(sorted), expected.map(sorted))) {
          throw new UserError(`the history of session ${this.#id} does not end as operation ${operationId} expects`);
        }
        return [...lines.slice(0, begin), ...replacement];
      },
      () => ({ ...operation, [changeLabel]: change }),
    );
  }
}

const decode = (line: string): AgentInputItem => JSON.parse(line);

/** Returns an item as a line. Bytes become base64, which the SDK takes as well. */
function encode(item: AgentInputItem): string {
  if (typeof item !== "object" || item === null) throw new TypeError(`an item of a session is an object, not ${item}`);
  return JSON.stringify(item, function (this: Record<string, unknown>, key, value) {
    const given = this[key]; // `value` is what the toJSON of a Buffer has made
    return given instanceof Uint8Array ? Buffer.from(given).toString("base64") : value;
  });
}

/** Returns a line with its keys in order, to compare it. */
function sorted(line: string): string {
  return JSON.stringify(JSON.parse(line), (_, value) => {
    const isObject = typeof value === "object" && value !== null && !Array.isArray(value);
    return isObject ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value;
  });
}

function hash(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}
