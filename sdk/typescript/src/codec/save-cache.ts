// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Remembers the last save of a handle, so that the next save encodes, hashes and sends only the changes.

import type { Hash } from "node:crypto";
import { type Bytes, commonChunks, sha256 } from "../base/bytes.js";
import { builtin } from "../base/runtime.js";
import { type Copy, difference } from "./delta.js";
import { decodeChanges, encodeChanges, type Layout, memoryOf } from "./layout.js";
import { decode, type Encoded, encode, json } from "./state.js";

/** The limits of caches, in bytes. Tests lower them. */
export const cacheLimits = {
  /** The largest state that is cached. */
  maxState: 64 << 20,
  /** The smallest and the largest state in which a save to a remote node searches for unchanged bytes. */
  minSearched: 16 << 10,
  maxSearched: 16 << 20,
  /** The max total size of all save caches in the process, apart from pinned contents. */
  maxBytes: 256 << 20,
  /**
   * The size of the chunks in which two states are compared, to find a common prefix that need not
   * be hashed again.
   */
  hashChunk: 16 << 10,
};

const none: Bytes = new Uint8Array(0);
const nodeCrypto = builtin?.("node:crypto");

type Pinned = "nothing" | "base" | "all";

/** The cache of one handle. It never affects the bytes that are saved. */
export class SaveCache {
  /** The state against which the next delta is computed. */
  base: Bytes | undefined;
  /**
   * The JSON of the last encoded state, its layout, and the ranges that it shares with the JSON of
   * the state before it.
   */
  #encoded: { data: Bytes; layout: Layout; previous: Bytes; copies: Copy[] } | undefined;
  /** The last state that was hashed, and the unfinished hash of its first `size` bytes. */
  #hashed: { data: Bytes; size: number; hash: Hash } | undefined;
  #entry: BudgetEntry | undefined;
  #pinned: Pinned = "nothing";

  /**
   * Protects contents from eviction, because a runner holds them anyway, so that an eviction would free nothing.
   * `base` protects the stored bytes. `all` also protects the layout, which refers to the objects of the state.
   */
  pin(pinned: Pinned): void {
    this.#pinned = pinned;
    this.#account();
  }

  /** Forgets everything that is not pinned. */
  evict(): void {
    if (this.#pinned === "nothing") this.base = this.#hashed = undefined;
    if (this.#pinned !== "all") this.#encoded = undefined;
  }

  /** Returns the same result as `encode`. */
  encode(state: unknown): Encoded {
    if (state instanceof ArrayBuffer || ArrayBuffer.isView(state)) return encode(state);
    const previous = this.#encoded?.data ?? none;
    let result: ReturnType<typeof encodeChanges>;
    try {
      result = encodeChanges(state, previous, this.#encoded?.layout);
    } catch {
      return encode(state); // fall back to the plain encoder, whose error names the path of the invalid value
    }
    const { data, layout, copies } = result;
    if (layout.kind === "small") this.#encoded = { data: none, layout, previous: none, copies: [] };
    else this.#encoded = data.length <= cacheLimits.maxState ? { data, layout, previous, copies } : undefined;
    this.#account();
    return { data, type: json };
  }

  /**
   * Decodes a state. If `data` is the latest result of `encode`, the decoded state reuses the
   * unchanged items of the previously decoded state.
   */
  decode({ data, type }: Encoded): unknown {
    const last = this.#encoded;
    if (last?.data !== data) return decode(data, type);
    const [state, layout] = decodeChanges(data, last.layout);
    last.layout = layout;
    this.#account();
    return state;
  }

  /**
   * Returns the SHA-256 of a state. If the state shares a long prefix with the previous one, it
   * continues a stored hash of that prefix instead of starting again.
   */
  async sha256(data: Bytes): Promise<Uint8Array> {
    const last = this.#hashed;
    const { maxState, hashChunk } = cacheLimits;
    const same = this.base && data.length <= maxState ? commonChunks(last?.data ?? this.base, data, hashChunk) : 0;
    this.#hashed = undefined;
    // Hash from the start; `sha256` moves large states to another thread.
    if (!nodeCrypto || same <= data.length / 2) return sha256(data);
    const resumed = last && last.size <= same ? last : { size: 0, hash: nodeCrypto.createHash("sha256") };
    resumed.hash.update(data.subarray(resumed.size, same));
    this.#hashed = { data, size: same, hash: resumed.hash };
    this.#account();
    return resumed.hash.copy().update(data.subarray(same)).digest();
  }

  /**
   * Returns a delta from `base` to `data`. If `maySearch` is false, it returns a delta only if
   * `encode` has already found ranges that `data` shares with `base`.
   */
  delta(data: Bytes, maySearch: boolean): Bytes | undefined {
    const last = this.#encoded;
    const copies = last?.data === data && last.previous === this.base ? last.copies : [];
    return this.base && (maySearch || copies.length > 0) ? difference(this.base, data, copies) : undefined;
  }

  /**
   * Remembers `data` as the base of the next save's delta. It keeps nothing if the state is too
   * large, or if no delta could be computed from it.
   */
  keep(data: Bytes | undefined, maySearch: boolean): void {
    const last = this.#encoded;
    const isEncoded = last !== undefined && last.data === data;
    if (last?.data !== none) this.#encoded = isEncoded ? { ...last, previous: none, copies: [] } : undefined;
    this.base = data && (maySearch || isEncoded) && data.length <= cacheLimits.maxState ? data : undefined;
    if (this.#hashed?.data !== this.base) this.#hashed = undefined;
    this.#account();
  }

  /** Returns the approximate bytes that an eviction would free. */
  #evictableBytes(): number {
    if (this.#pinned === "all") return 0;
    const last = this.#encoded;
    // The size of the encoded state also stands for its objects, which the layout keeps alive.
    const states = [last?.data, last?.previous];
    if (this.#pinned === "nothing") states.push(this.base, this.#hashed?.data);
    let bytes = last ? memoryOf(last.layout) : 0;
    for (const data of new Set(states)) bytes += data?.length ?? 0;
    return bytes;
  }

  #account(): void {
    const bytes = this.#evictableBytes();
    if (bytes === 0 && !this.#entry) return;
    // Some worker runtimes lack WeakRef. There, the cache of an unused handle stays until it is evicted.
    this.#entry ??= { bytes: 0, cache: typeof WeakRef === "function" ? new WeakRef(this) : { deref: () => this } };
    charge(this.#entry, bytes);
  }
}

interface BudgetEntry {
  bytes: number;
  cache: { deref(): SaveCache | undefined };
}

// The caches that hold a state, least recently used first. A cache that was garbage collected still
// counts toward the memory limit until it becomes the first entry.
const entries = new Set<BudgetEntry>();
let totalBytes = 0;

/** Records the bytes that a cache uses now, and evicts the least recently used caches if all together exceed their limit. */
function charge(entry: BudgetEntry, bytes: number): void {
  totalBytes += bytes - entry.bytes;
  entry.bytes = bytes;
  entries.delete(entry);
  if (bytes > 0) entries.add(entry);
  for (const oldest of entries) {
    if (totalBytes <= cacheLimits.maxBytes) return;
    totalBytes -= oldest.bytes;
    oldest.bytes = 0;
    entries.delete(oldest);
    oldest.cache.deref()?.evict();
  }
}
