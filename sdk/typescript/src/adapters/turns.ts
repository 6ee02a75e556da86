// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The operations on a served step and its effects that only adapters need.

import type { ServeTurn } from "../agents/serve.js";
import type { Agent } from "../store/agent.js";
import * as effects from "../store/effect.js";

/** Replaces the labels that the following saves of a step add to their versions. */
export function setLabels<S>(turn: ServeTurn<S>, labels: Record<string, string>): void {
  turn.labels = labels;
}

/** Saves in the middle of a step without recording progress. A repeat of the step still gets the step's commits. */
export async function saveWithoutProgress<S>(turn: ServeTurn<S>): Promise<void> {
  turn.savesProgress = false;
  try {
    await turn.save();
  } finally {
    turn.savesProgress = true;
  }
}

/** Makes readers discard the chunks that a step has streamed since its last save. The step continues. */
export function discardChunks<S>(turn: ServeTurn<S>): Promise<void> {
  return turn.output.discard();
}

/**
 * Returns the progress of an effect, without beginning it. The outcome of an `open` or `unknown` effect is not
 * recorded. Another attempt can continue an `open` effect, and an `unknown` effect waits for a resolution.
 */
export function effectStatus(agent: Agent, id: string): Promise<"not begun" | "open" | "unknown" | "done" | "failed"> {
  return effects.effectStatus(agent, id);
}
