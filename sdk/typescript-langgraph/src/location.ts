// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Maps LangGraph's threads and subgraphs to agent names. Python uses the same names.

import { createHash } from "node:crypto";
import type { RunnableConfig } from "@langchain/core/runnables";
import type { Hawser } from "hawserdb";
import { isSavedAs, savable, segmentOf, textOfId, textOfSegment } from "hawserdb/adapter";

const maxLength = 200; // max bytes of one name segment; a whole agent name may have 512
const hashed = "sha256-";

/** A thread, and a graph or subgraph in it. */
export class ThreadLocation {
  readonly thread: string;
  /** The checkpoint namespace, which is empty for the root graph. */
  readonly ns: string;

  constructor(thread: string, ns = "") {
    this.thread = thread;
    this.ns = ns;
  }

  /** Returns a LangGraph config that identifies the checkpoint `id` in this thread and subgraph. */
  config(id: string): RunnableConfig & { configurable: Record<string, unknown> } {
    return { configurable: { thread_id: this.thread, checkpoint_ns: this.ns, checkpoint_id: id } };
  }

  /** Returns the name of the agent that stores the checkpoints of this thread or subgraph. */
  agent(hawser: Hawser, prefix: string): Promise<string> {
    return savable(hawser, this.path(prefix));
  }

  /**
   * Returns the canonical agent name for this thread or subgraph. A subgraph's name is the thread's
   * name plus one more segment.
   */
  path(prefix: string): string {
    return [prefix, ...[this.thread, this.ns].filter(Boolean).map(short)].join("/");
  }

  /** Whether `thread` looks like a hash that replaced the real thread id in an agent name. */
  get isHashed(): boolean {
    return this.thread.startsWith(hashed);
  }

  /**
   * Returns this location with its real thread id and namespace in place of their hashes. `hint`
   * supplies the candidates, and a candidate is used only if its hash matches. The check is needed
   * because `hint` comes from a stored state, which may have been copied from another agent.
   */
  resolve(hint: ThreadLocation): ThreadLocation {
    const resolve = (text: string, other: string) => (text.startsWith(hashed) && short(other) === text ? other : text);
    return new ThreadLocation(resolve(this.thread, hint.thread), resolve(this.ns, hint.ns));
  }

  /**
   * Returns the checkpoint metadata with its `thread_id` set to this thread's id. Metadata without
   * a `thread_id` is returned unchanged.
   */
  ownMetadata<T>(metadata: T): T {
    const stored = (metadata as { thread_id?: unknown } | undefined)?.thread_id;
    return stored === undefined || String(stored) === this.thread ? metadata : { ...metadata, thread_id: this.thread };
  }
}

/**
 * Returns the thread and subgraph that the agent with this name stores, or `undefined` if no thread
 * id maps to the name. If the name contains the hash of an id, the result contains that hash, which
 * maps to the same agent as the id.
 */
export function locationAt(prefix: string, name: string): ThreadLocation | undefined {
  const segments = name.slice(prefix.length + 1).split("/");
  const [thread = "", ns = ""] = segments.map(textOfSegment);
  const place = new ThreadLocation(thread, ns);
  return thread && isSavedAs(place.path(prefix), name) ? place : undefined;
}

/** Returns the thread and subgraph that a LangGraph config refers to. */
export function locationOf(config: RunnableConfig): ThreadLocation {
  const { thread_id: thread, checkpoint_ns: ns } = config.configurable ?? {};
  if (thread === undefined || thread === null || thread === "") {
    throw new TypeError('the config requires a thread id: { configurable: { thread_id: "..." } }');
  }
  return new ThreadLocation(textOfId(thread), ns || "");
}

/**
 * Converts a list of ids to strings. It rejects an empty id. It also rejects a string in place of
 * the list, because each character would be taken as an id.
 */
export function many(ids: unknown[], what: string): string[] {
  if (typeof ids === "string") throw new TypeError(`${what} must be a list of ids: write [${JSON.stringify(ids)}]`);
  return Array.from(ids, (id) => idOf(id, `an id in ${what}`));
}

/** Converts an id to a string, and rejects an empty one. */
export function idOf(id: unknown, what: string): string {
  if (id === undefined || id === null || id === "") throw new TypeError(`${what} is required, but is ${JSON.stringify(id)}`);
  return textOfId(id);
}

/** Encodes a string as a name segment, or hashes it if it is too long or malformed. */
export function short(text: string): string {
  const name = text.isWellFormed() && segmentOf(text);
  if (name !== false && name.length <= maxLength) return name;
  const hash = createHash("sha256");
  for (const character of text) {
    const code = character.charCodeAt(0); // encode a lone surrogate as three bytes, as Python does
    hash.update(character.isWellFormed() ? character : Uint8Array.of(0xed, 0x80 | ((code >> 6) & 63), 0x80 | (code & 63)));
  }
  return hashed + hash.digest("hex");
}
