// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Loads all data for the view of a version together, so that one version replaces another in a
// single render.

import { type Difference, fetchJSON, path, type Version } from "./api";
import { compareStored, type Pair } from "./compare";
import { maxLoad, piece } from "./decode";
import { compareGraphStates } from "./graph-diff";
import { contentKind } from "./kinds";
import { type Marked, markChanges } from "./marks";
import { loadNewest, load as loadPreview, type Preview } from "./preview";

const compared = 8_000_000; // max total bytes of two states that are compared without asking the user
const ofConversation = 1_000_000; // bytes from the end of a conversation that are loaded at first
const ofRun = 4_000_000; // max bytes of a run or a session that are loaded without asking the user; its steps or messages need the whole state

/** The version that the user has selected, and how it should be displayed. */
export interface ViewRequest {
  version: Version;
  /** The number of the version to compare with, or 0 for none. */
  before: number;
  /** The selected view. If it is undefined, the view is chosen to suit the state. */
  show: string | undefined;
  /**
   * The number of bytes of the state that the user has asked to load, or 0 for the default. A
   * positive number also means that the user agrees to compare large states.
   */
  more: number;
}

/** A `ViewRequest`, together with the data that was loaded for it. */
export interface Reading extends ViewRequest {
  namespace: string | undefined;
  show: string;
  preview: Preview | undefined;
  /** The diff, or undefined if the states are too large to compare without confirmation. */
  difference?: Difference;
  /** The nodes of a graph that have caused the differences, if they are known. */
  writers?: string[];
  /** The messages with their changes since the earlier version, if these are known. */
  marked?: Marked | undefined;
}

/** Reports whether a version belongs to a run or to a LangGraph thread. */
export function hasSteps(version: Version): boolean {
  const kind = contentKind(version);
  return kind === "langgraph" ? "checkpoint" in version.labels : kind === "durable" || kind === "workflow-sdk";
}

/**
 * Loads the data for displaying the selected version. If possible, it reuses the state from `last`,
 * the previous result.
 */
export async function read(
  namespace: string | undefined,
  selection: ViewRequest,
  last: Reading | undefined,
  signal: AbortSignal,
): Promise<Reading> {
  const { version, before, more } = selection;
  const asked = selection.show ?? (hasSteps(version) ? "steps" : undefined);
  const kind = contentKind(version);
  const needsWholeState = kind === "session" || (asked === "steps" && kind !== "langgraph");
  const limit = Math.max(more, needsWholeState ? ofRun : piece);
  let preview = last?.version.version === version.version && last.version.sha256 === version.sha256 ? last.preview : undefined;
  const lacks = (bytes: number) => !preview || preview.loaded < Math.min(bytes, version.size);
  const ofEnd = Math.max(limit, ofConversation);
  if (asked === "conversation" || asked === undefined) {
    const isBeginning = lacks(version.size) && !preview?.isTail;
    const searched = asked ? Math.max(ofEnd, maxLoad) : ofEnd;
    if (isBeginning || lacks(preview?.turns ? ofEnd : searched))
      preview = await loadNewest(namespace, version, ofEnd, searched, signal);
  }
  const show = asked ?? (preview?.turns ? "conversation" : before > 0 ? "changes" : "state");
  const isComparedByNode = show === "changes" && kind !== "langgraph";
  if (show !== "conversation" && !isComparedByNode && (preview?.isTail || lacks(limit))) {
    preview = await loadPreview(namespace, version, limit, signal);
  }
  const reading: Reading = { ...selection, namespace, preview, show };
  if (before === 0) return reading;
  if (show === "changes" && preview?.graph) {
    const earlier = await earlierVersion(reading, signal);
    const graph = earlier && (await loadPreview(namespace, earlier, piece, signal)).graph;
    if (graph)
      return { ...reading, ...(await compareGraphStates(pairOf(reading, earlier.version), graph, preview.graph, signal)) };
  }
  if (show === "changes" && (more > 0 || 2 * version.size <= compared)) {
    reading.difference = await compareStored(pairOf(reading), signal);
  }
  if (show === "conversation") {
    reading.marked = await loadMarks(reading, ofEnd, signal).catch(() => undefined); // on failure, no message is marked
  }
  return reading;
}

/** Returns the two versions that a reading compares. */
export function pairOf({ namespace, version, before }: Reading, from = before): Pair {
  return { namespace, agent: version.agent, from, to: version.version };
}

async function loadMarks(reading: Reading, bytes: number, signal: AbortSignal): Promise<Marked | undefined> {
  const { namespace, preview } = reading;
  const version = preview?.turns && (await earlierVersion(reading, signal));
  if (!preview?.turns || !version) return undefined;
  const loaded = Math.max(bytes, preview.loaded);
  const earlier = await loadNewest(namespace, version, loaded, Math.max(loaded, maxLoad), signal);
  if (!earlier.turns) return undefined;
  const before = { turns: earlier.turns, isPartial: earlier.isTail === true };
  const now = { turns: preview.turns, isPartial: preview.isTail === true };
  return markChanges(pairOf(reading, version.version), before, now, signal);
}

/** Returns the version with which a reading is compared, or the one before it if it was removed. */
async function earlierVersion({ namespace, version, before }: Reading, signal: AbortSignal): Promise<Version | undefined> {
  const query = { namespace, before: before + 1, limit: 1 };
  return (await fetchJSON<{ versions: Version[] }>(path("versions", version.agent), { query, signal })).versions[0];
}
