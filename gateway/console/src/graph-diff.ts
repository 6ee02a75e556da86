// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Compares two LangGraph checkpoints field by field.

import type { Difference } from "./api";
import { type GraphState, isField, isMessage, taskAt } from "./channels";
import { turnOf } from "./conversation";
import { isFields, Undecoded } from "./decode";

const maxChanges = 200;
const maxLength = 1000; // max characters of a displayed value

/**
 * Returns the changes to the fields, followed by the writes that no checkpoint has applied yet.
 * `writers` names the nodes that changed the fields, if the checkpoints are consecutive.
 */
export function compareGraphStates(before: GraphState, after: GraphState): { difference: Difference; writers: string[] } {
  const changes: Difference["changes"] = [];
  const compare = (path: string, old: unknown, now: unknown) => {
    if (changes.length > maxChanges) return;
    if (old === undefined) changes.push({ change: "added", path, new: describe(now) });
    else if (now === undefined) changes.push({ change: "removed", path, old: describe(old) });
    else if ((Array.isArray(old) && Array.isArray(now)) || (isFields(old) && isFields(now))) {
      const [olds, nows] = [new Map(Object.entries(old)), new Map(Object.entries(now))];
      for (const key of new Set([...olds.keys(), ...nows.keys()])) compare(`${path}/${key}`, olds.get(key), nows.get(key));
    } else if (JSON.stringify(old) !== JSON.stringify(now)) {
      changes.push({ change: "changed", path, old: describe(old), new: describe(now) });
    }
  };
  compare("", before.fields, after.fields);
  const known = new Set(
    before.id === after.id ? before.tasks.flatMap(({ id, writes }) => writes.map(([name]) => `${id} ${name}`)) : [],
  );
  const pending = after.tasks.flatMap(({ id, node, writes }) =>
    writes
      .filter(([name]) => (isField(name) || /^__(error|interrupt|resume|return)__$/.test(name)) && !known.has(`${id} ${name}`))
      .map(([name, value]) => [`${name}, pending write of ${node || "a task"}`, value] as const),
  );
  for (const [path, value] of pending) compare(`/${path}`, undefined, value);
  const tasks = [...before.tasks, taskAt(after.carriedPath, before.sends)];
  const writers = after.parent === before.id ? [...new Set(tasks.map(({ node }) => node).filter(Boolean))] : [];
  const difference: Difference = {
    kind: "json",
    changes: changes.slice(0, maxChanges),
    ranges: [],
    truncated: changes.length > maxChanges,
  };
  return { difference, writers };
}

/** Returns a value as short text. Messages are shown without their metadata. */
function describe(value: unknown): string {
  if (value instanceof Undecoded) return `${value.length} bytes, ${value.reason}`;
  const items = [value].flat();
  const turns = items.map((item) => (isMessage(item) ? turnOf(item) : undefined));
  const text =
    items.length > 0 && turns.every((turn) => turn !== undefined)
      ? turns
          .map(({ who, pieces }) => `${who}: ${pieces.map(({ name, text }) => `${name} ${text}`.trim()).join("\n")}`)
          .join("\n")
      : JSON.stringify(value);
  return text.length > maxLength ? `${text.slice(0, maxLength)}…` : text;
}
