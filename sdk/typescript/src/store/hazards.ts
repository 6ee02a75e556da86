// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Warnings that a client logs once per agent.

import type { Handle } from "./handle.js";

const maxAgents = 100; // per client and hazard; further agents are not logged
const warned = new WeakMap<object, Map<string, Set<string>>>();

/** Logs a hazard, unless the agent's client has already logged it for this agent, or for `limit` agents. `log` replaces the console. */
export function warnOnce({ db, name }: Handle, hazard: string, log?: (message: string) => void, limit = maxAgents): void {
  const hazards = warned.get(db) ?? new Map<string, Set<string>>();
  const names = hazards.get(hazard) ?? new Set();
  if (names.has(name) || names.size >= limit) return;
  names.add(name);
  hazards.set(hazard, names);
  warned.set(db, hazards);
  if (log) log(hazard);
  else console.warn(`hawserdb: agent ${name}: ${hazard}`);
}
