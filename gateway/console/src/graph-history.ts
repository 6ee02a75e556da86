// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Loads the steps of a LangGraph thread or subgraph, and finds the subgraphs that each step ran.

import { type Agent, fetchJSON, path, type Ref, type Version } from "./api";
import { isField } from "./channels";
import { type Checkpoint, checkpointType, openCheckpoint, rangesOf, withCarried } from "./checkpoint";
import { emptyTask, loadSnapshot, type Snapshot, type Task } from "./graph-tasks";
import { subgraphPrefix } from "./kinds";

const pageSize = 1000;
const maxPages = 10; // max pages of versions, and of subgraphs
const firstBytes = 32_000; // bytes of each checkpoint that are loaded at first
const maxCached = 2000; // max decoded checkpoints in a cache

/** One superstep of a graph: the tasks that ran at the same time. */
export interface GraphStep {
  /** The checkpoint before the step. */
  before: Snapshot;
  /** The id of the checkpoint after the step, or "" if the step has not ended. */
  next: string;
  /** LangGraph's number of the step, or NaN if it is unknown. */
  number: number;
  /** The first and the last version that store the checkpoint before the step. */
  first: Version;
  last: Version;
  /** The duration in milliseconds, or NaN if it is unknown. */
  duration: number;
  tasks: Task[];
}

/** The newest steps of a graph, oldest first. */
export interface GraphHistory {
  steps: GraphStep[];
  /** Whether a higher limit returns earlier steps. */
  hasMore: boolean;
  /** Whether the steps end at a checkpoint that cannot be decoded. */
  isMalformed: boolean;
  /** For a fork, its source, and the checkpoint at which it was forked. */
  fork?: { origin: Ref; checkpoint: string };
  newest: Snapshot | undefined;
}

/** Selects the steps to load. */
export interface HistoryQuery {
  namespace: string | undefined;
  agent: string;
  limit: number;
  /** Only versions up to this number are read. */
  upTo?: number | undefined;
  /** Only versions that were saved up to this time are read. */
  until?: string | undefined;
  /** Only checkpoints with ids in the range [from, to) are read. Ids increase with time. */
  from?: string | undefined;
  to?: string | undefined;
}

/** Decoded checkpoints by agent and checksum. */
export type SnapshotCache = Map<string, Snapshot | undefined>;

interface Stored {
  first: Version;
  last: Version;
  /** The later version that carries the checkpoint's writes. */
  carrier: Version | undefined;
}

/** Loads the steps that led to the newest selected checkpoint. Abandoned branches are left out. */
export async function loadHistory(query: HistoryQuery, cache: SnapshotCache, signal: AbortSignal): Promise<GraphHistory> {
  const { stored, fork } = await listCheckpoints(query, signal);
  if (cache.size > maxCached) cache.clear();
  const opened = new Map<Version, Promise<Checkpoint | undefined>>();
  const open = (version: Version) => {
    const get = rangesOf(query.namespace, version, signal);
    const checkpoint = opened.get(version) ?? get(0, firstBytes).then((start) => openCheckpoint(start, version.size, get));
    opened.set(version, checkpoint);
    return checkpoint;
  };
  const load = async ({ last, carrier }: Stored) => {
    const key = `${last.agent} ${last.sha256} ${carrier?.sha256}`;
    if (cache.has(key)) return cache.get(key);
    const checkpoint = await open(last);
    const snapshot = checkpoint && (await loadSnapshot(withCarried(checkpoint, carrier && (await open(carrier)))));
    cache.set(key, snapshot);
    return snapshot;
  };
  // A version without the label "source" holds writes that arrived before their checkpoint.
  const ids = [...stored.keys()]
    .filter((id) => "source" in (stored.get(id)?.last.labels ?? {}))
    .sort()
    .reverse();
  await Promise.all(ids.slice(0, query.limit + 1).map((id) => load(stored.get(id) as Stored)));

  const history: GraphHistory = { steps: [], hasMore: false, isMalformed: false, newest: undefined, ...(fork && { fork }) };
  let child: (Stored & { snapshot: Snapshot }) | undefined;
  for (let id = ids[0] ?? "", versions = stored.get(id); versions; versions = stored.get(id)) {
    history.hasMore = history.steps.length >= query.limit;
    if (history.hasMore) break;
    const snapshot = await load(versions);
    history.isMalformed = !snapshot;
    if (!snapshot) break;
    history.newest ??= snapshot;
    const step = stepOf(snapshot, versions, child);
    if (step.tasks.length > 0) history.steps.push(step);
    child = { ...versions, snapshot };
    stored.delete(id); // a malformed parent must not cause an endless loop
    id = snapshot.parent;
  }
  history.steps.reverse();
  linkTasks(history.steps);
  return history;
}

/** Groups an agent's versions by checkpoint, without the versions that a rollback has undone. */
async function listCheckpoints({ namespace, agent, limit, upTo, until, from, to }: HistoryQuery, signal: AbortSignal) {
  const stored = new Map<string, Stored>();
  const carriers = new Map<string, Version>();
  let fork: GraphHistory["fork"];
  let max = upTo ?? Number.POSITIVE_INFINITY;
  for (let pages = 0; pages < maxPages && max > 0 && stored.size <= 2 * limit; pages++) {
    const query = { namespace, limit: pageSize, before: Number.isFinite(max) ? max + 1 : undefined };
    const { versions } = await fetchJSON<{ versions: Version[] }>(path("versions", agent), { query, signal });
    for (const version of versions) {
      if (version.version > max) continue;
      max = version.version - 1;
      if (version.state !== "live" || (until && Date.parse(version.created_at) > Date.parse(until))) continue;
      const { labels, origin } = version;
      if ("emptied" in labels) return { stored, fork };
      const id = labels.checkpoint ?? "";
      if (origin?.agent === agent) max = Math.min(max, origin.version);
      else if (origin) fork = { origin, checkpoint: id };
      if (labels.carries && !carriers.has(labels.carries)) carriers.set(labels.carries, version);
      if (!id || (from && id < from) || (to && id >= to)) continue;
      const known = stored.get(id);
      if (!known) stored.set(id, { first: version, last: version, carrier: carriers.get(id) });
      else if ("source" in labels) known.first = version;
    }
    if (versions.length < pageSize) break;
  }
  return { stored, fork };
}

function stepOf(before: Snapshot, { first, last }: Stored, child: (Stored & { snapshot: Snapshot }) | undefined): GraphStep {
  const source = child?.last.labels.source;
  const step = { before, first, last, number: Number(last.labels.step) + 1, next: child?.snapshot.id ?? "" };
  const written = before.tasks.filter(({ id }) => id);
  if (child && source === "loop") {
    // With durability="exit", LangGraph stores no writes. The versions of the channels still
    // identify the nodes that ran and the fields that changed.
    const hasEnded = written.some(({ state }) => state === "done");
    const tasks = hasEnded ? written : [{ ...written[0], ...summarize(before, child.snapshot), id: written[0]?.id ?? "" }];
    return { ...step, tasks, duration: child.snapshot.time - before.time };
  }
  if (child && source === "update") {
    const updates = written.filter(({ node, state }) => !node && state === "done");
    const tasks = (updates.length > 0 ? updates : [summarize(before, child.snapshot)]).map((task) => ({
      ...task,
      node: "update_state",
    }));
    return { ...step, tasks: [...written.filter(({ state }) => state !== "done"), ...tasks], duration: Number.NaN };
  }
  // The step has not ended. If a checkpoint follows, it starts a new run or a replay.
  const hasFailed = written.some(({ state }) => state === "failed");
  const duration = hasFailed && first !== last ? Date.parse(last.created_at) - Date.parse(first.created_at) : Number.NaN;
  const tasks = !child ? before.tasks : source === "fork" ? [] : written;
  return { ...step, tasks, duration };
}

/** Returns one task that stands for everything that happened between two checkpoints. */
function summarize(before: Snapshot, after: Snapshot): Task {
  const changed = (old: Snapshot["seen"], now: Snapshot["seen"]) =>
    Object.keys(now).filter((name) => isField(name) && JSON.stringify(old[name]) !== JSON.stringify(now[name]));
  return { ...emptyTask(changed(before.seen, after.seen).join(", "), "done"), changed: changed(before.versions, after.versions) };
}

/**
 * Copies the arguments of each tool call from the model's request to the task that executed it. It
 * also counts the tokens of a message only once, although a later node may rewrite the message.
 */
function linkTasks(steps: readonly GraphStep[]): void {
  const requests = new Map<string, unknown>();
  const counted = new Set<string>();
  for (const step of steps) {
    step.tasks = step.tasks.map((task) => {
      const calls = task.calls.map((call) => ({ ...call, args: call.args ?? requests.get(call.id) }));
      const usage = task.usage.filter(({ id }) => !id || !counted.has(id));
      for (const { id, args } of task.requested) requests.set(id, args);
      for (const { id } of usage) counted.add(id);
      return { ...task, calls, usage };
    });
  }
}

/** A subgraph of a thread. */
export interface Subgraph {
  agent: string;
  /** The segments of its namespace, such as "tools:TASK". A subgraph with its own memory has no task ids. */
  ns: string[];
  /** The id of its newest checkpoint. */
  newest: string;
}

/** Lists the subgraphs of a thread. */
export async function loadSubgraphs(namespace: string | undefined, thread: string, signal: AbortSignal): Promise<Subgraph[]> {
  const prefix = `${subgraphPrefix(thread)}/`;
  const subgraphs: Subgraph[] = [];
  let page = "";
  for (let pages = 0; pages < maxPages; pages++) {
    const query = { namespace, prefix, page, limit: pageSize };
    const answer = await fetchJSON<{ agents: Agent[]; next: string }>("agents", { query, signal });
    for (const { agent, version } of answer.agents) {
      const segment = agent.slice(prefix.length);
      const newest = version?.labels.checkpoint;
      if (!newest || version.content_type !== checkpointType || !segment || segment.includes("/")) continue;
      subgraphs.push({ agent, newest, ns: (await namespaceOf(namespace, segment, version, signal)).split("|") });
    }
    page = answer.next;
    if (!page) break;
  }
  return subgraphs;
}

/** Returns a subgraph's namespace. The agent's name contains only the hash of a long namespace. */
async function namespaceOf(
  namespace: string | undefined,
  segment: string,
  version: Version,
  signal: AbortSignal,
): Promise<string> {
  if (segment.startsWith("sha256-")) {
    const get = rangesOf(namespace, version, signal);
    const ns = (await openCheckpoint(await get(0, firstBytes), version.size, get))?.head.ns;
    return typeof ns === "string" ? ns : segment;
  }
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/**
 * Returns the subgraphs that each task of a step has started. The additional last list holds the
 * step's subgraphs whose task is unknown, because a task's id is stored only when the task ends.
 */
export function subgraphsOf(step: GraphStep, all: readonly Subgraph[]): Subgraph[][] {
  const parent = step.before.ns ? step.before.ns.split("|") : [];
  const nodeOf = (segment: string) => segment.split(":")[0];
  const lists: Subgraph[][] = [...step.tasks.map(() => []), []];
  for (const subgraph of all) {
    // A number follows the task's segment if the task calls several subgraphs.
    const [own = "", call = "0", ...deeper] = subgraph.ns.slice(parent.length);
    const [node, id] = own.split(":");
    const isBelow = parent.every((segment, i) => subgraph.ns[i] === (id ? segment : nodeOf(segment)));
    if (!isBelow || !node || /^\d+$/.test(own) || !/^\d+$/.test(call) || deeper.length > 0) continue;
    let index = step.tasks.findIndex((task) => (id ? task.id === id : task.node === node && subgraph.newest > step.before.id));
    if (index < 0) {
      if (!id || subgraph.newest < step.before.id || (step.next && subgraph.newest > step.next)) continue;
      const candidates = step.tasks.filter((task) => !task.id && task.node === node);
      index = candidates.length === 1 ? step.tasks.indexOf(candidates[0] as Task) : step.tasks.length;
    }
    lists[index]?.push(subgraph);
  }
  return lists;
}
