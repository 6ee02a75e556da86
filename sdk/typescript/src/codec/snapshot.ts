// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Detects in-place changes of JSON values without encoding or copying them.

/**
 * Lists some values and everything within them, depth first. An object is followed by its number of
 * members and then by the members: the items of an array, or the alternating keys and values of
 * another object. A date is followed by its time.
 */
export type Snapshot = unknown[];

const maxDepth = 64;
const isOwn = Object.prototype.hasOwnProperty; // V8 optimizes calls of hasOwnProperty within a for-in loop

type Fields = Record<string, unknown>;

/** Reports whether a value has a `toJSON` method, whose result can change at any time. */
export function hasToJson(value: unknown): value is { toJSON(key: string): unknown } {
  return typeof value === "object" && value !== null && typeof (value as Fields).toJSON === "function";
}

/** Reports whether a value is a date whose JSON depends only on its time. */
export function isDate(value: unknown): value is Date {
  return value instanceof Date && value.toJSON === Date.prototype.toJSON && value.toISOString === Date.prototype.toISOString;
}

/**
 * Returns a snapshot with which later changes to `values` can be detected. Returns `undefined` if
 * the snapshot could miss a change. The values must not be circular.
 */
export function takeSnapshot(values: readonly unknown[]): Snapshot | undefined {
  const snapshot: Snapshot = [];
  const add = (value: unknown, depth: number): boolean => {
    snapshot.push(value);
    if (typeof value !== "object" || value === null) return true;
    if (hasToJson(value)) return isDate(value) && snapshot.push(value.getTime()) > 0;
    if (depth > maxDepth) return false;
    if (Array.isArray(value)) {
      snapshot.push(value.length);
      return value.every((item) => add(item, depth + 1));
    }
    const keys = Object.keys(value);
    snapshot.push(keys.length);
    return keys.every((key) => snapshot.push(key) && add((value as Fields)[key], depth + 1));
  };
  return values.every((value) => add(value, 0)) ? snapshot : undefined;
}

/**
 * Reports whether the elements of `values`, starting at the index `first`, are still the values
 * that `snapshot` recorded. With `isWritable`, a frozen or sealed object counts as changed.
 */
export function matches(snapshot: Snapshot, values: readonly unknown[], first: number, isWritable = false): boolean {
  let at = 0;
  for (let index = first; at >= 0 && at < snapshot.length; index++) {
    at = index < values.length ? match(snapshot, at, values[index], isWritable) : -1;
  }
  return at >= 0;
}

/** Compares a value with the snapshot at the offset `start`. Returns the offset after the value, or -1 if they differ. */
function match(snapshot: Snapshot, start: number, value: unknown, isWritable: boolean): number {
  let at = start;
  if (!Object.is(snapshot[at++], value)) return -1;
  if (typeof value !== "object" || value === null) return at;
  if (hasToJson(value)) return isDate(value) && snapshot[at++] === value.getTime() ? at : -1;
  if (value instanceof Date || (isWritable && !Object.isExtensible(value))) return -1;
  if (Array.isArray(value)) {
    if (snapshot[at++] !== value.length) return -1;
    for (let i = 0; at >= 0 && i < value.length; i++) at = match(snapshot, at, value[i], isWritable);
    return at;
  }
  let remaining = snapshot[at++] as number;
  // Unlike Object.keys, this loop allocates nothing.
  for (const key in value) {
    if (!isOwn.call(value, key)) continue;
    if (remaining-- === 0 || snapshot[at++] !== key) return -1;
    at = match(snapshot, at, (value as Fields)[key], isWritable);
    if (at < 0) return -1;
  }
  return remaining === 0 ? at : -1;
}
