// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The labels that report whether a thread has a run in progress. Python writes the same labels.
//
// Every save of a run carries the id of a lease, and the save of its last checkpoint omits that id.
// If the lease ends first, the cluster makes the thread due.

import type { LeaseTerm } from "hawserdb/adapter";

export const leaseLabel = "hawser.lease";
export const crashedLabel = "hawser.crashed"; // the number of crashes after which the thread is no longer resumed
export const resumesLabel = "resumes"; // the number of takeovers since the newest checkpoint

export type Labels = { [label: string]: string };

/** How a run has ended. */
export type Outcome = "done" | "waiting" | "failed" | "cancelled";

/** A run in progress, as far as the labels depend on it. */
export interface Active {
  /** Whether the run's lease may have ended since its last save. */
  readonly isInDoubt: boolean;
  /** Whether another process has saved the thread after the run lost its lease. */
  isSuperseded: boolean;
  /** Returns the labels of a version in which `newest` is the newest checkpoint. */
  labels(newest: string): Labels;
  /** Records that no other process has taken over the thread so far. */
  confirm(): void;
  /** Ends the run when the signal aborts, unless the run already follows a signal. */
  follow(signal: AbortSignal): boolean;
}

/** The runs of this process on one thread. The status describes the thread's newest checkpoint. */
export class ThreadStatus {
  readonly runs = new Set<Active>();
  /** The lease that this process may have left in the labels of the newest version. */
  lease = "";
  /** The checkpoint at which the runs have stopped, and the labels to use while it is the newest. */
  stop: { id: string; labels: Labels } | undefined;

  /** The newest run that is in progress. */
  get active(): Active | undefined {
    return [...this.runs].findLast((run) => !run.isSuperseded);
  }

  /** Whether another process has taken over all runs. */
  get isSuperseded(): boolean {
    return this.runs.size > 0 && !this.active;
  }

  /** Whether a run has lost its lease since its last save. */
  get isInDoubt(): boolean {
    return [...this.runs].some((run) => run.isInDoubt);
  }

  /** Returns the labels for the next version, in which `newest` is the newest checkpoint. */
  labels(newest: string): Labels {
    if (this.stop?.id === newest) return this.stop.labels;
    const labels = this.active?.labels(newest) ?? {};
    this.lease = labels[leaseLabel] ?? this.lease;
    return labels;
  }

  /** Keeps the status of a cancelled run for a checkpoint that the run had already queued. */
  advance(parent: string, id: string): void {
    if (this.stop?.id === parent && this.stop.labels.status === "cancelled") this.stop.id = id;
  }

  /** Records that the newest version has the labels from `labels`. */
  onSaved(labels: Labels): void {
    this.lease = labels[leaseLabel] ?? "";
    for (const run of this.runs) run.confirm();
  }

  /** Records a save of another process, which may have taken over each run that has lost its lease. */
  onForeignSave(): void {
    for (const run of this.runs) run.isSuperseded ||= run.isInDoubt;
  }
}

/** Returns the labels of a thread that is due when a lease ends. */
export function runningLabels(prefix: string, topic: string, { lease }: Pick<LeaseTerm, "lease">, resumes: number): Labels {
  return {
    "hawser.queue": prefix,
    [leaseLabel]: lease,
    ...(topic && { "hawser.topic": topic }),
    ...(resumes > 0 && { [resumesLabel]: String(resumes) }),
  };
}
