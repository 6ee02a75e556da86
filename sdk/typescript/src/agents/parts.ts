// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds and patches the parts of a state: the arrays and objects that a step can hold.

import { encode, isSame } from "../codec/state.js";

/** An array or an object in a state. */
export interface Part {
  value: object;
  path: string;
  /** A shallow copy, because a replaced part can share inner parts with the new state. */
  content: Map<string, unknown>;
  /** Whether the state has the part in several places. */
  isShared: boolean;
}

/** The parts of a state, by their value. */
export type Parts = Map<unknown, Part>;

export const isRecord = (value: unknown): value is Record<string, unknown> =>
  Object.prototype.toString.call(value) === "[object Object]";

const contentOf = (value: object) => new Map<string, unknown>(value instanceof Date ? [["time", +value]] : Object.entries(value));

/** Compares a part with its copy: scalars by value, and inner parts by identity. */
export function hasChanged({ value, content }: Part): boolean {
  const now = contentOf(value);
  return now.size !== content.size || [...now].some(([key, item]) => !Object.is(item, content.get(key)));
}

/** Returns the parts of a state. */
export function partsOf(state: unknown): Parts {
  const found: Parts = new Map();
  const add = (value: unknown, path: string) => {
    if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) return;
    const known = found.get(value);
    if (known) {
      known.isShared = true;
      return;
    }
    const content = contentOf(value);
    found.set(value, { value, path: path || "/", content, isShared: false });
    for (const [key, item] of content) add(item, `${path}/${key}`);
  };
  add(state, "");
  return found;
}

/**
 * Returns a value equal to `next` that reuses the arrays and objects of `old`. A waiting step may hold a reference to
 * them, as in `turn.state.log.push(await turn.receive())`. `parts` are those of the old state.
 */
export function patch(old: unknown, next: unknown, parts: Parts): unknown {
  const part = parts.get(old);
  if (!part) return next;
  if (part.isShared || Object.isFrozen(old)) return unlessEqual(old, next); // a patch would change every place of a shared part
  if (Array.isArray(old) && Array.isArray(next)) {
    for (const [i, item] of next.entries()) old[i] = unlessEqual(old[i], item);
    old.length = next.length;
    return old;
  }
  if (!isRecord(old) || !isRecord(next)) return unlessEqual(old, next);
  for (const key of Object.keys(old)) if (!Object.hasOwn(next, key)) delete old[key];
  for (const [key, item] of Object.entries(next)) {
    const value = Object.hasOwn(old, key) ? patch(old[key], item, parts) : item;
    Object.defineProperty(old, key, { value, enumerable: true, writable: true, configurable: true }); // unlike an assignment, this works for "__proto__" too
  }
  return old;
}

/** Returns `next`, or `old` if both are stored alike. */
function unlessEqual(old: unknown, next: unknown): unknown {
  try {
    return typeof old === "object" && isSame(encode(old), encode(next)) ? old : next;
  } catch {
    return next; // only the enclosing object's toJSON can encode the value
  }
}
