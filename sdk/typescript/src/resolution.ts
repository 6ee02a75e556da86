// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Waits for the resolution of an effect with an unknown outcome.

import type { Agent, Owned } from "./agent.js";
import { unknownEffects } from "./effect.js";
import { HawserError } from "./errors.js";
import { causes } from "./transient.js";

/** An effect with an unknown outcome. */
export interface UnknownEffect {
  agent: Agent;
  id: string;
}

/** Returns the unknown effect that an error is about, also if the error wraps it or is an `AggregateError`. */
export function unknownEffect(error: unknown, depth = 10): UnknownEffect | undefined {
  for (const cause of causes(error)) {
    const members: unknown[] = depth > 0 && cause instanceof AggregateError ? cause.errors : [];
    const found = unknownEffects.get(cause) ?? members.map((member) => unknownEffect(member, depth - 1)).find(Boolean);
    if (found) return found;
  }
  return undefined;
}

/**
 * Returns what the owner of an agent does next about an unknown effect. After `repeat` the step gets the outcome.
 *
 * The cluster refuses a resolution while the claim that began the effect lasts, so that claim must be released. Other
 * effects finish first, because a new claim would reject their results. The claim of `hawser agent run` has no lease in
 * this process, and cannot be released.
 */
export async function poll(own: Owned, { agent, id }: UnknownEffect): Promise<"wait" | "repeat" | "release"> {
  try {
    const answer = await agent.db.call("GET", `effects/${agent.name}`, { query: { id }, signal: own.stop });
    const [effect] = (answer.json() as { effects: { state: string; epoch: number; inherited: boolean }[] }).effects;
    if (effect?.state !== "open") return "repeat";
    const { hold } = own;
    const isOwn = agent.name === own.name && agent.db.namespace === own.db.namespace && !effect.inherited;
    return isOwn && effect.epoch === hold.epoch && hold.lease && !hold.pulse.hasEffects ? "release" : "wait";
  } catch (error) {
    return error instanceof HawserError && error.retry !== "never" ? "wait" : "repeat";
  }
}
