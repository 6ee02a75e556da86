// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Lets the node compare states, including those that only the console can decode.

import { type Difference, fetchJSON, path } from "./api";
import { Exact, Undecoded } from "./decode";

/** Two versions of an agent. */
export interface Pair {
  namespace: string | undefined;
  agent: string;
  from: number;
  to: number;
}

/** Compares two stored states. With `full`, long values are whole. */
export function compareStored({ agent, ...query }: Pair, signal: AbortSignal, full?: true): Promise<Difference> {
  return fetchJSON(path("diff", agent), { query: { ...query, full }, signal });
}

/** Compares values that were decoded from two states. */
export function compareDecoded({ agent, ...query }: Pair, old: unknown, now: unknown, signal: AbortSignal): Promise<Difference> {
  const first = new Blob([toJSON(old)]);
  const body = new Blob([first, toJSON(now)]);
  return fetchJSON(path("diff", agent), { method: "POST", query: { ...query, split: first.size }, body, signal });
}

/** Returns a decoded value as JSON. A value that JSON lacks becomes a string that describes it. */
export function toJSON(value: unknown): string {
  return JSON.stringify(value, (_, item) => {
    if (item instanceof Exact) return item.digits;
    if (item instanceof Undecoded) return [`${item.length} bytes`, item.reason, item.excerpt].filter(Boolean).join(", ");
    return typeof item === "number" && !Number.isFinite(item) ? String(item) : item;
  });
}
