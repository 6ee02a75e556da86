// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Compares two LangGraph checkpoints field by field.

import type { Change, Difference } from "./api";
import { type GraphState, isField, isMessage, taskAt } from "./channels";
import { compareDecoded, type Pair, toJSON } from "./compare";
import { textOf, turnOf } from "./conversation";
import { Undecoded } from "./decode";

/**
 * Returns the changes to the fields with whole values, followed by the writes that no checkpoint has
 * applied yet. `writers` names the nodes that changed the fields, if the checkpoints are consecutive.
 */
export async function compareGraphStates(
  pair: Pair,
  before: GraphState,
  after: GraphState,
  signal: AbortSignal,
): Promise<{ difference: Difference; writers: string[] }> {
  const difference = await compareDecoded(pair, before.fields, after.fields, signal);
  const changes = difference.changes.map((one): Change => {
    if (one.change === "changed" && !one.shortened) return one;
    return {
      ...one,
      shortened: false,
      ...(one.change !== "added" && { old: describe(valueAt(before.fields, one.old_path ?? one.path)) }),
      ...(one.change !== "removed" && { new: describe(valueAt(after.fields, one.path)) }),
    };
  });
  const known = new Set(
    before.id === after.id ? before.tasks.flatMap(({ id, writes }) => writes.map(([name]) => `${id} ${name}`)) : [],
  );
  const pending = after.tasks.flatMap(({ id, node, writes }) =>
    writes
      .filter(([name]) => (isField(name) || /^__(error|interrupt|resume|return)__$/.test(name)) && !known.has(`${id} ${name}`))
      .map(([name, value]) => [`${name}, pending write of ${node || "a task"}`, value] as const),
  );
  for (const [path, value] of pending) changes.push({ change: "added", path: `/${path}`, new: describe(value) });
  const tasks = [...before.tasks, taskAt(after.carriedPath, before.sends)];
  const writers = after.parent === before.id ? [...new Set(tasks.map(({ node }) => node).filter(Boolean))] : [];
  return { difference: { ...difference, changes }, writers };
}

/** Returns the value at a JSON Pointer. */
function valueAt(root: unknown, pointer: string): unknown {
  const keys = pointer.split("/").slice(1);
  return keys.reduce((value, key) => Object(value)[key.replaceAll("~1", "/").replaceAll("~0", "~")], root);
}

/** Returns a value as text. Messages are shown without their metadata. */
function describe(value: unknown): string {
  if (value instanceof Undecoded) return `${value.length} bytes, ${value.reason}`;
  const items = [value].flat();
  const turns = items.flatMap((item) => (isMessage(item) && turnOf(item)) || []);
  if (items.length === 0 || turns.length < items.length) return toJSON(value ?? null);
  return turns.map((turn) => `${turn.who}: ${textOf(turn)}`).join("\n");
}
