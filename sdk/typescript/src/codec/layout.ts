// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Encodes and decodes only the parts of a JSON state that have changed.
//
// The layout of a state records where its parts are in its JSON. Small objects near the root are
// records, whose fields have layouts of their own. Every other large value is a sequence of blocks,
// and a block is a run of items with a snapshot of their contents. The encoder copies the JSON of a
// block that still matches its snapshot, and encodes the remaining items. The decoder rebuilds the
// items from the snapshots. A layout refers to no object of a state, and never changes.

import { type Bytes, isJoined, join } from "../base/bytes.js";
import type { Copy } from "./delta.js";
import { fingerprint, hasToJson, isDate, isObject, matches, rebuild, type Snapshot, setField, takeSnapshot } from "./snapshot.js";
import { parse, stringify } from "./state.js";

/** The limits of layouts. Tests lower them. */
export const limits = {
  /** The bytes of JSON below which encoding a value is cheaper than tracking it. */
  minSize: 4 << 10,
  /** The bytes of JSON that a block should not exceed. */
  blockSize: 32 << 10,
  /** The lowest such limit, for a sequence with scattered changes. */
  minBlockSize: 1 << 10,
  /**
   * The number of new items that are encoded into the first block, before the size of their JSON is
   * known.
   */
  firstItems: 16,
  /**
   * The maximum number of fields for which an object is tracked field by field, instead of in
   * blocks of items.
   */
  maxFields: 64,
};
const maxItems = 4096; // max items in one block, which is the unit in which changes are detected
const maxDepth = 4; // max nesting depth of the objects that are tracked field by field
const spareSize = 4 << 10; // bytes of a buffer for short texts; a UTF-16 code unit needs at most three
const overhead = 512; // approximate bytes of memory for a block or a field

interface Block {
  /** The number of members: the items of an array, the alternating keys and values of another object, or a single other value. */
  count: number;
  /** The fingerprint of the first member, by which the encoder finds a block that has moved. */
  first: unknown;
  snapshot: Snapshot | undefined;
  /** The length in bytes of this block's JSON, without the comma that follows it. */
  size: number;
  /** Whether the snapshot was taken of parsed JSON. Only then does it equal what a load returns. */
  isDecoded: boolean;
}

/** The JSON of an empty container, or "" for a single value. */
type Brackets = "[]" | "{}" | "";
/** `blockSize` is the bytes of JSON that a new or joined block should not exceed. */
type Sequence = { kind: "sequence"; size: number; brackets: Brackets; blocks: Block[]; blockSize: number };
/** The number of items in the first of several new blocks, and the bytes of JSON that each should not exceed. */
type Sizing = { firstItems: number; blockSize: number };
/**
 * Maps each field of an object to the layout of its value, and to the offset of that value within
 * the object's JSON.
 */
type Fields = Map<string, [offset: number, layout: Layout]>;
type Placed = [offset: number, block: Block];

/**
 * Describes where the parts of a value are within its JSON. `size` is the length of that JSON in
 * bytes.
 */
export type Layout = { kind: "small"; size: number } | { kind: "record"; size: number; fields: Fields } | Sequence;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Returns the state's JSON, its layout, and the ranges that were copied from `previous`, which has
 * the layout `old`. The JSON equals that of `encode`. After any error, the caller must use that function.
 */
export function encodeChanges(state: unknown, previous: Bytes, old?: Layout): { data: Bytes; layout: Layout; copies: Copy[] } {
  const writer = new Writer(previous);
  const layout = writer.write(state, "", old, 0, 0);
  const isUnchanged = layout.size === previous.length && isJoined(writer.parts, previous);
  return { data: isUnchanged ? previous : join(writer.parts), layout, copies: writer.copies };
}

/** Collects the JSON of one state. */
class Writer {
  readonly parts: Uint8Array[] = [];
  readonly copies: Copy[] = [];
  readonly #previous: Bytes;
  #size = 0;
  #spare = new Uint8Array(0);

  constructor(previous: Bytes) {
    this.#previous = previous;
  }

  /**
   * Writes the JSON of `value`, which has the name `key` in its parent. The value at the same path
   * in the previous state has the layout `old`, and its JSON begins at `oldStart`.
   */
  write(value: unknown, key: string, old: Layout | undefined, oldStart: number, depth: number): Layout {
    const start = this.#size;
    let layout: Layout | undefined;
    if (old?.kind === "small" || hasToJson(value)) {
      this.#text(stringify(withKey(value, key), "state"));
    } else {
      // A result of JSON.rawJSON looks like an object with one field, but has another JSON.
      const fields = isObject(value) && !Object.hasOwn(value, "rawJSON") ? membersOf(value) : undefined;
      const sequence = old?.kind === "sequence" ? old : undefined;
      if (fields && fields.length <= 2 * limits.maxFields && depth < maxDepth) {
        layout = this.#record(fields, old?.kind === "record" ? old.fields : undefined, oldStart, depth);
      } else if (fields) layout = this.#sequence("{}", fields, sequence, oldStart);
      else if (Array.isArray(value)) layout = this.#sequence("[]", value, sequence, oldStart);
      else layout = this.#sequence("", [value], sequence, oldStart);
    }
    const size = this.#size - start;
    if (size < limits.minSize) return { kind: "small", size };
    return layout ?? { kind: "sequence", size, brackets: "", blocks: [untracked(size)], blockSize: limits.blockSize };
  }

  #record(members: unknown[], old: Fields | undefined, oldStart: number, depth: number): Layout {
    const start = this.#size;
    const fields: Fields = new Map();
    for (let i = 0; i < members.length; i += 2) {
      const [key, value] = [members[i] as string, members[i + 1]];
      this.#text(`${fields.size > 0 ? "," : "{"}${JSON.stringify(key)}:`);
      const [offset, layout] = old?.get(key) ?? [0];
      fields.set(key, [this.#size - start, this.write(value, key, layout, oldStart + offset, depth + 1)]);
    }
    this.#text(fields.size > 0 ? "}" : "{}");
    return { kind: "record", size: this.#size - start, fields };
  }

  #sequence(brackets: Brackets, members: unknown[], old: Sequence | undefined, oldStart: number): Layout {
    const start = this.#size;
    const blocks: Block[] = [];
    const known = old?.brackets === brackets ? placed(old, oldStart).filter(([, block]) => block.snapshot) : [];
    const found = unchanged(members, known, stride(brackets));
    const { firstItems, blockSize } = limits;
    const sizing = { firstItems, blockSize: old ? nextBlockSize(old, found) : blockSize };
    if (old && sizing.blockSize < blockSize) {
      sizing.firstItems = Math.ceil(((members.length / stride(brackets)) * sizing.blockSize) / old.size);
    }
    this.#text(brackets.charAt(0));
    let done = 0;
    for (const [index, offset, block] of found) {
      this.#blocks(brackets, members, done, index, blocks, sizing);
      this.#copy(offset, block.size, blocks.length > 0);
      const joined = index === done && joinBlocks(blocks.at(-1), block, sizing.blockSize);
      if (joined) blocks.pop();
      blocks.push(joined || block);
      done = index + block.count;
    }
    this.#blocks(brackets, members, done, members.length, blocks, sizing);
    this.#text(brackets.charAt(1));
    return { kind: "sequence", size: this.#size - start, brackets, blocks, blockSize: sizing.blockSize };
  }

  /**
   * Encodes the members in the range [from, to) in groups, and appends one block per group to
   * `blocks`. The JSON size of each block determines the number of items in the next.
   */
  #blocks(brackets: Brackets, members: unknown[], from: number, to: number, blocks: Block[], sizing: Sizing): void {
    for (let done = from, count = sizing.firstItems; done < to;) {
      const length = Math.min(count * stride(brackets), to - done);
      const run = Array.from({ length }, (_, i) => members[done + i]);
      const container = brackets === "{}" ? objectOf(run) : run.map((item, i) => withKey(item, String(done + i)));
      const text = encoder.encode(stringify(container, "state"));
      if (blocks.length > 0) this.#text(",");
      this.#append(text.subarray(1, -1));
      blocks.push(blockOf(run, text.length - 2, false));
      done += length;
      count = Math.max(Math.min(Math.floor((count * sizing.blockSize) / text.length), 4 * count, maxItems), 1);
    }
  }

  #text(text: string): void {
    if (!text) return;
    if (3 * text.length > spareSize) {
      this.#append(encoder.encode(text));
      return;
    }
    // Short texts share a buffer, because allocating an array costs more than encoding them.
    if (3 * text.length > this.#spare.length) this.#spare = new Uint8Array(spareSize);
    const { written } = encoder.encodeInto(text, this.#spare);
    this.#append(this.#spare.subarray(0, written));
    this.#spare = this.#spare.subarray(written);
  }

  #append(part: Uint8Array): void {
    this.parts.push(part);
    this.#size += part.length;
  }

  /**
   * Copies a range of the previous state's JSON to the output. If the range directly follows the
   * last copied range, apart from a comma, the two are recorded as one copy.
   */
  #copy(offset: number, size: number, isAfterComma: boolean): void {
    const last = this.copies.at(-1);
    if (isAfterComma && last && last.target + last.size === this.#size && last.source + last.size + 1 === offset) {
      last.size += 1 + size;
      this.parts[this.parts.length - 1] = this.#previous.subarray(last.source, last.source + last.size);
      this.#size += 1 + size;
      return;
    }
    if (isAfterComma) this.#text(",");
    this.copies.push({ source: offset, target: this.#size, size });
    this.#append(this.#previous.subarray(offset, offset + size));
  }
}

function blockOf(members: unknown[], size: number, isDecoded: boolean): Block {
  return { count: members.length, first: fingerprint(members[0]), snapshot: takeSnapshot(members), size, isDecoded };
}

/** Returns a block whose contents only the JSON records. */
function untracked(size: number): Block {
  return { count: 0, first: undefined, snapshot: undefined, size, isDecoded: false };
}

/** Returns the alternating keys and values that the JSON of an object contains. */
function membersOf(object: object): unknown[] {
  const members: unknown[] = [];
  for (const key of Object.keys(object)) {
    const value = (object as Record<string, unknown>)[key];
    if (value !== undefined) members.push(key, value);
  }
  return members;
}

/**
 * Wraps a value so that its `toJSON` method receives `key` as its argument. That is needed because
 * the value is encoded separately from its parent object or array.
 */
function withKey(value: unknown, key: string): unknown {
  if (!hasToJson(value) || isDate(value)) return value;
  if (value instanceof Date) stringify(value, "state"); // rejects an invalid date
  return { toJSON: () => value.toJSON(key) };
}

/**
 * Returns the number of list elements that represent one item of a container: two (key and value)
 * for an object, and otherwise one.
 */
function stride(brackets: Brackets): number {
  return brackets === "{}" ? 2 : 1;
}

/** Returns the object with the alternating keys and values in `members`. */
function objectOf(members: unknown[]): object {
  const object = {};
  for (let i = 0; i < members.length; i += 2) setField(object, members[i] as string, members[i + 1]);
  return object;
}

/**
 * Returns each block of items with the byte offset of its JSON. `start` is the offset at which the
 * JSON of the enclosing value begins.
 */
function placed({ brackets, blocks }: Sequence, start: number): Placed[] {
  let next = start + brackets.length / 2;
  return blocks.map((block) => {
    const offset = next;
    next += block.size + 1;
    return [offset, block];
  });
}

/**
 * Returns the blocks of the previous state that occur unchanged in `members`, in order, each with
 * its index in `members`. Each block is checked in at most two places: directly after the preceding
 * block, and at the next member with the fingerprint of the block's first member.
 */
function unchanged(members: unknown[], known: Placed[], step: number): [index: number, ...Placed][] {
  const found: [number, ...Placed][] = [];
  let index = 0;
  const accept = ([offset, block]: Placed): boolean => {
    if (!block.snapshot || !matches(block.snapshot, members, index)) return false;
    found.push([index, offset, block]);
    index += block.count;
    return true;
  };
  known.every(accept);
  const candidates = new Map<unknown, Placed[]>();
  for (const entry of known.slice(found.length).reverse()) {
    const { first } = entry[1];
    if (!candidates.get(first)?.push(entry)) candidates.set(first, [entry]);
  }
  while (candidates.size > 0 && index < members.length) {
    const entry = candidates.get(fingerprint(members[index]))?.pop();
    if (!entry || !accept(entry)) index += step;
  }
  return found;
}

/**
 * Returns the block size for a sequence, given the result of `unchanged`. Smaller blocks help if changes in several
 * places cost much of the sequence. Otherwise larger blocks are cheaper, because each block has a fixed cost.
 */
function nextBlockSize(old: Sequence, found: [index: number, ...Placed][]): number {
  const lost = found.reduce((size, [, , block]) => size - block.size - 1, old.size);
  if (found.length === 0 || lost < old.size / 32) return Math.min(2 * old.blockSize, limits.blockSize);
  const isScattered = found.some(([index, , block], i) => index + block.count < (found[i + 1]?.[0] ?? 0));
  return isScattered && lost > old.size / 4 ? Math.max(old.blockSize / 4, limits.minBlockSize) : old.blockSize;
}

/** Returns two adjacent blocks as one, or undefined if they must remain separate. */
function joinBlocks(first: Block | undefined, second: Block, blockSize: number): Block | undefined {
  if (!first?.snapshot || !second.snapshot || first.isDecoded !== second.isDecoded) return undefined;
  const size = first.size + 1 + second.size;
  if (size > blockSize) return undefined;
  return { ...first, count: first.count + second.count, snapshot: first.snapshot.concat(second.snapshot), size };
}

/** Returns a layout in which each block is replaced by the result of `change`. */
function mapBlocks(layout: Layout, start: number, change: (block: Block, offset: number, brackets: Brackets) => Block): Layout {
  if (layout.kind === "small") return layout;
  if (layout.kind === "sequence") {
    return { ...layout, blocks: placed(layout, start).map(([offset, block]) => change(block, offset, layout.brackets)) };
  }
  const fields: Fields = new Map();
  for (const [key, [offset, field]] of layout.fields) fields.set(key, [offset, mapBlocks(field, start + offset, change)]);
  return { ...layout, fields };
}

function textAt(data: Bytes, offset: number, size: number): string {
  return decoder.decode(data.subarray(offset, offset + size));
}

function parseMembers(data: Bytes, offset: number, size: number, brackets: Brackets): unknown[] {
  const text = textAt(data, offset, size);
  return brackets === "{}" ? membersOf(parse(`{${text}}`) as object) : (parse(`[${text}]`) as unknown[]);
}

/** Returns the layout of `data` in which every block is decoded. It parses only the other blocks. */
export function withDecodedBlocks(data: Bytes, layout: Layout): Layout {
  return mapBlocks(layout, 0, (block, offset, brackets) =>
    block.isDecoded ? block : blockOf(parseMembers(data, offset, block.size, brackets), block.size, true),
  );
}

/** Returns a layout without the strings that a program has supplied. A short slice can keep a far larger string in memory. */
export function withoutProgramValues(layout: Layout): Layout {
  return mapBlocks(layout, 0, (block) => (block.isDecoded ? block : untracked(block.size)));
}

/** Returns what `parse` returns for the value at `start`. All of its objects are new. It parses no block that is decoded. */
export function decodeChanges(data: Bytes, layout: Layout, start = 0): unknown {
  if (layout.kind === "small") return parse(textAt(data, start, layout.size));
  const members: unknown[] = [];
  if (layout.kind === "record") {
    for (const [key, [offset, field]] of layout.fields) members.push(key, decodeChanges(data, field, start + offset));
    return objectOf(members);
  }
  const { brackets } = layout;
  for (const [offset, { snapshot, size, isDecoded }] of placed(layout, start)) {
    if (isDecoded && snapshot) rebuild(snapshot, members);
    else for (const member of parseMembers(data, offset, size, brackets)) members.push(member);
  }
  if (brackets === "{}") return objectOf(members);
  return brackets === "[]" ? members : members[0];
}

/** Returns the approximate bytes of memory that a layout uses, without the strings of the state. */
export function memoryOf(layout: Layout): number {
  let bytes = 0;
  if (layout.kind === "record") for (const [, field] of layout.fields.values()) bytes += overhead + memoryOf(field);
  if (layout.kind === "sequence") {
    for (const { snapshot } of layout.blocks) bytes += overhead + 8 * (snapshot?.length ?? 0);
  }
  return bytes;
}
