// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Derives the time axis of a durable run. A record has no start or end time, so the times are those of
// the versions in which the record changed.

import type { Version } from "./api";
import { type Fields, word } from "./decode";
import { oldQuestionKind } from "./old-texts";
import { errorOf, numberOf, recordsOf } from "./run-records";
import { close, type Lane, queueLanes, type Schedule, type Span } from "./spans";

/** The max ms by which a worker delays the save of a first attempt's start. */
const startDelay = 400;

/** The min ms between the end of a sleep and the next save that count as time in the queue. */
const minLateness = 1000;

/** The fields of a record that determine its spans. */
interface Phase {
  /** The current activity, or "" for none. */
  kind: Span["kind"] | "";
  hasEnded: boolean;
  outcome: Span["outcome"];
  /** The id of the attempt in progress. */
  attempt: string;
  failures: number;
  attempts: number;
  error: string;
  /** The start of a wait and the time of the next attempt, or 0. */
  since: number;
  next: number;
  child: string;
}

/** One version of a run, without its results. */
export interface Snapshot {
  version: Version;
  /** The phases of steps and questions, by the id of their lane. */
  phases: Map<string, Phase>;
  /** Whether a worker has ever executed the run. */
  hasStarted: boolean;
}

const idle: Phase = {
  kind: "",
  hasEnded: false,
  outcome: undefined,
  attempt: "",
  failures: 0,
  attempts: 0,
  error: "",
  since: 0,
  next: 0,
  child: "",
};

function kindOf(key: string, record: Fields, hasEnded: boolean): Phase["kind"] {
  if ("child" in record) return "child";
  if ("receives" in record) return "message";
  const isSleep = "wait" in record || key.includes("(sleep ") || ("next" in record && !record.failures);
  if (isSleep) return "sleep";
  if (hasEnded || "began" in record) return "attempt";
  return "next" in record ? "backoff" : "";
}

function phaseOf(key: string, record: Fields): Phase {
  const hasResult = "result" in record || "unkept" in record;
  const outcome = "error" in record ? "failed" : "cancelled" in record && !hasResult ? "cancelled" : undefined;
  const hasEnded = hasResult || outcome !== undefined;
  const kind = kindOf(key, record, hasEnded);
  const failures = numberOf(record.failures);
  const hasLastAttempt = kind === "attempt" && outcome !== "cancelled";
  return {
    kind,
    hasEnded,
    outcome,
    attempt: word(record.began),
    failures,
    attempts: failures + Number(hasLastAttempt),
    error: errorOf(record) || word(record.last),
    since: 1000 * numberOf(record.since),
    next: 1000 * numberOf(record.next),
    child: word(record.child),
  };
}

/** Returns the number of attempts that a step's record counts. A wait or a child run makes none. */
export function recordedAttempts(key: string, record: Fields): number {
  return phaseOf(key, record).attempts;
}

/** Returns the id of a step's lane. */
export function laneId(key: string): string {
  return `step ${key}`;
}

/** Reduces the state of a version to its phases. */
export function snapshotOf(version: Version, run: unknown): Snapshot {
  const phases = new Map<string, Phase>();
  for (const [key, record] of recordsOf(run)) phases.set(laneId(key), phaseOf(key, record));
  for (const [text, record] of Object.entries(Object(Object(run).questions))) {
    phases.set(`asks ${text}`, { ...idle, kind: "question", hasEnded: "answer" in Object(record) });
  }
  return { version, phases, hasStarted: "starts" in Object(run) || phases.size > 0 };
}

const timeOf = ({ version }: Snapshot) => Date.parse(version.created_at);

function hasNewAnswer({ phases }: Snapshot, before: Snapshot | undefined): boolean {
  return [...phases].some(
    ([id, { kind, hasEnded }]) => kind === "question" && hasEnded && before?.phases.get(id)?.hasEnded === false,
  );
}

/** Reports whether a person, and not a worker, has probably saved a version: a start, an answer, a rollback or a cancel. */
function isExternal(snapshot: Snapshot, before: Snapshot | undefined): boolean {
  const { version } = snapshot;
  const isCancel = version.labels.run === "cancelled" || "cancelling" in version.labels;
  return version.parent === 0 || version.epoch === 0 || Boolean(version.origin) || isCancel || hasNewAnswer(snapshot, before);
}

/**
 * Returns the lanes of consecutive versions, oldest first. Steps that had ended in the first version get
 * no lane.
 */
export function scheduleOf(snapshots: readonly Snapshot[]): Schedule {
  const lanes = new Map<string, Lane>();
  const takeovers: Schedule["takeovers"] = [];
  snapshots.forEach((snapshot, i) => {
    const before = snapshots[i - 1];
    const { version } = snapshot;
    const at = timeOf(snapshot);
    const isNewClaim = before !== undefined && before.version.epoch !== version.epoch;
    if (isNewClaim) {
      const attempting = [...lanes.values()].filter(({ spans }) => isOpenAttempt(spans.at(-1)));
      const isBetweenWorkers = !isExternal(before, snapshots[i - 2]) && !isExternal(snapshot, before);
      const wasExecuting = before.version.labels.run === "open" && isBetweenWorkers;
      if (wasExecuting && (attempting.length > 0 || before.version.instance !== version.instance)) {
        takeovers.push({ at, from: before.version.instance, by: version.instance });
      }
      for (const lane of attempting) close(lane, at, version.labels.run === "cancelled" ? "cancelled" : "lost");
    }
    const save = { at, previous: before && !isNewClaim ? timeOf(before) : at, instance: version.instance };
    for (const [id, phase] of snapshot.phases) {
      const old = before?.phases.get(id) ?? idle;
      if (isSame(old, phase) || (!before && phase.hasEnded)) continue;
      const lane = lanes.get(id) ?? { id, name: nameOf(id), spans: [] };
      lane.child = phase.child ? `runs/${phase.child}` : lane.child;
      lane.recorded = phase.attempts;
      advance(lane, old, phase, save);
      if (lane.spans.length > 0) lanes.set(id, lane);
    }
    const isOver = version.labels.run === "done" || version.labels.run === "cancelled";
    for (const [id, lane] of lanes) {
      const isAnswered = lane.spans.at(-1)?.kind === "question" && version.labels.run !== "cancelled"; // or withdrawn
      if (isOver || !snapshot.phases.has(id)) close(lane, at, isAnswered ? undefined : "cancelled");
    }
  });
  const sorted = [...lanes.values()].sort((a, b) => (a.spans[0] as Span).from - (b.spans[0] as Span).from);
  const times = snapshots.map(timeOf);
  return {
    lanes: [...queueLanes(queueSpans(snapshots)), ...joinChildren(sorted)],
    takeovers,
    from: times[0] ?? 0,
    to: times.at(-1) ?? 0,
  };
}

/** Returns the waits for a worker: after the start, after an answer, and after the end of a sleep. */
function queueSpans(snapshots: readonly Snapshot[]): Span[] {
  return snapshots.flatMap((snapshot, i): Span[] => {
    const [before, next] = [snapshots[i - 1], snapshots[i + 1]];
    const { run, wake } = snapshot.version.labels;
    if (run === "sleeping" && next) {
      const from = Math.max(1000 * Number(wake), timeOf(snapshot));
      return timeOf(next) - from >= minLateness ? [{ kind: "queue", from, to: timeOf(next) }] : [];
    }
    const isSameClaim = snapshot.version.epoch === next?.version.epoch; // a worker has saved a default answer
    const isAnswered = before?.version.labels.run === "waiting" && hasNewAnswer(snapshot, before) && !isSameClaim;
    const isQueued = run === "open" && (!snapshot.hasStarted || isAnswered);
    return isQueued ? [{ kind: "queue", from: timeOf(snapshot), ...(next && { to: timeOf(next) }) }] : [];
  });
}

/** Gives each child one lane. `run.spawn` and the wait for its result have separate records. */
function joinChildren(lanes: readonly Lane[]): Lane[] {
  const joined = new Map<string, Lane>();
  for (const lane of lanes) {
    const first = joined.get(lane.child ?? lane.id);
    if (!first) {
      joined.set(lane.child ?? lane.id, lane);
      continue;
    }
    const { from } = first.spans.pop() as Span;
    first.spans.push(...lane.spans.map((span, i) => (i === 0 ? { ...span, from } : span)));
  }
  return [...joined.values()];
}

function isOpenAttempt(span: Span | undefined): boolean {
  return span?.kind === "attempt" && span.to === undefined;
}

function isSame(a: Phase, b: Phase): boolean {
  return a.kind === b.kind && a.hasEnded === b.hasEnded && a.attempt === b.attempt && a.failures === b.failures;
}

function nameOf(id: string): string {
  const text = id.slice("step ".length);
  return id.startsWith("asks ") && oldQuestionKind(text) ? "Retry the run?" : text;
}

/** A save. `previous` is the time of the same claim's previous save, or else equals `at`. */
interface Save {
  at: number;
  previous: number;
  instance: string;
}

/** Updates a lane after its record has changed. */
function advance(lane: Lane, old: Phase, phase: Phase, { at, previous, instance }: Save): void {
  if (old.hasEnded && phase.hasEnded) return;
  const last = lane.spans.at(-1);
  const open = (kind: Span["kind"], from: number) => {
    const start = Math.min(at, Math.max(from, last?.to ?? last?.from ?? 0));
    close(lane, start, isOpenAttempt(last) ? "lost" : undefined);
    lane.spans.push({ kind, from: start, ...(kind === "attempt" && { instance }) });
  };
  const isOpen = (kind: Phase["kind"]) => last?.kind === kind && last.to === undefined;
  const hasFailedAgain = !phase.hasEnded && phase.failures > old.failures;
  // The start of a short attempt is never saved. The attempt began after the previous save.
  const unsavedStart = Math.max(previous, old.next);
  if (hasFailedAgain && (phase.kind === "backoff" || isOpen("attempt"))) {
    const isFirstSeen = old === idle && previous === at; // the attempt precedes the loaded versions
    if (!isOpen("attempt") && !isFirstSeen) open("attempt", unsavedStart);
    close(lane, at, "failed", phase.error);
  }
  if (phase.hasEnded) {
    const needsSpan = !isOpen(phase.kind) && phase.outcome !== "cancelled" && last?.outcome !== "lost";
    if (needsSpan && phase.kind) open(phase.kind, phase.since || (phase.kind === "attempt" ? unsavedStart : at));
    close(lane, at, phase.outcome, phase.outcome === "failed" ? phase.error : undefined);
  } else if (phase.kind === "attempt") {
    open("attempt", old === idle && at - previous <= startDelay ? previous : at);
  } else if (phase.kind === "") {
    close(lane, at, isOpen("attempt") ? "cancelled" : undefined);
  } else {
    close(lane, at);
    lane.spans.push({ kind: phase.kind, from: Math.min(at, phase.since || at) });
  }
}
