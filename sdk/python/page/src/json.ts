// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Reads and writes the JSON that users see.

/** Reports whether a value is a JSON object. */
export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Returns a value if it is an array, and otherwise an empty array. */
export function itemsOf(value: unknown): unknown[] {
  return Array.isArray(value) ? value : [];
}

/** Returns a string unchanged, and any other value as indented JSON. */
export function display(value: unknown): string {
  return typeof value === "string" ? value : (JSON.stringify(value, null, 2) ?? "");
}

/** Reports whether a value contains a number that JavaScript may have rounded. */
export function mayBeRounded(value: unknown): boolean {
  if (typeof value === "number") return Math.abs(value) > Number.MAX_SAFE_INTEGER;
  return typeof value === "object" && value !== null && Object.values(value).some(mayBeRounded);
}

/** Parses a user's JSON. It rejects a number that JavaScript would round. */
export function parse(text: string): unknown {
  try {
    return JSON.parse(text, (_, value) => {
      if (typeof value === "number" && mayBeRounded(value))
        throw new RangeError("A browser cannot send a number beyond 2^53 exactly. Write it as a string.");
      return value;
    });
  } catch (error) {
    throw error instanceof SyntaxError ? new Error(`The text is not valid JSON: ${error.message}`) : error;
  }
}

/** Returns the value that a typed answer means: the value of its JSON, also in Python's spelling, or else the text. */
export function answerOf(text: string): unknown {
  const trimmed = text.trim();
  if (/^(true|false|null)$/i.test(trimmed)) return JSON.parse(trimmed.toLowerCase());
  if (trimmed === "None") return null;
  // Malformed JSON is an error, because a node would take the text {"approved": False} as a true value.
  const isJson = /^([[{].*|"[^"]*"|-?(0|[1-9]\d*)(\.\d+)?)$/s.test(trimmed);
  return isJson ? parse(trimmed) : text;
}
