// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Lays out an agent's events alongside its versions.

import type { Effect, Version } from "./api";

/** A range of adjacent columns in the timeline. */
export interface Span {
  /** The index of the first column, starting at 0. `end` is exclusive. */
  first: number;
  end: number;
  text: string;
}

/**
 * Groups versions by the process that saved them. A new claim starts a new span, even for the same
 * process.
 */
export function owners(versions: readonly Version[]): Span[] {
  const spans: Span[] = [];
  versions.forEach((version, i) => {
    const before = versions[i - 1];
    const last = spans.at(-1);
    if (last && before && before.epoch === version.epoch && before.instance === version.instance) last.end = i + 1;
    else spans.push({ first: i, end: i + 1, text: version.instance });
  });
  return spans;
}

/**
 * Returns the column of the first version that was saved after an effect ended. If there is no such
 * version yet, it returns the column after the last version.
 */
export function columnOf(effect: Effect, versions: readonly Version[]): number {
  if (effect.finished_at === undefined) return versions.length;
  const end = Date.parse(effect.finished_at);
  const column = versions.findIndex((version) => version.version === effect.version || Date.parse(version.created_at) >= end);
  return column < 0 ? versions.length : column;
}

/** Returns the columns that follow an unusually long pause, with the pause's length in ms. */
export function pauses(versions: readonly Version[]): Map<number, number> {
  const gaps = versions.slice(1).map((version, i) => Date.parse(version.created_at) - Date.parse(versions[i]?.created_at ?? ""));
  const usual = [...gaps].sort((a, b) => a - b)[Math.floor(gaps.length / 2)] ?? 0;
  const found = new Map<number, number>();
  gaps.forEach((gap, i) => {
    if (gap > 60_000 && gap > 10 * usual) found.set(i + 1, gap);
  });
  return found;
}

/** Returns the height of a version's bar, from 0 to 1, on a logarithmic scale. */
export function barHeight(size: number, versions: readonly Version[]): number {
  const sizes = versions.map((version) => Math.log10(version.size + 10));
  const [least, most] = [Math.min(...sizes) - 0.5, Math.max(...sizes)];
  return (Math.log10(size + 10) - least) / (most - least);
}
