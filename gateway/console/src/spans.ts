// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The model of a run's time axis. All times are milliseconds since 1970.

/** A period in which a step makes one attempt, or waits. */
export interface Span {
  kind: "attempt" | "backoff" | "sleep" | "message" | "question" | "child" | "queue";
  from: number;
  /** The end, or undefined while the span is open. */
  to?: number;
  /** How the span has ended, unless it has succeeded. "lost" means that its process stopped. */
  outcome?: "failed" | "lost" | "cancelled" | undefined;
  error?: string | undefined;
  /** The process that made an attempt. */
  instance?: string;
}

/** One step, wait or question, with its spans in order. */
export interface Lane {
  id: string;
  name: string;
  spans: Span[];
  /** The attempts that the step's record counts, including those before the loaded versions. */
  recorded?: number;
  /** The agent of the child run. */
  child?: string | undefined;
}

/** The first save of a process that continued another process's execution. */
export interface Takeover {
  at: number;
  from: string;
  by: string;
}

/** The history of a run. */
export interface Schedule {
  lanes: Lane[];
  takeovers: Takeover[];
  from: number;
  /** The time of the last event. */
  to: number;
}

/** Returns the number of a lane's attempts. A record omits interrupted attempts, and the spans omit unloaded ones. */
export function countAttempts({ spans, recorded = 0 }: Lane): number {
  return Math.max(recorded, spans.filter(({ kind }) => kind === "attempt").length);
}

/** Returns the lane of the periods in which a run waits for a worker, unless there are none. */
export function queueLanes(spans: Span[]): Lane[] {
  return spans.length > 0 ? [{ id: "queue", name: "In the queue", spans }] : [];
}

/** Ends the open span of a lane, if there is one. */
export function close(lane: Lane, at: number, outcome?: Span["outcome"], error?: string): void {
  const span = lane.spans.at(-1);
  if (span && span.to === undefined) Object.assign(span, { to: Math.max(at, span.from), outcome, error });
}

/** Converts times to positions from 0 to 1. */
export interface Scale {
  positionOf: (time: number) => number;
  /** The periods without an attempt that are drawn shorter than they were. */
  folds: { from: number; to: number }[];
}

const minFolded = 10_000; // ms
const foldedShare = 0.25; // the width of a fold, relative to the time in attempts

/** Returns a scale that is linear except for long waits, which would otherwise leave no space for the attempts. */
export function scaleOf(lanes: readonly Lane[], from: number, to: number): Scale {
  const attempts = lanes.flatMap(({ spans }) => spans.filter(({ kind }) => kind === "attempt")).sort((a, b) => a.from - b.from);
  const gaps: Scale["folds"] = [];
  let busyUntil = from;
  for (const attempt of [...attempts, { from: to, to }]) {
    if (attempt.from > busyUntil) gaps.push({ from: busyUntil, to: attempt.from });
    busyUntil = Math.max(busyUntil, attempt.to ?? to);
  }
  const busy = to - from - gaps.reduce((sum, gap) => sum + gap.to - gap.from, 0);
  const folds = busy > 0 ? gaps.filter((gap) => gap.to - gap.from > Math.max(minFolded, 2 * busy)) : [];
  // The scale is linear between these points. The interval from an odd point to the next point is a fold.
  const times = [from, ...folds.flatMap((fold) => [fold.from, fold.to]), to];
  let width = 0;
  const offsets = times.map((time, i) => {
    if (i > 0) width += i % 2 === 0 ? foldedShare * busy : time - (times[i - 1] as number);
    return width;
  });
  const positions = offsets.map((offset) => offset / (width || 1));
  return {
    positionOf: (time) => interpolate(times, positions, time),
    folds,
  };
}

/** Maps a value from one ascending list of points to another. It clamps a value outside of the points. */
function interpolate(source: readonly number[], target: readonly number[], value: number): number {
  const next = source.findIndex((point) => point > value);
  if (next <= 0) return target.at(next) as number;
  const [x0, x1] = source.slice(next - 1) as [number, number];
  const [y0, y1] = target.slice(next - 1) as [number, number];
  return y0 + ((y1 - y0) * (value - x0)) / (x1 - x0);
}
