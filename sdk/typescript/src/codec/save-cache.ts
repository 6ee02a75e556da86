// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Remembers the last save of a handle, so that the next save encodes, hashes and sends only the changes.

import type { Hash } from "node:crypto";
import { type Bytes, commonChunks, sha256 } from "../base/bytes.js";
import { builtin } from "../base/runtime.js";
import { type Copy, difference } from "./delta.js";
import { decodeChanges, encodeChanges, type Layout, memoryOf, withDecodedBlocks, withoutProgramValues } from "./layout.js";
import { type Codec, decode, type Encoded, encode, isJson, json } from "./state.js";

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

/** Reports whether a state of `size` bytes is within the limits of the search for a delta. */
export function isSearchable(size: number): boolean {
  return size >= cacheLimits.minSearched && size <= cacheLimits.maxSearched;
}

const none: Bytes = new Uint8Array(0);
const nodeCrypto = builtin?.("node:crypto");

/** The cache of one handle. It affects neither the bytes that are saved, nor the values that are decoded. */
export class SaveCache implements Codec {
  /** The state against which the next delta is computed. */
  base: Bytes | undefined;
  /**
   * The JSON of the last encoded state, its layout, and the ranges that it shares with the JSON of
   * the state before it.
   */
  #encoded: { data: Bytes; layout: Layout; previous: Bytes; copies: Copy[] } | undefined;
  /** The last state that was hashed, and the unfinished hash of its first `size` bytes. */
  #hashed: { data: Bytes; size: number; hash: Hash } | undefined;
  #digest: { data: Bytes; sha256: Uint8Array } | undefined;
  #entry: BudgetEntry | undefined;
  #isPinned = false;

  /** Exempts the contents from the process's limit, because a runner or a worker accounts for them. */
  pin(isPinned: boolean): void {
    this.#isPinned = isPinned;
    this.#account();
  }

  /** Forgets the contents. */
  evict(): void {
    this.base = this.#encoded = this.#hashed = this.#digest = undefined;
  }

  /** Returns a pinned copy that keeps no value of the program in memory. */
  copy(): SaveCache {
    const copy = new SaveCache();
    const last = this.#encoded;
    copy.#isPinned = true;
    copy.#encoded = last && { data: last.data, layout: withoutProgramValues(last.layout), previous: none, copies: [] };
    copy.#hashed = this.#hashed;
    copy.#digest = this.#digest;
    copy.keep(this.base, true);
    return copy;
  }

  /** Forgets the layout, and keeps the base. */
  dropLayout(): void {
    this.#encoded = undefined;
    this.#account();
  }

  /** Takes the layout and the hashes of another cache, but not its base, which may be outdated. */
  adopt(other: SaveCache): void {
    const last = other.#encoded;
    this.#encoded = last && { ...last, layout: withDecodedBlocks(last.data, last.layout) };
    this.#hashed = other.#hashed;
    this.#digest = other.#digest;
    this.#account();
  }

  /** Returns the same result as `encode`, and remembers its layout for the save that follows. */
  encodeForSave(state: unknown): Encoded {
    const previous = this.#encoded?.data ?? none;
    const result = this.#encodeChanges(state);
    if (!result) return encode(state);
    const { data, layout, copies } = result;
    if (layout.kind === "small") this.#encoded = { data: none, layout, previous: none, copies: [] };
    else this.#encoded = data.length <= cacheLimits.maxState ? { data, layout, previous, copies } : undefined;
    this.#account();
    return { data, type: json };
  }

  /** Returns the same result as `encode`, and leaves the cache unchanged. */
  encode(state: unknown): Encoded {
    const result = this.#encoded && this.#encodeChanges(state);
    return result ? { data: result.data, type: json } : encode(state);
  }

  /** Returns `undefined` for bytes and for an invalid state. The plain encoder's error names the path of the invalid value. */
  #encodeChanges(state: unknown): ReturnType<typeof encodeChanges> | undefined {
    if (state instanceof ArrayBuffer || ArrayBuffer.isView(state)) return undefined;
    try {
      return encodeChanges(state, this.#encoded?.data ?? none, this.#encoded?.layout);
    } catch {
      return undefined;
    }
  }

  /** Returns the same result as `decode`. Of the latest result of `encodeForSave`, it parses only the changes. */
  decode(data: Bytes, type: string): unknown {
    const last = this.#encoded;
    if (last?.data !== data || !isJson(type)) return decode(data, type);
    const layout = withDecodedBlocks(data, last.layout);
    this.#encoded = { ...last, layout };
    this.#account();
    return decodeChanges(data, layout);
  }

  /**
   * Returns the SHA-256 of a state. If the state shares a long prefix with the previous one, it
   * continues a stored hash of that prefix instead of starting again.
   */
  async sha256(data: Bytes): Promise<Uint8Array> {
    if (this.#digest?.data === data) return this.#digest.sha256;
    const digest = this.#resumeHash(data) ?? (await sha256(data)); // `sha256` moves large states to another thread
    this.#digest = { data, sha256: digest };
    return digest;
  }

  #resumeHash(data: Bytes): Uint8Array | undefined {
    const last = this.#hashed;
    const { maxState, hashChunk } = cacheLimits;
    const same = this.base && data.length <= maxState ? commonChunks(last?.data ?? this.base, data, hashChunk) : 0;
    this.#hashed = undefined;
    if (!nodeCrypto || same <= data.length / 2) return undefined;
    const resumed = last && last.size <= same ? last : { size: 0, hash: nodeCrypto.createHash("sha256") };
    const hash = resumed.hash.copy().update(data.subarray(resumed.size, same)); // another cache may share the stored hash
    this.#hashed = { data, size: same, hash };
    this.#account();
    return hash.copy().update(data.subarray(same)).digest();
  }

  /**
   * Returns a delta from `base` to `data`. If `maySearch` is false, it returns a delta only if
   * `encodeForSave` has already found ranges that `data` shares with `base`.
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
    this.base = data && (maySearch || isEncoded) && data.length <= cacheLimits.maxState ? data : undefined;
    // The layout of another version also saves work, because the two versions share most blocks.
    const isUseful = this.base !== undefined || last?.data === none;
    this.#encoded = last && isUseful ? { ...last, previous: none, copies: [] } : undefined;
    if (this.#digest?.data !== this.base) this.#digest = undefined;
    if (this.#hashed?.data !== this.base) this.#hashed = undefined;
    this.#account();
  }

  /** The approximate bytes of the strings in the layout. The program's state shares them for as long as it exists. */
  get stringBytes(): number {
    return this.#encoded?.data.length ?? 0;
  }

  /** The approximate bytes of the contents, without `stringBytes`. */
  get ownBytes(): number {
    const last = this.#encoded;
    const states = [last?.data, last?.previous, this.base, this.#hashed?.data];
    let bytes = last ? memoryOf(last.layout) : 0;
    for (const data of new Set(states)) bytes += data?.length ?? 0;
    return bytes;
  }

  #account(): void {
    const bytes = this.#isPinned ? 0 : this.ownBytes;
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
