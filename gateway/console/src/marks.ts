// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Marks the messages of a conversation that are new, edited or removed since an earlier version.

import type { Change, Edit } from "./api";
import { compareDecoded, type Pair } from "./compare";
import { type Turn, textOf } from "./conversation";

/** A message of the newer version, or a run of messages that only the older version has. */
export type Entry =
  { mark?: "new"; turn: Turn } | { mark: "edited"; turn: Turn; edits: readonly Edit[] } | { mark: "removed"; turns: Turn[] };

/** The messages of one version. */
export interface Messages {
  turns: readonly Turn[];
  /** Whether earlier messages were not loaded. */
  isPartial: boolean;
}

/** A conversation with its marks. */
export interface Marked {
  entries: Entry[];
  /** Whether there were too many changes to mark all. */
  isTruncated: boolean;
}

/** Compares the messages of two versions. */
export async function markChanges(pair: Pair, before: Messages, now: Messages, signal: AbortSignal): Promise<Marked> {
  const [old, current] = [before.turns.map(textOf), now.turns.map(textOf)];
  let same = 0;
  while (same < old.length && old[same] === current[same]) same++;
  const unchanged = now.turns.slice(0, same).map((turn) => ({ turn }));
  if (same === old.length) {
    const added = now.turns.slice(same).map((turn): Entry => ({ mark: "new", turn }));
    return { entries: [...unchanged, ...added], isTruncated: false };
  }
  const { changes, truncated } = await compareDecoded(pair, old.slice(same), current.slice(same), signal);
  const entries = [...unchanged, ...entriesOf(before.turns.slice(same), now.turns.slice(same), changes)];
  return { entries: withoutEdge(entries, before, now), isTruncated: truncated };
}

/** Merges two lists of messages by the changes between their texts. */
function entriesOf(before: readonly Turn[], now: readonly Turn[], changes: readonly Change[]): Entry[] {
  const byIndex = (kind: Change["change"]) =>
    new Map(changes.filter(({ change }) => change === kind).map((one) => [Number(one.path.slice(1)), one]));
  const [removed, added, changed] = [byIndex("removed"), byIndex("added"), byIndex("changed")];
  const entries: Entry[] = [];
  let i = 0;
  const remove = () => {
    const [last, turn] = [entries.at(-1), before[i++] as Turn];
    if (last?.mark === "removed") last.turns.push(turn);
    else entries.push({ mark: "removed", turns: [turn] });
  };
  for (const [j, turn] of now.entries()) {
    while (removed.has(i)) remove();
    const change = changed.get(j);
    const isReplaced = change !== undefined && before[i]?.who !== turn.who;
    if (isReplaced) remove();
    if (isReplaced || added.has(j)) {
      entries.push({ mark: "new", turn });
      continue;
    }
    const whole = { before: "", old: change?.old ?? "", new: change?.new ?? "", after: "" };
    entries.push(change ? { mark: "edited", turn, edits: change.edits ?? [whole] } : { turn });
    i++;
  }
  while (removed.has(i)) remove();
  return entries;
}

/** Removes the marks before the first common message that may only result from where the loaded parts begin. */
function withoutEdge(entries: Entry[], before: Messages, now: Messages): Entry[] {
  const common = entries.findIndex(({ mark }) => mark === undefined || mark === "edited");
  return entries.flatMap((entry, i) => {
    if (entry.mark === "removed" && now.isPartial && (i < common || common < 0)) return [];
    return entry.mark === "new" && before.isPartial && i < common ? { turn: entry.turn } : entry;
  });
}
