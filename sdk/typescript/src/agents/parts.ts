// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds, traces and patches the parts of a state: the arrays and objects that a step can hold.

import { hasToJson } from "../codec/snapshot.js";
import { stringify } from "../codec/state.js";

/** An array or an object in a state. */
export interface Part {
  value: object;
  /** The paths at which the state has the part. The path of the state itself is empty. */
  paths: string[];
  /** A shallow copy, because a replaced part can share inner parts with the new state. */
  content: Map<string, unknown>;
}

/** The parts of a state, by their value. */
export type Parts = Map<unknown, Part>;

/** Maps the path of each part that a change has kept to its path before the change. No two parts have the same origin. */
export type Origins = Map<string, string>;

export const isRecord = (value: unknown): value is Record<string, unknown> =>
  Object.prototype.toString.call(value) === "[object Object]";

export const isPart = (value: unknown): value is object =>
  typeof value === "object" && value !== null && !ArrayBuffer.isView(value);

/** Returns the path of a part's member, as a JSON pointer. */
export const pathOf = (part: string, key: string): string => `${part}/${key.replaceAll("~", "~0").replaceAll("/", "~1")}`;

/** Returns the JSON of a value, or `undefined` if it has none. */
function textOf(value: unknown): string | undefined {
  try {
    return stringify(value, "state");
  } catch {
    return undefined;
  }
}

/** Returns the members of a part. A part with `toJSON`, such as a date, has only its JSON. */
function membersOf(value: object): [string, unknown][] {
  return hasToJson(value) ? [["", textOf(value)]] : Object.entries(value);
}

/** Returns the parts of a state by their path, outer parts first. */
export function placesOf(state: unknown, root = ""): Map<string, object> {
  const places = new Map<string, object>();
  const add = (value: object, path: string) => {
    places.set(path, value);
    for (const [key, item] of membersOf(value)) if (isPart(item)) add(item, pathOf(path, key));
  };
  if (isPart(state)) add(state, root);
  return places;
}

/** Returns the parts of a state. */
export function partsOf(state: unknown): Parts {
  const parts: Parts = new Map();
  for (const [path, value] of placesOf(state)) {
    const part = parts.get(value) ?? { value, paths: [], content: new Map(membersOf(value)) };
    part.paths.push(path);
    parts.set(value, part);
  }
  return parts;
}

/** Returns the keys at which a part differs from its copy: scalars by value, and inner parts by identity. */
export function changedKeys({ value, content }: Pick<Part, "value" | "content">): string[] {
  const now = new Map(membersOf(value));
  return [...new Set([...content.keys(), ...now.keys()])].filter((key) => !Object.is(now.get(key), content.get(key)));
}

/**
 * Returns the origins of the parts of `after`. `before` has the places from before the change. A part that is now in
 * several places is stored as several records, so only one place continues it: its former place, or else the first.
 */
export function trace(before: Map<string, object>, after: unknown): Origins {
  const places = placesOf(after);
  const origins: Origins = new Map();
  const moved = new Map<object, string>();
  for (const [path, value] of before) {
    if (path === "") continue; // the state itself always stays in its place
    if (places.get(path) === value) origins.set(path, path);
    else moved.set(value, path);
  }
  for (const [path, value] of places) {
    const origin = moved.get(value);
    if (origin === undefined || path === "" || origins.has(path)) continue;
    origins.set(path, origin);
    moved.delete(value);
  }
  return origins;
}

/** Returns the origins for a change that cannot be traced, such as a deep copy. It keeps the state's unchanged members. */
export function unchangedMembers(before: unknown, after: unknown): Origins {
  const origins: Origins = new Map();
  if (!isPart(before) || !isPart(after)) return origins;
  const former = new Map(membersOf(before));
  for (const [key, item] of membersOf(after)) {
    if (!isPart(item) || textOf(item) !== textOf(former.get(key))) continue;
    for (const path of placesOf(item, pathOf("", key)).keys()) origins.set(path, path);
  }
  return origins;
}

/** Returns the origins of two consecutive changes. */
export function compose(first: Origins, second: Origins): Origins {
  const origins: Origins = new Map();
  for (const [path, between] of second) {
    const origin = first.get(between);
    if (origin !== undefined) origins.set(path, origin);
  }
  return origins;
}

/**
 * Returns a value equal to `next`, built from the parts of the old state that have an origin. A reference of the step
 * thereby follows its object, as if `prepare` had run on the step's own state.
 */
export function patch(old: Parts, next: unknown, origins: Origins): unknown {
  const byPath = new Map([...old.values()].flatMap((part) => part.paths.map((path) => [path, part] as const)));
  const merge = (value: unknown, path: string, previous: unknown): unknown => {
    const origin = path === "" ? path : origins.get(path);
    const kept = origin === undefined ? undefined : byPath.get(origin);
    const custom = kept ? kept.value : previous;
    if (hasToJson(custom) && textOf(custom) === textOf(value)) return custom;
    if (!isPart(value) || hasToJson(value)) return value;
    const part = kept && !hasToJson(kept.value) && Array.isArray(kept.value) === Array.isArray(value) ? kept : undefined;
    const members = new Map<string, unknown>();
    for (const [key, item] of Object.entries(value)) members.set(key, merge(item, pathOf(path, key), part?.content.get(key)));
    if (part?.paths.length === 1 && Object.isExtensible(part.value)) return fill(part.value, members);
    // A change of a shared part would reach its other places too, and a frozen part cannot change.
    if (part && changedKeys({ value: part.value, content: members }).length === 0) return part.value;
    return fill(Object.isExtensible(value) ? value : copyOf(value), members);
  };
  return merge(next, "", undefined);
}

function copyOf(value: object): object {
  return Array.isArray(value) ? [] : Object.create(Object.getPrototypeOf(value));
}

/** Replaces the members of a part, and returns the part. */
function fill(part: object, members: Map<string, unknown>): object {
  const keys = [...members.keys()];
  const former = Object.keys(part);
  const firstMoved = former.findIndex((key, i) => key !== keys[i]);
  if (firstMoved >= 0) for (const key of former.slice(firstMoved)) Reflect.deleteProperty(part, key);
  for (const [key, value] of members) {
    if (Object.hasOwn(part, key) && Object.is(Reflect.get(part, key), value)) continue;
    // Unlike an assignment, this works for "__proto__" too.
    Object.defineProperty(part, key, { value, enumerable: true, writable: true, configurable: true });
  }
  if (Array.isArray(part)) part.length = members.size;
  return part;
}
