// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { type StorageWorkflowRun, WorkflowsInMemory, WorkflowsStorage } from "@mastra/core/storage";
import type { WorkflowRunState } from "@mastra/core/workflows";
import type { Hawser } from "hawserdb";
import { Documents } from "./documents.js";
import type { Row } from "./row.js";

type Args<Method extends keyof WorkflowsStorage> = WorkflowsStorage[Method] extends (args: infer A) => unknown ? A : never;

/**
 * Returns one label for each run status that occurs in the rows. Listing runs by status can then
 * skip agents without loading them.
 */
function labelsOf(rows: Row[]): Record<string, string> {
  return Object.fromEntries(
    rows.map(([, , run]) => [`status.${((run as StorageWorkflowRun).snapshot as WorkflowRunState)?.status}`, "yes"]),
  );
}

/** The snapshots of workflow runs. A run is an agent, together with its nested workflows. */
export class HawserWorkflows extends WorkflowsStorage {
  readonly #runs: Documents;

  constructor(hawser: Hawser, prefix: string) {
    super();
    this.#runs = new Documents(hawser, `${prefix}/runs`, labelsOf);
  }

  #change<T>(runId: string, work: (store: WorkflowsStorage) => Promise<T>): Promise<T> {
    return this.#runs.update(runId, (db) => work(new WorkflowsInMemory({ db })));
  }

  async #load(runId: string): Promise<WorkflowsStorage> {
    return new WorkflowsInMemory({ db: await this.#runs.load(runId) });
  }

  override supportsConcurrentUpdates(): boolean {
    return true;
  }

  override supportsGuardedSnapshotWrites(): boolean {
    return true;
  }

  override persistWorkflowSnapshot(args: Args<"persistWorkflowSnapshot">) {
    return this.#change(args.runId, (store) => store.persistWorkflowSnapshot(args));
  }

  override updateWorkflowResults(args: Args<"updateWorkflowResults">) {
    return this.#change(args.runId, (store) => store.updateWorkflowResults(args));
  }

  override updateWorkflowState(args: Args<"updateWorkflowState">) {
    return this.#change(args.runId, (store) => store.updateWorkflowState(args));
  }

  override deleteWorkflowRunById(args: Args<"deleteWorkflowRunById">) {
    return this.#change(args.runId, (store) => store.deleteWorkflowRunById(args));
  }

  override async loadWorkflowSnapshot(args: Args<"loadWorkflowSnapshot">) {
    return (await this.#load(args.runId)).loadWorkflowSnapshot(args);
  }

  override async getWorkflowRunById(args: Args<"getWorkflowRunById">) {
    return (await this.#load(args.runId)).getWorkflowRunById(args);
  }

  override async listWorkflowRuns(args: Args<"listWorkflowRuns"> = {}) {
    const found = (await this.#runs.list()).filter(({ labels }) => !args.status || `status.${args.status}` in labels);
    const isWanted = ([, , run]: Row) => !args.workflowName || (run as StorageWorkflowRun).workflow_name === args.workflowName;
    const db = await this.#runs.loadListed(found, isWanted);
    return new WorkflowsInMemory({ db }).listWorkflowRuns(args);
  }

  override dangerouslyClearAll(): Promise<void> {
    return this.#runs.clear();
  }
}
