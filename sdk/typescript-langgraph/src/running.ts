// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tracks which threads have a run in progress. LangGraph.js does not notify a checkpointer when a
// run ends. A run therefore puts the label "running" on each checkpoint that has work left, and the
// label stops counting after a timeout.

import { type Checkpoint, ERROR, INTERRUPT, RESUME, TASKS } from "@langchain/langgraph-checkpoint";
import { branchPrefix, joinPrefix, startChannel } from "./compat.js";
import type { Record } from "./record.js";

const markTimeout = 30_000; // ms after which a checkpoint's "running" label stops counting
const pollInterval = 100; // ms between polls of a run in progress
const maxPolls = 40;
const mark = "running"; // the label of a checkpoint with a run in progress; its value is the time when it was set
const marked = new WeakMap<AbortSignal, string>(); // maps each run's abort signal to the id of the run's newest checkpoint

/** The methods of `ThreadLog` that read and remove the label. */
interface Checkpoints {
  read(id: string): Promise<Record | undefined>;
  change(id: string, apply: (record: Record | undefined) => Promise<Record | undefined>): Promise<unknown>;
}

/** Reports whether a run is working on a checkpoint. */
export function isInProgress(record: Record | undefined): boolean {
  return Date.now() - Number(record?.labels[mark]) < markTimeout;
}

/** Waits up to 4 s for the run in progress to end. */
export async function runEnded(log: Checkpoints): Promise<void> {
  for (let poll = 0; poll < maxPolls && isInProgress(await log.read("")); poll++) {
    await new Promise((resolve) => setTimeout(resolve, pollInterval));
  }
}

/** Reports whether nodes have to run after a checkpoint. */
export function hasWork({ channel_values: values }: Checkpoint): boolean {
  const hasSends = [values[TASKS] ?? []].flat(2).length > 0;
  return hasSends || Object.keys(values).some((name) => name === startChannel || name.startsWith(branchPrefix));
}

/** Reports whether nodes may have to run after a checkpoint, including nodes that wait for several others. */
export function mayHaveWork(checkpoint: Checkpoint): boolean {
  const joins = Object.entries(checkpoint.channel_values).filter(([name]) => name.startsWith(joinPrefix));
  return hasWork(checkpoint) || joins.some(([, seen]) => [seen].flat(2).some((node) => typeof node === "string"));
}

/**
 * Returns the record with its "running" label set to the current time, or removed if `isRunning` is
 * false.
 */
export function withMark(record: Record, isRunning: boolean): Record {
  const { [mark]: since, ...labels } = record.labels;
  if (isRunning) return { ...record, labels: { ...labels, [mark]: String(Date.now()) } };
  return since === undefined ? record : { ...record, labels };
}

/**
 * Reports whether a run continues after these writes. It returns false for an interrupt or an
 * error, true for a resume, and `undefined` for other writes.
 */
export function continuesAfter(writes: { channel: string }[]): boolean | undefined {
  if (writes.some(({ channel }) => channel === ERROR || channel === INTERRUPT)) return false;
  return (writes.length > 0 && writes.every(({ channel }) => channel === RESUME)) || undefined;
}

/** Removes the "running" label from a run's newest checkpoint when the run is aborted. */
export function unmarkOnAbort(signal: AbortSignal, log: Checkpoints, id: string): void {
  const unmark = () => {
    const unmarked = log.change(marked.get(signal) as string, async (record) => record && withMark(record, false));
    unmarked.catch(() => {}); // if the removal fails, the label expires after markTimeout
  };
  if (!marked.has(signal)) signal.addEventListener("abort", unmark, { once: true });
  marked.set(signal, id);
}
