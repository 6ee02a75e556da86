// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Where checkpoints belong, in the words of LangGraph and of Hawser. Python has the same names.

import { createHash } from "node:crypto";
import type { RunnableConfig } from "@langchain/core/runnables";
import type { Hawser } from "hawserdb";
import { segmentOf } from "hawserdb/adapter";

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
  async agent(hawser: Hawser, prefix: string): Promise<string> {
    const name = await below(hawser, prefix, this.thread);
    return this.ns ? below(hawser, name, this.ns) : name;
  }
}

/** Returns the place that a config is about. */
export function placeOf(config: RunnableConfig): Place {
  const { thread_id: thread, checkpoint_ns: ns } = config.configurable ?? {};
  if (thread === undefined || thread === null || thread === "") {
    throw new TypeError('the config needs a thread: { configurable: { thread_id: "..." } }');
  }
  return new Place(String(thread), ns || "");
}

/** Returns ids as texts. It refuses an empty id, and a single one, whose letters would be taken as ids. */
export function many(ids: unknown[], what: string): string[] {
  if (typeof ids === "string") throw new TypeError(`${what} is a list of ids: write [${JSON.stringify(ids)}]`);
  return Array.from(ids, (id) => idOf(id, `an id in ${what}`));
}

/** Returns an id as text, and refuses an empty one. */
export function idOf(id: unknown, what: string): string {
  if (id === undefined || id === null || id === "") throw new TypeError(`${what} is ${JSON.stringify(id)}: name one`);
  return String(id);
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

/** Returns the name for a text below another name. */
async function below(hawser: Hawser, parent: string, text: string): Promise<string> {
  const name = `${parent}/${short(text)}`;
  if (!name.endsWith(" ")) return name;
  // Nodes refuse a new name that ends in a space, but agents that have such a name stay usable.
  for await (const { version } of hawser.agents({ prefix: name })) if (version) return name;
  return `${name.slice(0, -1)}%20`;
}
