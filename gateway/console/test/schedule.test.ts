// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests the derivation of a run's time axis for histories that the recording lacks.

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Version } from "../src/api";
import { scheduleOf, snapshotOf } from "../src/run-schedule";
import { countAttempts, type Lane, scaleOf } from "../src/spans";
import { ticksOf } from "../src/ticks";

/** A save: its time in seconds, its epoch, the run's status, the state, and the time at which a sleep ends. */
type Save = [number, number, string, object, number?];

/** Describes the spans and takeovers of a history, with times in seconds. */
function describe(...saves: Save[]): string[] {
  const { lanes, takeovers } = scheduleOf(
    saves.map(([at, epoch, run, state, wake], i) => {
      const labels: Record<string, string> = { run, ...(wake && { wake: String(wake) }) };
      const numbers = { version: 5001 + i, parent: i === 0 ? 0 : 5000 + i }; // as in an old namespace
      const version = { ...numbers, created_at: new Date(1000 * at).toISOString(), epoch, instance: `p${epoch}`, labels };
      return snapshotOf(version as Version, state);
    }),
  );
  const spans = lanes.flatMap(({ name, spans }) =>
    spans.map(({ kind, from, to, outcome = "" }) => `${name} ${kind} ${from / 1000}-${to ? to / 1000 : ""} ${outcome}`.trim()),
  );
  return [...spans, ...takeovers.map(({ at, by }) => `${by} at ${at / 1000}`)];
}

const start: Save[] = [
  [1, 0, "open", {}],
  [2, 1, "open", { starts: 1 }],
];

const queued = "In the queue queue 1-2";

test("a new claim after a sleep or an answer is no takeover", () => {
  const steps = { "(sleep 9)": { result: null } };
  const history = describe(
    ...start,
    [3, 1, "sleeping", { steps: { "(sleep 9)": { next: 12 } } }],
    [12, 2, "waiting", { steps, questions: { Go: {} } }],
    [20, 3, "open", { steps, questions: { Go: { answer: "yes" } } }],
    [21, 4, "done", { steps, questions: { Go: { answer: "yes" } } }],
  );
  assert.deepEqual(history, [queued, "In the queue queue 20-21", "(sleep 9) sleep 3-12", "Go question 12-20"]);
});

test("a takeover between two steps", () => {
  const history = describe(
    ...start,
    [3, 1, "open", { steps: { a: { result: 1 } } }],
    [9, 2, "open", { steps: { a: { result: 1 } } }],
  );
  assert.deepEqual(history, [queued, "a attempt 2-3", "p2 at 9"]);
});

test("attempts whose start was not saved, a retry by a person, and a cancel", () => {
  const history = describe(
    ...start,
    [3, 1, "open", { steps: { a: { failures: 1, next: 5 } } }],
    [6, 1, "open", { steps: { a: { failures: 1, error: {} } } }],
    [7, 1, "open", { steps: { a: {} } }],
    [8, 1, "open", { steps: { a: { began: "x" } } }],
    [9, 2, "cancelled", { steps: { a: { began: "x" } } }],
  );
  assert.deepEqual(history, [queued, "a attempt 2-3 failed", "a backoff 3-5", "a attempt 5-6 failed", "a attempt 8-9 cancelled"]);
});

test("the attempts before the loaded versions are counted", () => {
  const version = { version: 9, created_at: new Date(0).toISOString(), labels: {} } as Version;
  const { lanes } = scheduleOf([snapshotOf(version, { steps: { a: { began: "x", failures: 3 } } })]);
  assert.deepEqual(lanes.map(countAttempts), [4]);
});

test("a long wait leaves space for the attempts", () => {
  const week = 604_800_000;
  const attempt = (from: number): Lane => ({ id: "", name: "", spans: [{ kind: "attempt", from, to: from + 1000 }] });
  const scale = scaleOf([attempt(0), attempt(week)], 0, week + 1000);
  assert.deepEqual([0, 1000, week, week + 1000].map(scale.positionOf), [0, 0.4, 0.6, 1]);
  assert.deepEqual(
    ticksOf(scale, 0, week + 1000).map(({ label }) => label),
    ["0", "0.5 s", "1 s", "7 days", "+0.5 s"],
  );
  assert.deepEqual(scaleOf([attempt(0), attempt(3000)], 0, 4000).folds, []);
});

test("a run is in the queue until a worker saves it, also after a sleep", () => {
  assert.deepEqual(describe([1, 0, "open", {}]), ["In the queue queue 1-"]);
  assert.deepEqual(describe([3, 1, "sleeping", { starts: 0 }, 5], [9, 2, "done", { starts: 1 }]), ["In the queue queue 5-9"]);
});

test("a spawned child and the wait for its result share a lane", () => {
  const spawned = { "(spawn a)": { child: "p/a", result: "p/a" } };
  const history = describe(
    ...start,
    [3, 1, "open", { steps: spawned }],
    [5, 1, "open", { steps: { ...spawned, "(result a)": { child: "p/a" } } }],
    [8, 1, "open", { steps: { ...spawned, "(result a)": { child: "p/a", error: {} } } }],
  );
  assert.deepEqual(history, [queued, "(spawn a) child 3-8 failed"]);
});

test("ticks are round", () => {
  const labels = (ms: number) =>
    ticksOf(scaleOf([], 0, ms), 0, ms)
      .map(({ label }) => label)
      .join();
  assert.deepEqual([0, 730, 9600, 1_000_000].map(labels), [
    "0",
    "0,0.2 s,0.4 s,0.6 s",
    "0,2 s,4 s,6 s,8 s",
    "0,5 min,10 min,15 min",
  ]);
});
