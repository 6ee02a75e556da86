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

/** Parses a user's JSON. It rejects a number that JavaScript would round. */
export function parse(text: string): unknown {
  try {
    return JSON.parse(text, (_, value) => {
      if (typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER)
        throw new RangeError("A browser cannot send a number beyond 2^53 exactly. Write it as a string.");
      return value;
    });
  } catch (error) {
    throw error instanceof SyntaxError ? new Error(`The text is not valid JSON: ${error.message}`) : error;
  }
}

const emptyValues: Record<string, unknown> = { string: "", integer: 0, number: 0, boolean: false, array: [], object: {} };

/** Returns a value to edit for a JSON schema. An object gets the properties that the schema requires. */
export function templateOf(schema: unknown): unknown {
  const emptyValue = (each: unknown) => (isObject(each) ? (emptyValues[String(each.type)] ?? null) : null);
  if (!isObject(schema)) return {};
  if (!isObject(schema.properties)) return emptyValue(schema) ?? {};
  const required = Object.entries(schema.properties).filter(([name]) => itemsOf(schema.required).includes(name));
  return Object.fromEntries(required.map(([name, property]) => [name, emptyValue(property)]));
}
