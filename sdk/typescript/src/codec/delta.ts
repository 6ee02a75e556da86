// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Differences between two versions of a state, in the format of internal/codec/delta/FORMAT.md.

import { type Bytes, commonChunks, join } from "../base/bytes.js";

export const deltaType = "application/vnd.hawser.delta";
const anchor = 16; // bytes in an anchor: a piece of `base` that is searched for in `state` to realign the two after a change
const firstReach = 16; // bytes from a change to the first search anchor; each further anchor is four times as far away
const maxInserted = 1 << 20;
const compareChunk = 4 << 10; // bytes that the runtime compares at once in a long unchanged range
const maxCopies = 1000;
const maxProbes = 1 << 20; // max positions to compare while searching for matches; this many take 0.3 s
const minSearched = 256; // min bytes between two ranges known to be unchanged for the encoder to search between them

/**
 * A range of `size` bytes that a delta copies from the offset `source` of the old state to the
 * offset `target` of the new state.
 */
export interface Copy {
  source: number;
  target: number;
  size: number;
}

/**
 * Returns a delta that turns `base` into `state`, or undefined if they differ too much. It detects
 * insertions, replacements and deletions. Reordered parts are inserted again. It searches only
 * between the `known` copies, which must be in the order of `state`.
 */
export function difference(base: Bytes, state: Bytes, known: readonly Copy[] = []): Bytes | undefined {
  const operations: number[] = [];
  const literals: Bytes[] = [];
  let inserted = 0;
  let at = 0; // the offset in `base` at which the last copied range ended
  let done = 0;
  const probes = { left: maxProbes };
  for (const { source, target, size } of copies(base, state, known, probes)) {
    inserted += target - done;
    const isTooLong = inserted > Math.min(state.length / 2, maxInserted) || literals.length > maxCopies + known.length;
    if (isTooLong || probes.left < 0) return undefined;
    literals.push(state.subarray(done, target));
    if (size > 0 || target > done) operations.push(...uvarint(target - done));
    if (size > 0) operations.push(...uvarint(source >= at ? 2 * (source - at) : 2 * (at - source) - 1), ...uvarint(size));
    at = source + size;
    done = target + size;
  }
  const lengths = [base.length, state.length, inserted, operations.length].flatMap(uvarint);
  const text = join(literals);
  const sum = crc32c(text);
  const head = [0x10, ...lengths, sum >>> 24, (sum >>> 16) & 255, (sum >>> 8) & 255, sum & 255];
  return join([Uint8Array.from(head), Uint8Array.from(operations), text]);
}

/** Applies a delta to `base`. The delta's literals must be uncompressed (format 0x10). */
export function apply(base: Bytes, delta: Bytes): Bytes {
  let at = 1;
  const number = () => {
    let value = 0;
    for (let scale = 1; ; scale *= 128) {
      const byte = delta[at++] ?? 0;
      value += (byte % 128) * scale;
      if (byte < 128) return value;
    }
  };
  const [, size, literals] = [number(), number(), number(), number()];
  const state = new Uint8Array(size);
  let made = 0;
  const add = (part: Bytes) => {
    state.set(part, made);
    made += part.length;
  };
  let inserted = delta.length - literals;
  const end = inserted;
  let copied = 0;
  for (at += 4; at < end;) {
    const insert = number();
    add(delta.subarray(inserted, inserted + insert));
    inserted += insert;
    if (made === size) break;
    const skip = number();
    const same = number();
    copied += skip % 2 ? -(skip + 1) / 2 : skip / 2;
    add(base.subarray(copied, copied + same));
    copied += same;
  }
  return state;
}

/**
 * Yields the ranges that a delta copies from `base`: those in `known`, and those that a search
 * finds between them. The last range is empty and marks the end of `state`.
 */
function* copies(base: Bytes, state: Bytes, known: readonly Copy[], probes: { left: number }): Generator<Copy> {
  let from = 0;
  let to = 0;
  for (const copy of [...known, { source: base.length, target: state.length, size: 0 }]) {
    if (known.length === 0 || Math.min(copy.source - from, copy.target - to) >= minSearched) {
      const [before, after] = [base.subarray(from, copy.source), state.subarray(to, copy.target)];
      for (let at = 0, done = 0; done < after.length;) {
        const { start, insert, same } = nextCopy(before, at, after, done, probes);
        if (same > 0) yield { source: from + start, target: to + done + insert, size: same };
        at = start + same;
        done += insert + same;
      }
    }
    yield copy;
    from = copy.source + copy.size;
    to = copy.target + copy.size;
  }
}

/**
 * Finds the next range of `base` that also occurs in `state`. Returns the range's offset in `base`
 * (`start`), its length (`same`), and the number of new bytes of `state` that precede it
 * (`insert`).
 */
function nextCopy(base: Bytes, at: number, state: Bytes, done: number, probes: { left: number }) {
  const same = commonPrefix(base, at, state, done);
  if (same > 0) return { start: at, insert: 0, same };
  for (let reach = firstReach; at + reach + anchor <= base.length; reach *= 4) {
    const found = find(state, base.subarray(at + reach, at + reach + anchor), done, done + 2 * reach, probes);
    if (found < 0) continue;
    const before = commonSuffix(base, at, at + reach, state, done, found);
    return {
      start: at + reach - before,
      insert: found - before - done,
      same: before + commonPrefix(base, at + reach, state, found),
    };
  }
  // The search found no match. The unchanged bytes after the change may be too few for the search,
  // so copy the suffix that `base` and `state` share.
  const rest = commonSuffix(base, at, base.length, state, done, state.length);
  return { start: base.length - rest, insert: state.length - done - rest, same: rest };
}

/** Returns the first index of `wanted` between `from` and `to`, or -1. */
function find(state: Bytes, wanted: Bytes, from: number, to: number, probes: { left: number }): number {
  for (let i = state.indexOf(wanted[0] as number, from); i >= 0 && i <= to; i = state.indexOf(wanted[0] as number, i + 1)) {
    if (probes.left-- < 0) return -1;
    if (i + wanted.length <= state.length && commonPrefix(wanted, 0, state, i) === wanted.length) return i;
  }
  return -1;
}

/** Returns the length of the common prefix of a[i:] and b[j:]. */
function commonPrefix(a: Bytes, i: number, b: Bytes, j: number): number {
  const max = Math.min(a.length - i, b.length - j);
  const first = Math.min(max, compareChunk);
  let same = 0;
  while (same < first && a[i + same] === b[j + same]) same++;
  if (same === compareChunk) same += commonChunks(a.subarray(i + same), b.subarray(j + same), compareChunk);
  while (same < max && a[i + same] === b[j + same]) same++;
  return same;
}

/** Returns the length of the common suffix of a[i:aEnd] and b[j:bEnd]. */
function commonSuffix(a: Bytes, i: number, aEnd: number, b: Bytes, j: number, bEnd: number): number {
  const max = Math.min(aEnd - i, bEnd - j);
  let same = 0;
  while (same < max && a[aEnd - same - 1] === b[bEnd - same - 1]) same++;
  return same;
}

function uvarint(number: number): number[] {
  const out: number[] = [];
  for (; number > 127; number = Math.floor(number / 128)) out.push((number % 128) + 128);
  out.push(number);
  return out;
}

const table = Uint32Array.from({ length: 256 }, (_, crc) => {
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  return crc;
});

function crc32c(data: Bytes): number {
  let crc = -1;
  for (let i = 0; i < data.length; i++) crc = (table[(crc ^ (data[i] as number)) & 255] as number) ^ (crc >>> 8);
  return ~crc;
}
