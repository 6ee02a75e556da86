// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Encodes and decodes only the parts of a JSON state that have changed.
//
// The layout of a state records where its parts are in its JSON. Small objects near the root are
// records, whose fields have layouts of their own. Every other large value is a sequence of blocks,
// and a block is a run of items with a snapshot of their contents. The encoder copies the JSON of a
// block that still matches its snapshot, and encodes the remaining items.

import { type Bytes, join } from "../base/bytes.js";
import type { Copy } from "./delta.js";
import { hasToJson, isDate, matches, type Snapshot, takeSnapshot } from "./snapshot.js";
import { parse, stringify } from "./state.js";

/** The limits of layouts. Tests lower them. */
export const limits = {
  /** The bytes of JSON below which encoding a value is cheaper than tracking it. */
  minSize: 4 << 10,
  /** The bytes of JSON that a block should not exceed. */
  blockSize: 32 << 10,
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
  /** The items of an array, the alternating keys and values of another object, or a single other value. */
  members: unknown[];
  snapshot: Snapshot | undefined;
  /** The length in bytes of this block's JSON, without the comma that follows it. */
  size: number;
  /**
   * Whether `decodeChanges` parsed this block's values from JSON. Such values are plain data and
   * share no objects.
   */
  isDecoded: boolean;
}

/** The JSON of an empty container, or "" for a single value. */
type Brackets = "[]" | "{}" | "";
type Sequence = { kind: "sequence"; size: number; brackets: Brackets; blocks: Block[] };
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
  return { data: join(writer.parts), layout, copies: writer.copies };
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
      const entries = isObject(value) ? Object.entries(value).filter(([, item]) => item !== undefined) : undefined;
      const sequence = old?.kind === "sequence" ? old : undefined;
      if (entries && entries.length <= limits.maxFields && depth < maxDepth) {
        layout = this.#record(entries, old?.kind === "record" ? old.fields : undefined, oldStart, depth);
      } else if (entries) layout = this.#sequence("{}", entries.flat(), sequence, oldStart);
      else if (Array.isArray(value)) layout = this.#sequence("[]", value, sequence, oldStart);
      else layout = this.#sequence("", [value], sequence, oldStart);
    }
    const size = this.#size - start;
    if (size < limits.minSize) return { kind: "small", size };
    const untracked = { members: [], snapshot: undefined, size, isDecoded: false };
    return layout ?? { kind: "sequence", size, brackets: "", blocks: [untracked] };
  }

  #record(entries: [string, unknown][], old: Fields | undefined, oldStart: number, depth: number): Layout {
    const start = this.#size;
    const fields: Fields = new Map();
    for (const [key, value] of entries) {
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
    this.#text(brackets.charAt(0));
    let done = 0;
    for (const [index, offset, block] of unchanged(members, known, stride(brackets))) {
      this.#blocks(brackets, members, done, index, blocks);
      this.#copy(offset, block.size, blocks.length > 0);
      const joined = index === done && joinBlocks(blocks.at(-1), block);
      if (joined) blocks.pop();
      blocks.push(joined || block);
      done = index + block.members.length;
    }
    this.#blocks(brackets, members, done, members.length, blocks);
    this.#text(brackets.charAt(1));
    return { kind: "sequence", size: this.#size - start, brackets, blocks };
  }

  /**
   * Encodes the members in the range [from, to) in groups, and appends one block per group to
   * `blocks`. The JSON size of each block determines the number of items in the next.
   */
  #blocks(brackets: Brackets, members: unknown[], from: number, to: number, blocks: Block[]): void {
    for (let done = from, count = limits.firstItems; done < to;) {
      const length = Math.min(count * stride(brackets), to - done);
      const run = Array.from({ length }, (_, i) => members[done + i]);
      const container = brackets === "{}" ? objectOf(run) : run.map((item, i) => withKey(item, String(done + i)));
      const text = encoder.encode(stringify(container, "state"));
      if (blocks.length > 0) this.#text(",");
      this.#append(text.subarray(1, -1));
      blocks.push({ members: run, snapshot: takeSnapshot(run), size: text.length - 2, isDecoded: false });
      done += length;
      count = Math.max(Math.min(Math.floor((count * limits.blockSize) / text.length), 4 * count, maxItems), 1);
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

function isObject(value: unknown): value is object {
  return Object.prototype.toString.call(value) === "[object Object]" && !Array.isArray(value);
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
  return Object.fromEntries(Array.from({ length: members.length / 2 }, (_, i) => [members[2 * i], members[2 * i + 1]]));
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
 * block, and at the next occurrence of the block's first member.
 */
function unchanged(members: unknown[], known: Placed[], step: number): [index: number, ...Placed][] {
  const found: [number, ...Placed][] = [];
  let index = 0;
  const accept = ([offset, block]: Placed): boolean => {
    if (!block.snapshot || !matches(block.snapshot, members, index)) return false;
    found.push([index, offset, block]);
    index += block.members.length;
    return true;
  };
  known.every(accept);
  const candidates = new Map<unknown, Placed[]>();
  for (const entry of known.slice(found.length).reverse()) {
    const first = entry[1].members[0];
    if (!candidates.get(first)?.push(entry)) candidates.set(first, [entry]);
  }
  while (candidates.size > 0 && index < members.length) {
    const entry = candidates.get(members[index])?.pop();
    if (!entry || !accept(entry)) index += step;
  }
  return found;
}

/** Returns two adjacent blocks as one, or undefined if they must remain separate. */
function joinBlocks(first: Block | undefined, second: Block): Block | undefined {
  if (!first?.snapshot || !second.snapshot || first.isDecoded !== second.isDecoded) return undefined;
  const size = first.size + 1 + second.size;
  if (size > limits.blockSize) return undefined;
  return { ...first, members: first.members.concat(second.members), snapshot: first.snapshot.concat(second.snapshot), size };
}

/**
 * Returns what `parse` returns for the value at `start`, and a layout that refers to the result. The
 * result shares the items of unchanged blocks with the result of the previous call.
 */
export function decodeChanges(data: Bytes, layout: Layout, start = 0): [value: unknown, layout: Layout] {
  const text = (offset: number, size: number) => decoder.decode(data.subarray(offset, offset + size));
  if (layout.kind === "small") return [parse(text(start, layout.size)), layout];
  if (layout.kind === "record") {
    const fields: Fields = new Map();
    const entries = Array.from(layout.fields, ([key, [offset, field]]) => {
      const [value, decoded] = decodeChanges(data, field, start + offset);
      fields.set(key, [offset, decoded]);
      return [key, value];
    });
    return [Object.fromEntries(entries), { ...layout, fields }];
  }
  const { brackets } = layout;
  const blocks = placed(layout, start).map(([offset, block]): Block => {
    if (block.isDecoded && block.snapshot && matches(block.snapshot, block.members, 0, true)) return block;
    const json = text(offset, block.size);
    const members = brackets === "{}" ? Object.entries(parse(`{${json}}`) as object).flat() : (parse(`[${json}]`) as unknown[]);
    return { members, snapshot: takeSnapshot(members), size: block.size, isDecoded: true };
  });
  const members: unknown[] = [];
  for (const block of blocks) for (const member of block.members) members.push(member);
  return [brackets === "{}" ? objectOf(members) : brackets ? members : members[0], { ...layout, blocks }];
}

/** Returns the approximate bytes of memory that a layout uses, without the objects of the state. */
export function memoryOf(layout: Layout): number {
  let bytes = 0;
  if (layout.kind === "record") for (const [, field] of layout.fields.values()) bytes += overhead + memoryOf(field);
  if (layout.kind === "sequence") {
    for (const { members, snapshot } of layout.blocks) bytes += overhead + 8 * (members.length + (snapshot?.length ?? 0));
  }
  return bytes;
}
