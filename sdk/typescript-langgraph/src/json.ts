// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A fast reader for the JSON of LangGraph's serializer. LangGraph's own reader makes several passes
// over each message, and is about 20 times slower. LangGraph's reader still decodes all values
// other than plain data and messages.

import * as messages from "@langchain/core/messages";
import { escapedKey } from "./compat.js";

type Class = { new (fields: object): object; prototype: object };

const classes = new Map(
  Object.entries(messages).filter((entry): entry is [string, Class] => /^[A-Z]\w*Message(Chunk)?$/.test(entry[0])),
);

// LangGraph's serializer marks each serialized object with the key "lc". The patterns below cannot
// match inside a JSON string, because quotes are escaped there.
const message = `1,"type":"constructor","id":\\["langchain_core","messages","(?:${[...classes.keys()].join("|")})"\\],"kwargs":{`;
const others = new RegExp(`"lc":(?!${message}|2,"type":"undefined"})|"${escapedKey}"`);

const maxLength = 200; // the longest span of characters that the pattern examines
const minCachedSize = 4096; // minimum size in bytes of a value that is cached
let lastScanned = new WeakRef<Uint8Array>(new Uint8Array()); // the last large value that `isSimple` has accepted

/**
 * Reports whether serialized JSON contains only plain data and LangChain messages. If the JSON
 * begins like the last large value that passed this check, the shared prefix is not scanned again.
 */
function isSimple(data: Uint8Array): boolean {
  const last = lastScanned.deref() ?? new Uint8Array();
  const end = Math.min(data.length, last.length) - 1; // ignore the last byte, because appending to a list turns its closing "]" into ","
  const isSame = end > maxLength && Buffer.compare(data.subarray(0, end), last.subarray(0, end)) === 0;
  const rest = data.subarray(isSame ? end - maxLength : 0);
  if (others.test(Buffer.from(rest.buffer, rest.byteOffset, rest.length).toString("latin1"))) return false;
  if (data.length >= minCachedSize && (!isSame || data.length > last.length)) lastScanned = new WeakRef(data);
  return true;
}

/** Returns a function that decodes a value, or `undefined` if LangGraph must decode it. */
export function reader(data: Uint8Array): (() => unknown) | undefined {
  return isSimple(data) ? () => revive(JSON.parse(new TextDecoder().decode(data))) : undefined;
}

/**
 * Converts parsed JSON back to LangChain message objects and `undefined` values. Inside a message,
 * a property whose value is `undefined` is removed.
 */
function revive(value: unknown, isInMessage = false): unknown {
  if (typeof value !== "object" || value === null) return value;
  const object = value as { [key: string]: unknown };
  if (object.lc === 2) return undefined;
  for (const key of Object.keys(object)) {
    const item = object[key];
    if (typeof item !== "object" || item === null) continue;
    const found = revive(item, isInMessage || object.lc === 1);
    if (found === undefined && isInMessage && !Array.isArray(object)) delete object[key];
    else object[key] = found === undefined && isInMessage ? null : found;
  }
  return object.lc === 1 ? messageOf((object.id as string[])[2] as string, object.kwargs as typeof object) : object;
}

function messageOf(name: string, kwargs: { [key: string]: unknown }): object {
  const known = fieldsOf(name);
  for (const key of Object.keys(kwargs)) {
    if (known.has(key) || !/[-_\s]/.test(key)) continue;
    kwargs[camelCase(key)] = kwargs[key];
    delete kwargs[key];
  }
  return new (classes.get(name) as Class)(kwargs);
}

const fields = new Map<string, Set<string>>();

/**
 * Returns the names of a message class's fields that keep the same name when they are serialized to
 * JSON.
 */
function fieldsOf(name: string): Set<string> {
  let found = fields.get(name);
  if (!found) {
    found = new Set();
    for (let above = classes.get(name)?.prototype; above; above = Object.getPrototypeOf(above)) {
      for (const alias of Object.values((Reflect.get(above, "lc_aliases") as object) ?? {})) found.add(alias as string);
    }
    fields.set(name, found);
  }
  return found;
}

/** Converts a JSON key to its field name. */
function camelCase(key: string): string {
  const words = key.trim().toLowerCase();
  return words.replace(/[-_\s]+([a-z0-9])/g, (_, next) => next.toUpperCase());
}
