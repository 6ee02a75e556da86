// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs that are under way. LangGraph.js does not tell a checkpointer when a run ends. So a run marks each
// checkpoint that has work left, and the mark counts for a limited time.

import { type Checkpoint, ERROR, INTERRUPT, RESUME, TASKS } from "@langchain/langgraph-checkpoint";
import type { Line } from "./line.js";
import type { Record } from "./record.js";

const longestStep = 30_000; // ms for which a mark counts
const pause = 100; // ms between two looks at a run that is under way
const mostLooks = 40;
const mark = "running"; // the label, with the time at which it was set
const marked = new WeakMap<AbortSignal, string>(); // the newest checkpoint of each run

/** Reports whether a run works on a checkpoint. */
export function isUnderWay(record: Record | undefined): boolean {
  return Date.now() - Number(record?.labels[mark]) < longestStep;
}

/** Waits up to 4 s for the end of the run that is under way. */
export async function runEnded(line: Line): Promise<void> {
  for (let look = 0; look < mostLooks && isUnderWay(await line.read("")); look++) {
    await new Promise((resolve) => setTimeout(resolve, pause));
  }
}

/** Reports whether nodes have to run after a checkpoint. */
export function hasWork({ channel_values: values }: Checkpoint): boolean {
  const hasSends = [values[TASKS] ?? []].flat(2).length > 0;
  return hasSends || Object.keys(values).some((name) => name === "__start__" || name.startsWith("branch:to:"));
}

/** Returns a record with the mark, or without it. */
export function withMark(record: Record, isRunning: boolean): Record {
  const { [mark]: since, ...labels } = record.labels;
  if (isRunning) return { ...record, labels: { ...labels, [mark]: String(Date.now()) } };
  return since === undefined ? record : { ...record, labels };
}

/** Reports what writes say of their run: a question or an error stops it, and an answer starts it again. */
export function goesOnAfter(writes: { channel: string }[]): boolean | undefined {
  if (writes.some(({ channel }) => channel === ERROR || channel === INTERRUPT)) return false;
  return (writes.length > 0 && writes.every(({ channel }) => channel === RESUME)) || undefined;
}

/** Takes the mark from the newest checkpoint of a run when the run is aborted. */
export function unmarkOnAbort(signal: AbortSignal, line: Line, id: string): void {
  const unmark = () => {
    const unmarked = line.change(marked.get(signal) as string, async (record) => record && withMark(record, false));
    unmarked.catch(() => {}); // then the mark ends with its time
  };
  if (!marked.has(signal)) signal.addEventListener("abort", unmark, { once: true });
  marked.set(signal, id);
}
