// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The states that a `serve` worker keeps between the claims and the votes of its agents.

import type { SaveCache } from "../codec/save-cache.js";
import type { Base } from "../store/agent.js";

/** The limits of kept states, in bytes. Tests change them. */
export const keptLimits = {
  /** The max memory of the states that one worker keeps. */
  maxBytes: 64 << 20,
  /** The largest state that a worker lets the node send with each grant. */
  maxGranted: 16 << 10,
};
const overhead = 4 << 10; // bytes that count for an agent, apart from its state

/**
 * The last version of an agent that a worker has saved or loaded. The agent may have a newer version, and a restore of
 * the cluster reuses version numbers, so only the hash identifies the state.
 */
export interface Kept<Votes = unknown> {
  version: number;
  /** Holds the stored bytes as its base. It contains no object that the program can reach. */
  cache: SaveCache;
  /** The data of the agent's votes, and its size in bytes. A claim discards it. */
  votes?: { data: Votes; bytes: number };
}

/** Returns the stored bytes of a kept state and their hash. */
export async function baseOf(kept: Kept | undefined): Promise<Base | undefined> {
  const data = kept?.cache.base;
  if (!kept || !data) return undefined;
  return { version: kept.version, data, sha256: (await kept.cache.sha256(data)).toHex() };
}

/** Keeps the most recently used states of one call of `serve`. */
export class KeptStates<Votes = unknown> {
  /** The states by agent, least recently kept first. */
  readonly #states = new Map<string, { kept: Kept<Votes>; bytes: number }>();
  #bytes = 0;

  get(agent: string): Kept<Votes> | undefined {
    return this.#states.get(agent)?.kept;
  }

  /** Replaces an agent's state, and forgets the oldest states beyond the limit. */
  keep(agent: string, kept: Kept<Votes>): void {
    const { cache, votes } = kept;
    const size = () => overhead + cache.ownBytes + cache.stringBytes + (votes?.bytes ?? 0);
    this.#forget(agent);
    if (size() > keptLimits.maxBytes) cache.dropLayout();
    const bytes = size();
    if (bytes > keptLimits.maxBytes) return;
    this.#states.set(agent, { kept, bytes });
    this.#bytes += bytes;
    for (const oldest of this.#states.keys()) {
      if (this.#bytes <= keptLimits.maxBytes) return;
      this.#forget(oldest);
    }
  }

  #forget(agent: string): void {
    this.#bytes -= this.#states.get(agent)?.bytes ?? 0;
    this.#states.delete(agent);
  }
}
