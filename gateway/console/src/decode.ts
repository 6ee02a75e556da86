// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Decodes the bytes of a state, and limits how many are loaded.

/** The number of bytes of a state that the console loads at first. */
export const piece = 256_000;
/** The maximum number of bytes that are loaded at once. */
export const maxLoad = 16_000_000;

/** Decodes UTF-8, or returns undefined for binary data. The last character may be incomplete. */
export function readText(bytes: Uint8Array): string | undefined {
  try {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(bytes, { stream: true });
    return text.includes("\0") ? undefined : text;
  } catch {
    return undefined;
  }
}

/** A number that JavaScript cannot represent exactly. It keeps the digits of the JSON text. */
export class Exact {
  constructor(readonly digits: string) {}
}

const maxExcerpt = 2000; // max bytes of an undecoded value that are shown

/** A value that the console cannot decode. `excerpt` shows its first bytes, with unprintable bytes escaped. */
export class Undecoded {
  readonly excerpt: string;

  constructor(
    readonly reason: string,
    readonly length: number,
    bytes: Uint8Array = new Uint8Array(),
  ) {
    const show = (byte: number) =>
      byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : `\\x${byte.toString(16).padStart(2, "0")}`;
    this.excerpt = Array.from(bytes.subarray(0, maxExcerpt), show).join("") + (bytes.length > maxExcerpt ? "…" : "");
  }
}

/** An object from a state. */
export type Fields = Record<string, unknown>;

/** Reports whether a value is a decoded object, and not a list. */
export function isFields(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Undecoded);
}

/** Returns a string unchanged, and "" for any other value, because a state's fields may have any type. */
export function word(value: unknown): string {
  return typeof value === "string" ? value : "";
}

/** Parses JSON, or parses JSON Lines into a list. Returns undefined for any other text. */
export function parse(text: string): unknown {
  try {
    return JSON.parse(text, exact);
  } catch {
    const lines = text.split("\n").filter(Boolean);
    if (lines.length < 2) return undefined;
    try {
      return lines.map((line) => JSON.parse(line, exact));
    } catch {
      return undefined;
    }
  }
}

function exact(this: unknown, _key: string, value: unknown, context?: { source?: string }): unknown {
  const isRounded = typeof value === "number" && Number.isInteger(value) && !Number.isSafeInteger(value);
  return isRounded && context?.source ? new Exact(context.source) : value;
}
