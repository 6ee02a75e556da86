// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Records the contents of JSON values, to compare or copy them later without encoding or parsing.

/**
 * Lists some values and everything within them, depth first. An array is its marker, its length and its
 * items. Another object is its marker, its number of keys, and its alternating keys and values. A date is
 * its marker and its time.
 *
 * Invariant: a snapshot contains only primitives, so nothing that a program does can change it.
 */
export type Snapshot = readonly unknown[];

const arrayMarker = Symbol("array");
const objectMarker = Symbol("object");
const dateMarker = Symbol("date");
const maxDepth = 64;
const maxSampled = 16; // characters of a string that its fingerprint depends on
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

/** Reports whether JSON represents a value by its keys, unless the value has a `toJSON` method. */
export function isObject(value: unknown): value is object {
  return Object.prototype.toString.call(value) === "[object Object]" && !Array.isArray(value);
}

/**
 * Returns a snapshot of `values`, or `undefined` if their JSON depends on more than a snapshot can
 * record. The values must be valid for `stringify`.
 */
export function takeSnapshot(values: readonly unknown[]): Snapshot | undefined {
  const snapshot: unknown[] = [];
  const add = (value: unknown, depth: number): boolean => {
    if (typeof value !== "object" || value === null) return snapshot.push(value) > 0;
    if (hasToJson(value)) return isDate(value) && snapshot.push(dateMarker, value.getTime()) > 0;
    if (depth > maxDepth) return false;
    if (Array.isArray(value)) {
      snapshot.push(arrayMarker, value.length);
      return value.every((item) => add(item, depth + 1));
    }
    const keys = Object.keys(value);
    if (keys[0] === "rawJSON") return false; // a result of JSON.rawJSON has the same contents, and another JSON
    snapshot.push(objectMarker, keys.length);
    return keys.every((key) => snapshot.push(key) && add((value as Fields)[key], depth + 1));
  };
  return values.every((value) => add(value, 0)) ? snapshot : undefined;
}

/** Reports whether the elements of `values`, starting at the index `first`, have the contents that `snapshot` recorded. */
export function matches(snapshot: Snapshot, values: readonly unknown[], first: number): boolean {
  let at = 0;
  for (let index = first; at >= 0 && at < snapshot.length; index++) {
    at = index < values.length ? match(snapshot, at, values[index]) : -1;
  }
  return at >= 0;
}

/** Compares a value with the snapshot at the offset `start`. Returns the offset after the value, or -1 if they differ. */
function match(snapshot: Snapshot, start: number, value: unknown): number {
  const recorded = snapshot[start];
  if (typeof value !== "object" || value === null) return recorded === value ? start + 1 : -1;
  let at = start + 2;
  if (hasToJson(value)) return recorded === dateMarker && isDate(value) && snapshot[start + 1] === value.getTime() ? at : -1;
  if (Array.isArray(value)) {
    if (recorded !== arrayMarker || snapshot[start + 1] !== value.length) return -1;
    for (let i = 0; at >= 0 && i < value.length; i++) at = match(snapshot, at, value[i]);
    return at;
  }
  if (recorded !== objectMarker || !isObject(value)) return -1;
  let remaining = snapshot[start + 1] as number;
  // Unlike Object.keys, this loop allocates nothing.
  for (const key in value) {
    if (!isOwn.call(value, key)) continue;
    if (remaining-- === 0 || snapshot[at++] !== key) return -1;
    at = match(snapshot, at, (value as Fields)[key]);
    if (at < 0) return -1;
  }
  return remaining === 0 ? at : -1;
}

/** Appends new copies of the recorded values to `values`. The snapshot must be one of parsed JSON. */
export function rebuild(snapshot: Snapshot, values: unknown[]): void {
  let at = 0;
  const next = (): unknown => {
    const recorded = snapshot[at++];
    if (typeof recorded !== "symbol") return recorded;
    const count = snapshot[at++] as number;
    if (recorded === arrayMarker) {
      const items: unknown[] = [];
      for (let i = 0; i < count; i++) items.push(next());
      return items;
    }
    const object: Fields = {};
    for (let i = 0; i < count; i++) setField(object, snapshot[at++] as string, next());
    return object;
  };
  while (at < snapshot.length) values.push(next());
}

/** Adds a field as `JSON.parse` does, also if it has the name of an inherited property such as `__proto__`. */
export function setField(object: Fields, key: string, value: unknown): void {
  if (key in object) Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });
  else object[key] = value;
}

/** Returns a primitive that is equal for values with equal contents, and usually differs for other values. */
export function fingerprint(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  let hash = 0;
  let left = 4 * maxDepth; // values to visit, because `value` may be circular
  const mix = (number: number) => {
    hash = (Math.imul(hash, 31) + number) | 0;
  };
  const add = (item: unknown): void => {
    if (typeof item === "number") mix(Math.abs(item) < 1 ? item * 2 ** 30 : item);
    else if (typeof item === "string") {
      mix(item.length);
      for (let i = item.length - 1, step = Math.ceil(item.length / maxSampled); i >= 0; i -= step) mix(item.charCodeAt(i));
    } else if (Array.isArray(item)) {
      for (let i = 0; i < item.length && left-- > 0; i++) add(item[i]);
    } else if (isObject(item) && !hasToJson(item)) {
      for (const field of Object.values(item)) if (left-- > 0) add(field);
    }
  };
  add(value);
  return hash;
}
