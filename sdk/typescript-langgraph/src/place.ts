// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Where checkpoints belong, in the words of LangGraph and of Hawser. Python has the same names.

import { createHash } from "node:crypto";
import type { RunnableConfig } from "@langchain/core/runnables";
import type { Hawser } from "hawserdb";
import { savable, segmentOf, textOfId } from "hawserdb/adapter";

const longest = 200; // bytes of one segment: an agent's name may have 512
const hashed = "sha256-";

/** A thread, and the graph or subgraph in it. */
export class Place {
  readonly thread: string;
  /** Empty for the graph itself. */
  readonly ns: string;

  constructor(thread: string, ns = "") {
    this.thread = thread;
    this.ns = ns;
  }

  /** Returns a config that names a checkpoint of the place. */
  config(id: string): RunnableConfig & { configurable: Record<string, unknown> } {
    return { configurable: { thread_id: this.thread, checkpoint_ns: this.ns, checkpoint_id: id } };
  }

  /** Returns the name of the agent that holds the place. */
  agent(hawser: Hawser, prefix: string): Promise<string> {
    return savable(hawser, this.path(prefix));
  }

  /** Returns the name that spells the place. The names of a thread's subgraphs are below it. */
  path(prefix: string): string {
    return [prefix, ...[this.thread, this.ns].filter(Boolean).map(short)].join("/");
  }
}

/** Returns the place that a config is about. */
export function placeOf(config: RunnableConfig): Place {
  const { thread_id: thread, checkpoint_ns: ns } = config.configurable ?? {};
  if (thread === undefined || thread === null || thread === "") {
    throw new TypeError('the config needs a thread: { configurable: { thread_id: "..." } }');
  }
  return new Place(textOfId(thread), ns || "");
}

/** Returns ids as texts. It refuses an empty id, and a single one, whose letters would be taken as ids. */
export function many(ids: unknown[], what: string): string[] {
  if (typeof ids === "string") throw new TypeError(`${what} is a list of ids: write [${JSON.stringify(ids)}]`);
  return Array.from(ids, (id) => idOf(id, `an id in ${what}`));
}

/** Returns an id as text, and refuses an empty one. */
export function idOf(id: unknown, what: string): string {
  if (id === undefined || id === null || id === "") throw new TypeError(`${what} is ${JSON.stringify(id)}: name one`);
  return textOfId(id);
}

/** Returns the id of the thread that a segment stands for, empty if the segment may be a hash. */
export function threadIn(segment: string): string {
  return segment.startsWith(hashed) ? "" : decodeURIComponent(segment);
}

/** Returns a text as a segment, or its hash if it cannot be one. */
export function short(text: string): string {
  const name = text.isWellFormed() && segmentOf(text);
  if (name !== false && name.length <= longest) return name;
  const hash = createHash("sha256");
  for (const character of text) {
    const code = character.charCodeAt(0); // half of a character has the three bytes that Python gives it
    hash.update(character.isWellFormed() ? character : Uint8Array.of(0xed, 0x80 | ((code >> 6) & 63), 0x80 | (code & 63)));
  }
  return hashed + hash.digest("hex");
}
