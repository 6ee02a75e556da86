// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The labels that report whether a thread has a run in progress. Python writes the same labels.
//
// Every save of a run carries the id of a lease, and the save of its last checkpoint omits that id.
// If the lease ends first, the cluster makes the thread due.

import type { RunnableConfig } from "@langchain/core/runnables";
import type { DueClaim, LeaseTerm } from "hawserdb/adapter";
import { isSameValue, type Value } from "./record.js";

export const leaseLabel = "hawser.lease";
export const crashedLabel = "hawser.crashed"; // the number of crashes after which the thread is no longer resumed
export const declinedLabel = "hawser.declined"; // beside `crashedLabel`: the reason for which the run's arguments cannot be restored
export const unsavedLabel = "unsaved"; // beside `leaseLabel`: the newest checkpoint belongs to another request than the run in progress
export const resumesLabel = "resumes"; // the number of takeovers since the newest checkpoint

export type Labels = { [label: string]: string };

/** How a run has ended. A drained run gets no status, because its thread is due at once. */
export type Outcome = "done" | "waiting" | "failed" | "cancelled" | "drained";

/** The parts of a takeover that its run and the log of its thread read. `Takeover` documents them. */
export interface TakeoverState {
  readonly claim: DueClaim;
  readonly resumes: number;
  readonly checkpoint: string;
  readonly config: RunnableConfig | undefined;
  readonly run: Active | undefined;
}

/** The parts of a run in progress that determine the status labels of its thread. */
export interface Active {
  /** Whether the run's lease may have ended since its last save. */
  readonly isInDoubt: boolean;
  /** Whether another process has saved the thread after the run lost its lease. */
  isSuperseded: boolean;
  /** Set if the run resumes a crashed thread. Such a run yields to every other writer. */
  readonly takeover: TakeoverState | undefined;
  /** The run's serialized request. */
  readonly stored: Value | undefined;
  /** Returns the labels of a version in which `newest` is the newest checkpoint. */
  labels(newest: string): Labels;
  /** Records that no other process has taken over the thread so far. */
  confirm(): void;
  /**
   * Makes the run end when `signal` aborts, unless the run already has a signal. Returns whether
   * `signal` is the run's signal.
   */
  follow(signal: AbortSignal): boolean;
}

/** The runs of this process on one thread. The status describes the thread's newest checkpoint. */
export class ThreadStatus {
  readonly runs = new Set<Active>();
  /**
   * The id of this process's lease, if the labels of the thread's newest version may still contain
   * it, or "".
   */
  lease = "";
  /**
   * The checkpoint at which this process's runs on the thread have stopped, and the status labels
   * to save while that checkpoint is the newest.
   */
  stop: { id: string; labels: Labels } | undefined;

  /** The newest run that is in progress. */
  get active(): Active | undefined {
    return [...this.runs].findLast((run) => !run.isSuperseded);
  }

  /**
   * Whether another process has taken over the thread from every run that this process has on it.
   */
  get isSuperseded(): boolean {
    return this.runs.size > 0 && !this.active;
  }

  /**
   * Returns the status labels for the thread's next version. `newest` is the id of the newest
   * checkpoint in that version, and `request` is that checkpoint's request.
   */
  labels(newest: string, request: Value | undefined): Labels {
    if (this.stop?.id === newest) return this.stop.labels;
    const labels = this.active?.labels(newest) ?? {};
    this.lease = labels[leaseLabel] ?? this.lease;
    const isSaved = !this.active || [...this.runs].some(({ stored }) => isSameValue(stored, request));
    return isSaved ? labels : { ...labels, [unsavedLabel]: "true" };
  }

  /**
   * Carries the status "cancelled" over from the checkpoint `parent` to its child `id`. A cancelled
   * run may still save a checkpoint that it had already queued.
   */
  advance(parent: string, id: string): void {
    if (this.stop?.id === parent && this.stop.labels.status === "cancelled") this.stop.id = id;
  }

  /**
   * Records that this process has saved a version with these labels, which proves that no other
   * process has taken over.
   */
  onSaved(labels: Labels): void {
    this.lease = labels[leaseLabel] ?? "";
    for (const run of this.runs) run.confirm();
  }

  /**
   * Records that another process has saved the thread. Each local run that may have lost its lease
   * now counts as taken over by that process.
   */
  onForeignSave(): void {
    for (const run of this.runs) run.isSuperseded ||= run.isInDoubt || run.takeover !== undefined;
  }

  /** Records a change by a run of this process, or by `updateState`. */
  onChange(writer: Active | undefined): void {
    for (const run of this.runs) run.isSuperseded ||= run.takeover !== undefined && run !== writer;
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
