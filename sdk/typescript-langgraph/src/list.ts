// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Lists of checkpoints.

import { type Agent, type Hawser, hasCode, type Version } from "hawserdb";
import { type Unpacked, unpack } from "./record.js";

export const idLabel = "checkpoint"; // the label that holds the id of the checkpoint stored in a version
const emptiedLabel = "emptied"; // marks a version that a thread's rollback saved to remove all checkpoints of a subgraph
const restoredLabel = "hawser.archive"; // the label of a version that was restored from an archive
const ahead = 32; // how many checkpoints a listing reads ahead to sort them by id
export const batch = 16; // max concurrent requests

/** Identifies the newest agent version that stores the checkpoint with this id. */
export interface Found {
  id: string;
  agent: Agent;
  version: number;
  labels: Version["labels"];
}

/**
 * Yields the agent's versions that store a checkpoint or its writes, newest first. With `id`, it
 * yields only the versions for that checkpoint.
 */
export async function* recordsOf(agent: Agent, id?: string): AsyncGenerator<Version, undefined> {
  try {
    for await (const version of agent.versions(id ? { labels: { [idLabel]: id } } : {})) {
      if (version.state === "live" && version.labels[idLabel] !== undefined) yield version;
    }
  } catch (error) {
    if (!hasCode(error, "not_found")) throw error;
  }
  return undefined;
}

/** Yields the same versions as `recordsOf`, without those that a rollback or a restore has undone. */
async function* currentRecordsOf(agent: Agent): AsyncGenerator<Version, undefined> {
  let maxVersion = Number.POSITIVE_INFINITY;
  let maxId = "";
  try {
    for await (const version of agent.versions()) {
      const { labels, origin } = version;
      if (version.state !== "live" || version.version > maxVersion) continue;
      if (labels[emptiedLabel]) break;
      const id = labels[idLabel];
      if (id === undefined || (maxId && id > maxId)) continue;
      if (origin?.agent === version.agent) maxVersion = origin.version;
      else if (labels[restoredLabel]) maxId = id;
      yield version;
    }
  } catch (error) {
    if (!hasCode(error, "not_found")) throw error;
  }
  return undefined;
}

/**
 * Yields the checkpoints that an agent stores, in descending order of id. With `id`, it yields only
 * that checkpoint.
 *
 * It streams the results, so that a short list does not scan all versions. The versions are already
 * in id order, except where an old checkpoint received a late write. The function reads ahead to
 * put those in order.
 */
export async function* newestFirst(agent: Agent, id?: string): AsyncGenerator<Found, undefined> {
  const seen = new Set<string>();
  const found: Found[] = []; // in ascending order of id
  for await (const { version, labels } of id ? recordsOf(agent, id) : currentRecordsOf(agent)) {
    const id = labels[idLabel] as string;
    if (seen.has(id)) continue;
    seen.add(id);
    const place = found.findLastIndex((other) => other.id < id) + 1;
    found.splice(place, 0, { id, agent, version, labels });
    if (found.length > ahead) yield found.pop() as Found;
  }
  yield* found.reverse();
  return undefined;
}

/** Merges the records of several agents, in descending order of id. */
export async function* merge(lists: AsyncGenerator<Found, undefined>[]): AsyncGenerator<Found, undefined> {
  const heads: { list: AsyncGenerator<Found, undefined>; next: Found | undefined }[] = [];
  for (let i = 0; i < lists.length; i += batch) {
    const some = lists.slice(i, i + batch).map(async (list) => ({ list, next: (await list.next()).value }));
    heads.push(...(await Promise.all(some)));
  }
  for (;;) {
    let first: (typeof heads)[number] | undefined;
    for (const head of heads) if (head.next && !(first?.next && first.next.id >= head.next.id)) first = head;
    if (!first?.next) return undefined;
    yield first.next;
    first.next = (await first.list.next()).value;
  }
}

/**
 * Loads and unpacks versions, with the names of their agents. It omits versions that were removed
 * meanwhile.
 */
export async function unpacked(hawser: Hawser, wanted: Found[]): Promise<(Unpacked & { agent: string })[]> {
  const oldestFirst = wanted.toSorted((a, b) => a.version - b.version); // oldest first, so that the node can send each version as a delta against the previous one
  const states = await hawser.loadAll(oldestFirst.map(({ agent, version }) => ({ agent: agent.name, version })));
  return wanted.flatMap((one) => {
    const state = states[oldestFirst.indexOf(one)] as Uint8Array | undefined;
    return state ? [{ ...unpack(state), agent: one.agent.name }] : [];
  });
}
