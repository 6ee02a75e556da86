// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Reads the delay that a server requests before the next attempt.

/** The longest delay in ms that a server can request. Go and Python have the same limit. */
export const maxRetryAfter = 3_600_000;

const number = /^(\d+(?:\.\d*)?|\.\d+)\s*(?:,|$)/; // repeated headers are joined with commas
const date = /^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)[a-z]*,? .{6,12} \d\d:\d\d:\d\d (?:GMT|UTC|[+-]\d{4}|(\d{4}))/; // Date.parse accepts almost any text

/**
 * Returns the delay in ms that response headers request, or `undefined` if they request no valid delay. `retry-after-ms`
 * and `grpc-retry-pushback-ms` take precedence over `retry-after`, which is a number of seconds or an HTTP date.
 */
export function delayIn(headers: unknown): number | undefined {
  const text = header(headers, "retry-after");
  const delay =
    toMs(header(headers, "retry-after-ms"), 1) ?? toMs(header(headers, "grpc-retry-pushback-ms"), 1) ?? toMs(text, 1000);
  if (delay !== undefined) return delay;
  const [found = "", year] = date.exec(text) ?? [];
  const at = Date.parse(year ? `${found} GMT` : found); // the asctime form ends in the year and has no zone
  return Number.isNaN(at) ? undefined : Math.min(Math.max(at - Date.now(), 0), maxRetryAfter);
}

/** Converts a decimal number of units to ms, at most `maxRetryAfter`. Returns `undefined` for other text. */
export function toMs(text: string, msPerUnit: number): number | undefined {
  const match = number.exec(text);
  return match ? Math.min(Number(match[1]) * msPerUnit, maxRetryAfter) : undefined;
}

/** Returns a header of a `Headers`, a `Map` or a plain object, or "". `name` is in lower case. */
export function header(headers: unknown, name: string): string {
  const all = (headers ?? {}) as Pick<Headers, "get">;
  const value =
    typeof all.get === "function" ? all.get(name) : Object.entries(all).find(([key]) => key.toLowerCase() === name)?.[1];
  return String(value ?? "").trim();
}
