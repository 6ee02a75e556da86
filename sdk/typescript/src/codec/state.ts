// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Encodes states: values as JSON, and bytes unchanged.

import { type Bytes, equal, random } from "../base/bytes.js";
import { invalid } from "../base/errors.js";

export const json = "application/json";
const octets = "application/octet-stream";

/** A state as it is sent and stored. */
export interface Encoded {
  data: Bytes;
  /** The content type. */
  type: string;
}

/**
 * Encodes a state. It rejects a value that JSON cannot represent, with the value's path in the
 * error.
 */
export function encode(state: unknown): Encoded {
  if (state instanceof ArrayBuffer) return { data: new Uint8Array(state).slice(), type: octets };
  if (ArrayBuffer.isView(state)) {
    return { data: new Uint8Array(state.buffer, state.byteOffset, state.byteLength).slice(), type: octets };
  }
  return { data: new TextEncoder().encode(stringify(state, "state")), type: json };
}

/** Reverses `encode`. The result shares no memory with `data`. */
export function decode(data: Uint8Array, type: string): unknown {
  return isJson(type) ? decodeJson(data) : data.slice();
}

/** The functions `encode` and `decode`, or faster ones with the same results. */
export interface Codec {
  encode(state: unknown): Encoded;
  decode(data: Bytes, type: string): unknown;
}

/** The codec without a cache. */
export const plain: Codec = { encode, decode };

/** Reports whether a state is a value, and not bytes. */
export function isJson(type: string): boolean {
  return type.split(";")[0]?.trim() === json;
}

/** Reports whether two states have the same bytes. */
export function isSame(a: Encoded, b: Encoded): boolean {
  return equal(a.data, b.data);
}

/** Parses a JSON value. An error calls it `what`. */
export function decodeJson(data: Uint8Array, what = "the stored state"): unknown {
  try {
    return parse(new TextDecoder("utf-8", { fatal: true }).decode(data));
  } catch (cause) {
    throw invalid(`${what} is not valid JSON: ${(cause as Error).message}`, cause);
  }
}

// This package represents an integer that is too large for a JavaScript number as a bigint, and
// writes it to JSON as a plain integer. To pass through the built-in JSON functions, such an
// integer is temporarily a string with a random prefix. The prefix is created lazily, because some
// worker runtimes provide no random numbers while they load modules.
let made = "";
function mark(): string {
  made ||= `hawser-${random(16)}:`;
  return made;
}

/** Returns a value as JSON. */
export function stringify(value: unknown, name: string): string {
  let integers = false;
  const above = new Set<object>();
  const path: (string | number)[] = [];
  const refuse = (reason: string) => invalid(`${name}${path.map(pathStep).join("")}: ${reason}`);
  const checkMember = (key: string | number, member: unknown): void => {
    path.push(key);
    check(member);
    path.pop();
  };
  const check = (value: unknown): void => {
    switch (typeof value) {
      case "string":
        if (!value.isWellFormed()) throw refuse("the string contains a lone surrogate");
        return;
      case "number":
        if (!Number.isFinite(value)) throw refuse(`JSON cannot represent ${value}; use null or a string`);
        return;
      case "bigint":
        integers = true;
        return;
      case "boolean":
        return;
      case "object":
        if (value) break;
        return;
      default:
        throw refuse(`${typeof value} is not JSON serializable`);
    }
    if (above.has(value)) throw refuse("the value has a circular reference");
    above.add(value);
    const kind = Object.prototype.toString.call(value).slice(8, -1);
    if ("toJSON" in value && typeof value.toJSON === "function") {
      if (kind === "Date" && Number.isNaN(Number(value))) throw refuse("the date is invalid");
      check(value.toJSON(""));
    } else if (Array.isArray(value)) {
      for (let i = 0; i < value.length; i++) checkMember(i, value[i]);
    } else if (kind !== "Object") {
      throw refuse(`${kind} is not JSON serializable${hints[kind] ?? ""}`);
    } else {
      for (const [key, item] of Object.entries(value)) if (item !== undefined) checkMember(key, item);
    }
    above.delete(value);
  };
  try {
    check(value);
  } catch (cause) {
    if (cause instanceof RangeError) throw invalid(`${name} is nested too deeply`, cause);
    throw cause;
  }
  if (!integers) return JSON.stringify(value);
  const text = JSON.stringify(value, (_, item) => (typeof item === "bigint" ? mark() + item : item));
  return text.replace(new RegExp(`"${mark()}(-?\\d+)"`, "g"), "$1");
}

/**
 * Returns the JavaScript syntax that selects a property or an array element, such as `.name` or
 * `[0]`.
 */
function pathStep(key: string | number): string {
  return typeof key === "string" && /^[A-Za-z_$][\w$]*$/.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`;
}

const hints: Record<string, string> = {
  Map: "; use Object.fromEntries(map)",
  Set: "; use [...set]",
  Promise: "; is an await missing?",
  Uint8Array: "; save bytes as the whole state, or encode them as a base64 string",
  ArrayBuffer: "; save bytes as the whole state, or encode them as a base64 string",
};

/** Parses JSON. Integers that a number cannot hold become bigints. */
export function parse(text: string): unknown {
  const exact = /\d{16}/.test(text) ? markIntegers(text) : text;
  if (exact.length === text.length) return JSON.parse(text);
  return JSON.parse(exact, (_, item) =>
    typeof item === "string" && item.startsWith(mark()) ? BigInt(item.slice(mark().length)) : item,
  );
}

/** Replaces each integer of a JSON text that a number cannot hold with a marked string. */
function markIntegers(text: string): string {
  const tokens = /"|-?\d+(?:\.\d+)?(?:[eE][-+]?\d+)?/g;
  let marked = "";
  let copied = 0;
  for (let match = tokens.exec(text); match; match = tokens.exec(text)) {
    const [token] = match;
    if (token === '"') {
      tokens.lastIndex = endOfString(text, match.index);
    } else if (token.length >= 16 && /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token))) {
      marked += `${text.slice(copied, match.index)}"${mark()}${token}"`;
      copied = tokens.lastIndex;
    }
  }
  return marked + text.slice(copied);
}

/** Returns the index after the JSON string at `start`. A regular expression would overflow the stack on a long string. */
function endOfString(text: string, start: number): number {
  for (let quote = text.indexOf('"', start + 1); quote >= 0; quote = text.indexOf('"', quote + 1)) {
    let backslashes = 0;
    while (text[quote - 1 - backslashes] === "\\") backslashes++;
    if (backslashes % 2 === 0) return quote + 1;
  }
  return text.length;
}
