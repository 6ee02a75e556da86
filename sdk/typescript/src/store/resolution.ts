// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Waits for the resolution of an effect with an unknown outcome.

import { HawserError } from "../base/errors.js";
import { causes } from "../base/transient.js";
import type { Owned } from "./agent.js";
import { unknownEffects } from "./effect.js";
import type { Handle } from "./handle.js";

/** An effect with an unknown outcome. */
export interface UnknownEffect {
  agent: Handle;
  id: string;
}

/**
 * Returns the effect with an unknown outcome that caused an error. It also searches wrapped errors
 * and the members of an `AggregateError`.
 */
export function unknownEffect(error: unknown, depth = 10): UnknownEffect | undefined {
  for (const cause of causes(error)) {
    const members: unknown[] = depth > 0 && cause instanceof AggregateError ? cause.errors : [];
    const found = unknownEffects.get(cause) ?? members.map((member) => unknownEffect(member, depth - 1)).find(Boolean);
    if (found) return found;
  }
  return undefined;
}

/**
 * Checks an effect with an unknown outcome, and returns the owner's next action. `repeat` means
 * that the owner runs the step again, which then gets the outcome.
 *
 * The cluster rejects a resolution while the claim that began the effect is held, so the owner must
 * release that claim. The owner first lets other effects finish, because a new claim would reject
 * their results. A claim held by `hawser agent run` has no lease in this process, and cannot be
 * released.
 */
export async function poll(own: Owned, { agent, id }: UnknownEffect): Promise<"wait" | "repeat" | "release"> {
  try {
    const answer = await agent.db.call("GET", `effects/${agent.name}`, { query: { id }, signal: own.stop });
    const [effect] = (answer.json() as { effects: { state: string; epoch: number; inherited: boolean }[] }).effects;
    if (effect?.state !== "open") return "repeat";
    const { hold } = own;
    const isOwn = agent.name === own.name && agent.db.namespace === own.db.namespace && !effect.inherited;
    return isOwn && effect.epoch === hold.epoch && hold.lease && !hold.detector.hasEffects ? "release" : "wait";
  } catch (error) {
    return error instanceof HawserError && error.retry !== "never" ? "wait" : "repeat";
  }
}
