// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// All that the view of a version needs. It is loaded together, so that one version replaces another at once.

import { ask, type Difference, path, type Version } from "./api";
import { newTurns } from "./conversation";
import { load as loadPreview, type Preview } from "./preview";
import { piece } from "./read";

const compared = 8_000_000; // bytes of both states together that are compared without a question
const ofRun = 4_000_000; // bytes of a run that are loaded without a question: its steps can be read only from the whole

/** What the person wants to see. */
export interface Wish {
  version: Version;
  /** The version that it is compared with, 0 for none. */
  before: number;
  /** The view, undefined for the one that suits the state. */
  show: string | undefined;
  /** The bytes that the person has asked for, 0 for none. Any number has long states compared. */
  more: number;
}

/** A version as it is shown. */
export interface Reading extends Wish {
  show: string;
  preview: Preview | undefined;
  /** Undefined if the states are too long to compare them without a question. */
  difference?: Difference;
  /** Which messages the version before did not have. */
  fresh?: boolean[];
}

/** Reports whether a version is that of a durable run. */
export function hasSteps({ agent, labels }: Version): boolean {
  return agent.startsWith("runs/") && "run" in labels;
}

/** Loads what a wish needs. It takes the state from the last reading if that has it. */
export async function read(namespace: string | undefined, wish: Wish, last: Reading | undefined, signal: AbortSignal) {
  const { version, before, more } = wish;
  const asked = wish.show ?? (hasSteps(version) ? "steps" : undefined);
  const limit = Math.max(more, asked === "steps" ? ofRun : piece);
  let preview = last?.version.version === version.version && last.version.sha256 === version.sha256 ? last.preview : undefined;
  if (asked !== "changes" && (!preview || preview.loaded < Math.min(limit, version.size))) {
    preview = await loadPreview(namespace, version, limit, signal);
  }
  const reading: Reading = {
    ...wish,
    preview,
    show: asked ?? (preview?.turns ? "conversation" : before > 0 ? "changes" : "state"),
  };
  if (before === 0) return reading;
  if (reading.show === "changes" && (more > 0 || 2 * version.size <= compared)) {
    const query = { namespace, from: before, to: version.version };
    reading.difference = await ask<Difference>(path("diff", version.agent), { query, signal });
  }
  if (reading.show === "conversation" && preview?.turns) {
    const earlier = await previewOf(namespace, version.agent, before, signal).catch(() => undefined); // then nothing is marked
    reading.fresh = earlier?.turns ? newTurns(earlier.turns, preview.turns) : [];
  }
  return reading;
}

async function previewOf(namespace: string | undefined, agent: string, number: number, signal: AbortSignal) {
  const query = { namespace, before: number + 1, limit: 1 };
  const { versions } = await ask<{ versions: Version[] }>(path("versions", agent), { query, signal });
  return versions[0] && loadPreview(namespace, versions[0], piece, signal);
}
