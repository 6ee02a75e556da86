// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Loads the versions and the children of a durable run for its time axis.

import { type Agent, fetchJSON, path, request, type Version } from "./api";
import { parse } from "./decode";
import { parentOf } from "./kinds";
import { hasFailed } from "./run-records";
import { type Snapshot, scheduleOf, snapshotOf } from "./run-schedule";
import type { Lane, Schedule } from "./spans";

const maxVersions = 1000; // the limit of one request

/** The schedule of a run's newest versions. */
export interface RunHistory extends Schedule {
  /** Whether the budget has excluded earlier versions. */
  hasEarlier: boolean;
  /** Whether versions are missing for another reason: retention, or the limit of a request. */
  hasGaps: boolean;
}

/** Selects the versions up to `last` whose states have at most `budget` bytes in total. */
export interface RunQuery {
  namespace: string | undefined;
  last: Version;
  budget: number;
  withChildren: boolean;
}

/** Loads a run's history with at most three requests. `cache` keeps the snapshots of the previous load. */
export async function loadRunHistory(query: RunQuery, cache: Map<number, Snapshot>, signal: AbortSignal): Promise<RunHistory> {
  const { namespace, last } = query;
  const { versions } = await fetchJSON<{ versions: Version[] }>(path("versions", last.agent), {
    query: { namespace, before: last.version + 1, limit: maxVersions },
    signal,
  });
  const live = versions.filter(({ state }) => state === "live");
  let size = 0;
  const wanted = live
    .filter((version, i) => {
      size += version.size;
      return i === 0 || size <= query.budget;
    })
    .reverse();
  const missing = wanted.filter(({ version, sha256 }) => cache.get(version)?.version.sha256 !== sha256);
  const states = await loadStates(namespace, missing, signal);
  for (const version of missing) {
    const state = states.get(version.version);
    if (state !== undefined) cache.set(version.version, snapshotOf(version, parse(state)));
  }
  const snapshots = wanted.flatMap(({ version }) => cache.get(version) ?? []);
  cache.clear();
  for (const snapshot of snapshots) cache.set(snapshot.version.version, snapshot);

  const schedule = scheduleOf(snapshots);
  const childEnds = query.withChildren ? await addChildren(namespace, schedule.lanes, signal) : [];
  const hasEarlier = wanted.length < live.length;
  const first = snapshots[0]?.version;
  const hasHoles = last.version - (first?.version ?? 0) >= snapshots.length;
  const lacksStart = !hasEarlier && (snapshots[0]?.phases.size ?? 0) > 0;
  return { ...schedule, to: Math.max(schedule.to, ...childEnds), hasEarlier, hasGaps: hasHoles || lacksStart };
}

/** Returns the text of each version that still exists, by its number. */
async function loadStates(namespace: string | undefined, versions: readonly Version[], signal: AbortSignal) {
  const states = new Map<number, string>();
  if (versions.length === 0) return states;
  const body = { get: versions.map(({ agent, version }) => ({ agent, version })) };
  const answer = await request("states", { method: "POST", query: { namespace }, body, signal });
  const bytes = new Uint8Array(await answer.arrayBuffer());
  const decoder = new TextDecoder();
  // Each state follows one line of JSON with its size.
  for (let at = 0, start = bytes.indexOf(10) + 1; start > 0; start = bytes.indexOf(10, at) + 1) {
    const head: Version & { problem?: unknown } = JSON.parse(decoder.decode(bytes.subarray(at, start)));
    at = start + head.size;
    if (!head.problem) states.set(head.version, decoder.decode(bytes.subarray(start, at)));
  }
  return states;
}

/**
 * Ends the lane of each child at the child's own end, because a parent may wait for it later, or
 * never. Returns these ends.
 */
async function addChildren(namespace: string | undefined, lanes: readonly Lane[], signal: AbortSignal): Promise<number[]> {
  const starters = new Map(lanes.flatMap((lane) => (lane.child ? [[lane.child, lane] as const] : [])));
  const [one] = starters.keys();
  if (!one) return [];
  const query = { namespace, prefix: parentOf(one), limit: maxVersions };
  const { agents } = await fetchJSON<{ agents: Agent[] }>("agents", { query, signal });
  const ends: number[] = [];
  for (const child of agents) {
    const span = starters.get(child.agent)?.spans.at(-1);
    if (!child.version || span?.to === undefined || span.outcome) continue;
    const { run } = child.version.labels;
    const savedAt = Date.parse(child.version.created_at);
    span.outcome = run === "cancelled" ? "cancelled" : hasFailed(child.version) ? "failed" : undefined;
    if (run === "done" || span.outcome) span.to = Math.max(span.from, savedAt);
    else delete span.to;
    ends.push(savedAt);
  }
  return ends;
}
