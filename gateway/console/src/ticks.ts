// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Chooses round times for the ruler of a time axis.

import { duration } from "./format";
import type { Scale } from "./spans";

/** A label at a position from 0 to 1. */
export interface Tick {
  position: number;
  label: string;
}

const minDistance = 0.15; // between two labels, so that they fit on a phone
const maxPosition = 0.95;

const units = [
  { unit: "ms", size: 1, counts: [1, 2, 5, 10, 20, 50, 100] },
  { unit: "s", size: 1000, counts: [0.2, 0.5, 1, 2, 5, 10, 15, 30] },
  { unit: "min", size: 60_000, counts: [1, 2, 5, 10, 15, 30] },
  { unit: "h", size: 3_600_000, counts: [1, 2, 3, 6, 12] },
  { unit: "d", size: 86_400_000, counts: [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000] },
];
const intervals = units.flatMap(({ unit, size, counts }) => counts.map((count) => ({ unit, size, ms: count * size })));

/** Returns the ticks of an axis. After a shortened wait, they count from the end of that wait. */
export function ticksOf({ folds, positionOf }: Scale, from: number, to: number): Tick[] {
  const starts = [from, ...folds.map((fold) => fold.to)];
  const all = starts.flatMap((start, i) => {
    const end = folds[i]?.from ?? to;
    const ticks = [i === 0 ? { position: 0, label: "0" } : { position: positionOf(start), label: duration(start - from) }];
    const msPerWidth = (end - start) / (positionOf(end) - positionOf(start));
    const interval = intervals.find(({ ms }) => ms > minDistance * msPerWidth);
    if (!interval) return ticks;
    for (let ms = interval.ms; start + ms <= end; ms += interval.ms) {
      ticks.push({ position: positionOf(start + ms), label: `${i === 0 ? "" : "+"}${ms / interval.size} ${interval.unit}` });
    }
    return ticks;
  });
  // Of two close ticks the later one stays, because the following ticks may count from it.
  const kept: Tick[] = [];
  for (const tick of all.filter(({ position }) => position <= maxPosition).reverse()) {
    if (!kept[0] || kept[0].position - tick.position >= minDistance) kept.unshift(tick);
  }
  return kept;
}
