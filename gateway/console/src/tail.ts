// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Parses the end of a JSON document whose beginning was not loaded.

import { parse } from "./decode";

const maxOpen = 8; // the number of outer lists and objects that are returned

/** A list or object whose opening bracket has not been found yet. */
interface Open {
  /** The offset of the closing bracket. */
  end: number;
  /** The offset of the earliest comma between its items, or -1. */
  comma: number;
}

/**
 * Returns the lists and objects that begin before a text and end in it, outermost first. Each has only
 * its complete items. JSON Lines give one list.
 */
export function valuesInTail(text: string): unknown[] {
  const open: Open[] = [];
  let lines = -1; // the offset of the earliest line break outside of any value
  for (let i = text.length - 1; i >= 0; i--) {
    const char = text[i];
    const inner = open.at(-1);
    if (char === '"') i = stringStart(text, i);
    else if (char === "]" || char === "}") open.push({ end: i, comma: -1 });
    else if (char === "[" || char === "{") open.pop();
    else if (char === "," && inner) inner.comma = i;
    else if (char === "\n" && !inner) lines = i;
  }
  const lastLines = lines < 0 ? "" : text.slice(lines).trim();
  if (lastLines) return [[parse(lastLines)].flat(lastLines.includes("\n") ? 1 : 0)];
  const complete = open.slice(0, maxOpen).filter(({ comma }) => comma >= 0);
  return complete.map(({ end, comma }) => parse((text[end] === "]" ? "[" : "{") + text.slice(comma + 1, end + 1)));
}

/** Returns the offset of the quote that opens the string that ends at `end`, or -1 if it may precede the text. */
function stringStart(text: string, end: number): number {
  let quote = end;
  do quote = quote > 0 ? text.lastIndexOf('"', quote - 1) : -1;
  while (quote > 0 && text[quote - 1] === "\\"); // inside a string, every quote follows a backslash
  return quote > 0 ? quote : -1;
}
