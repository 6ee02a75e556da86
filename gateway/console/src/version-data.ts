// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Loads all data for the view of a version together, so that one version replaces another in a
// single render.

import { type Difference, fetchJSON, path, type Version } from "./api";
import { newTurns } from "./conversation";
import { piece } from "./decode";
import { compareGraphStates } from "./graph-diff";
import { contentKind } from "./kinds";
import { load as loadPreview, type Preview } from "./preview";

const compared = 8_000_000; // max total bytes of two states that are compared without asking the user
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
  show: string;
  preview: Preview | undefined;
  /** The diff, or undefined if the states are too large to compare without confirmation. */
  difference?: Difference;
  /** The nodes of a graph that have caused the differences, if they are known. */
  writers?: string[];
  /** For each message, whether it is new since the previous version. */
  fresh?: boolean[];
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
  const isComparedByNode = asked === "changes" && kind !== "langgraph";
  if (!isComparedByNode && (!preview || preview.loaded < Math.min(limit, version.size))) {
    preview = await loadPreview(namespace, version, limit, signal);
  }
  const reading: Reading = {
    ...selection,
    preview,
    show: asked ?? (preview?.turns ? "conversation" : before > 0 ? "changes" : "state"),
  };
  if (before === 0) return reading;
  if (reading.show === "changes" && preview?.graph) {
    const earlier = await previewOf(namespace, version.agent, before, signal);
    if (earlier?.graph) return { ...reading, ...compareGraphStates(earlier.graph, preview.graph) };
  }
  if (reading.show === "changes" && (more > 0 || 2 * version.size <= compared)) {
    const query = { namespace, from: before, to: version.version };
    reading.difference = await fetchJSON<Difference>(path("diff", version.agent), { query, signal });
  }
  if (reading.show === "conversation" && preview?.turns) {
    const earlier = await previewOf(namespace, version.agent, before, signal).catch(() => undefined); // on failure, no message is marked as new
    reading.fresh = earlier?.turns ? newTurns(earlier.turns, preview.turns) : [];
  }
  return reading;
}

async function previewOf(namespace: string | undefined, agent: string, number: number, signal: AbortSignal) {
  const query = { namespace, before: number + 1, limit: 1 };
  const { versions } = await fetchJSON<{ versions: Version[] }>(path("versions", agent), { query, signal });
  return versions[0] && loadPreview(namespace, versions[0], piece, signal);
}
