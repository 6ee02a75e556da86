// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Encodes the results of effects as JSON. A result that plain JSON cannot represent is stored with
// a list of its types, in the Python package's format: each entry has a path and a kind, inner
// values first.

import { decodeJson, parse, stringify } from "./state.js";

type Path = (string | number)[];
type Types = [path: Path, kind: string][];
interface Packed {
  hawser_result: unknown;
  hawser_result_types: Types;
}

/**
 * Encodes a result as JSON, or returns `undefined` if it cannot. It never throws, because the call
 * has already happened.
 */
export function encodeResult(result: unknown): string | undefined {
  if (result === undefined) return "";
  try {
    if (!isPacked(result)) return stringify(result, "result");
  } catch {}
  try {
    const types: Types = [];
    const written = write(result, [], types, new Set());
    if (written === undefined) return ""; // `toJSON` has returned nothing
    return stringify({ hawser_result: written, hawser_result_types: types }, "result");
  } catch {
    return undefined;
  }
}

/**
 * Reverses `encodeResult`. A value whose recorded type exists only in Python is returned as plain
 * JSON.
 */
export function decodeResult(text: string): unknown {
  return text ? unpack(parse(text)) : undefined;
}

/**
 * Decodes a result from the journal. An operator, a shell command or a Go program may have recorded
 * a result that is not JSON. Such a result is returned as text, or as bytes if it is not UTF-8.
 */
export function readResult(data: Uint8Array): unknown {
  if (data.length === 0) return undefined;
  let value: unknown;
  try {
    value = decodeJson(data);
  } catch {
    return textOrBytes(data);
  }
  return unpack(value);
}

function textOrBytes(data: Uint8Array): string | Uint8Array {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(data);
  } catch {
    return data;
  }
}

/** Restores the types of a result from parsed JSON. */
function unpack(value: unknown): unknown {
  if (!isPacked(value)) return value;
  for (const [path, kind] of value.hawser_result_types) {
    let parent = value as unknown as Record<string | number, unknown>;
    let place: string | number = "hawser_result";
    for (const part of path) [parent, place] = [own(parent, place) as typeof parent, part];
    const data = own(parent, place);
    Object.defineProperty(parent, place, { value: read(data, kind) });
  }
  return value.hawser_result;
}

function own(parent: Record<string | number, unknown>, place: string | number): unknown {
  if (!Object.hasOwn(parent, place)) throw new TypeError("the recorded result has type information for a missing field");
  return parent[place];
}

function isPacked(value: unknown): value is Packed {
  return typeof value === "object" && value !== null && Object.keys(value).sort().join() === "hawser_result,hawser_result_types";
}

/**
 * Returns the JSON form of a value, and appends its types. `above` holds the enclosing values, to
 * detect cycles.
 */
function write(value: unknown, path: Path, types: Types, above: Set<unknown>): unknown {
  if (above.has(value)) throw new TypeError("the value has a circular reference");
  const [data, kind] = split(value);
  let written = data;
  if (typeof data === "object" && data !== null) {
    above.add(value);
    const inner = (item: unknown, part: string | number) => write(item, [...path, part], types, above);
    if (Array.isArray(data)) written = Array.from(data, (item, i) => inner(item ?? null, i));
    else if (Object.prototype.toString.call(data) === "[object Object]") {
      written = Object.fromEntries(Object.entries(data).map(([key, item]) => [key, inner(item, key)]));
    }
    above.delete(value);
  }
  if (kind) types.push([path, kind]);
  return written;
}

/** Returns a JSON-compatible representation of a value, and its kind. */
function split(value: unknown): [data: unknown, kind?: string] {
  if (typeof value === "string" && !value.isWellFormed()) return [JSON.stringify(value).slice(1, -1), "str"];
  if (typeof value === "number" && !Number.isFinite(value)) return [String(value), "float"];
  if (value instanceof Uint8Array) return [value.toBase64(), "bytes"];
  if (value instanceof Set) return [[...value], "set"];
  if (value instanceof Map) return [[...value], "dict"];
  const { toJSON } = (value ?? {}) as { toJSON?: unknown };
  return typeof toJSON === "function" ? [toJSON.call(value, "")] : [value];
}

function read(data: unknown, kind: string): unknown {
  switch (kind) {
    case "str":
      return JSON.parse(`"${data}"`);
    case "float":
      return Number(String(data).replace(/inf$/, "Infinity"));
    case "bytes":
      return Uint8Array.fromBase64(data as string);
    case "set":
      return new Set(data as unknown[]);
    case "dict":
      return new Map(data as [unknown, unknown][]);
    default:
      return data;
  }
}
