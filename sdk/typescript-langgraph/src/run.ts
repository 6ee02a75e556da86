// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Follows one run of a graph from its start to its end.

import { BaseCallbackHandler } from "@langchain/core/callbacks/base";
import { HawserError } from "hawserdb";
import type { LeaseTerm, ProcessLease } from "hawserdb/adapter";
import type { Value } from "./record.js";
import { type Active, type Labels, type Outcome, runningLabels, type TakeoverState } from "./status.js";
import type { ThreadLog } from "./thread-log.js";

const noLease = "0".repeat(32); // the id of a lease that is never open
const retryPause = 1000; // ms between attempts to record the end of a run during an outage
const maxRetries = 25; // max retries to record a run's end; the process's lease stays open for longer than they take

/** A compiled graph, or an agent that wraps one. */
export interface Graph {
  name?: string | undefined;
  // biome-ignore lint/suspicious/noExplicitAny: the types of the input and the config depend on the graph
  invoke(input: any, config?: any): Promise<unknown>;
  // biome-ignore lint/suspicious/noExplicitAny: the type of the config depends on the graph
  withConfig(config: any): unknown;
}

/**
 * Returns the compiled graph that a LangChain agent wraps. Returns `graph` itself if it wraps none.
 */
export function compiledOf(graph: Graph): { name?: string | undefined; channels?: object; checkpointer?: unknown } {
  return (graph as { graph?: Graph }).graph ?? graph;
}

/** Returns the outcome of a run that has thrown an error. */
export function outcomeOf(error: unknown): Outcome {
  return (error as Error | undefined)?.name === "GraphDrained" ? "drained" : "failed";
}

/** A run of a root graph. It keeps a lease in the thread's labels while it is in progress. */
export class Run implements Active {
  isSuperseded = false;
  takeover: TakeoverState | undefined;
  stored: Value | undefined;
  /** The input of a tracked graph. */
  input: unknown;
  /** How the run has ended. */
  outcome: Outcome | undefined;
  /** Whether LangGraph has drained a task. If another task of the step asks a question, the run ends without an error. */
  hasDrainedTask = false;
  /** Called when the run has ended. */
  onEnd: (() => void) | undefined;
  readonly #log: ThreadLog;
  readonly #prefix: string;
  readonly #topic: string;
  #process: ProcessLease | undefined; // unset if the run has a claim on the thread, and uses that claim's lease
  #term: LeaseTerm | undefined;
  #signal: AbortSignal | undefined;
  #ended: Promise<void> | undefined;

  constructor(log: ThreadLog, prefix: string, topic: string) {
    this.#log = log;
    this.#prefix = prefix;
    this.#topic = topic;
  }

  /**
   * Adds this run to the runs in progress on its thread. Returns false without adding it if no
   * lease is available.
   */
  async begin(lease: ProcessLease | string): Promise<boolean> {
    if (typeof lease === "string") this.#term = { lease, left: Number.POSITIVE_INFINITY };
    else {
      this.#process = lease;
      this.#term = await lease.join(this.#onNewTerm);
    }
    this.#log.users++;
    if (!this.#term) return false;
    this.#log.status.runs.add(this);
    this.#log.status.stop = undefined;
    return true;
  }

  readonly #onNewTerm = (): void => {
    // Ignore a failure, because the run's next save also updates the labels.
    if (this.isInDoubt && !this.isSuperseded) this.#log.relabel({ run: this }).catch(() => {});
  };

  get isInDoubt(): boolean {
    return this.#term !== undefined && this.#term.left <= 0;
  }

  confirm(): void {
    this.#term = this.#process?.term ?? this.#term;
  }

  labels(newest: string): Labels {
    const resumes = this.takeover?.checkpoint === newest ? this.takeover.resumes + 1 : 0;
    return runningLabels(this.#prefix, this.#topic, this.#term as LeaseTerm, resumes);
  }

  follow(signal: AbortSignal): boolean {
    if (this.#signal) return this.#signal === signal;
    this.#signal = signal;
    if (signal.aborted) this.#onAbort();
    else signal.addEventListener("abort", this.#onAbort, { once: true });
    return true;
  }

  readonly #onAbort = (): void => void this.end("cancelled");

  /** Ends the run. If the thread's labels still have its lease, the outcome replaces that lease. */
  end(outcome: Outcome): Promise<void> {
    const resumes = this.takeover?.checkpoint === this.#log.newest ? this.takeover.resumes : 0;
    const due = runningLabels(this.#prefix, this.#topic, { lease: noLease }, resumes);
    this.outcome ??= outcome;
    this.#ended ??= this.#end(outcome === "drained" ? due : { status: outcome });
    return this.#ended;
  }

  async #end(labels: Labels): Promise<void> {
    const { status } = this.#log;
    this.#signal?.removeEventListener("abort", this.#onAbort);
    // Leave the claim's lease in the labels, so that the thread is due again unless another writer has continued it.
    const hasYielded = this.takeover && (this.isSuperseded || this.takeover.claim.own.signal.aborted);
    if (status.runs.delete(this) && !hasYielded && status.lease && !status.active) {
      status.stop = { id: this.#log.newest, labels };
      await this.#replaceLease(labels, maxRetries);
    }
    this.#process?.leave(this.#onNewTerm);
    this.#log.users--;
    this.onEnd?.();
  }

  async #replaceLease(labels: Labels, retries: number): Promise<void> {
    try {
      await this.#log.replaceLease(labels);
    } catch (error) {
      if (retries === 0 || !(error instanceof HawserError) || error.retry === "never") return;
      setTimeout(() => void this.#replaceLease(labels, retries - 1), retryPause).unref();
    }
  }
}

/** Starts tracking a run on a thread. */
export type Begin = (thread: unknown, input: unknown) => Promise<Run>;

/** Receives the starts and the ends of a graph's runs. */
export class RunHandler extends BaseCallbackHandler {
  override name = "HawserRunHandler";
  override awaitHandlers = true;
  override raiseError = true;
  readonly #begin: Begin;
  readonly #runs: Map<string, Run | undefined>;

  /**
   * All callback handlers of one checkpointer share the map `runs`, so that a graph with several
   * handlers gets only one `Run` object for each run.
   */
  constructor(runs: Map<string, Run | undefined>, begin: Begin) {
    super();
    this.#runs = runs;
    this.#begin = begin;
  }

  override async handleChainStart(
    _chain: unknown,
    inputs: { input?: unknown },
    id: string,
    _parent?: string,
    _tags?: string[],
    metadata: { [key: string]: unknown } = {},
  ): Promise<void> {
    const { thread_id: thread, langgraph_node: node, checkpoint_ns: ns } = metadata;
    if (thread === undefined || thread === null || thread === "" || node !== undefined || ns || this.#runs.has(id)) return;
    this.#runs.set(id, undefined);
    // LangGraph wraps an input that is not an object.
    const input = "input" in inputs && inputs.input == null && Object.keys(inputs).length === 1 ? null : inputs;
    try {
      const run = await this.#begin(thread, input);
      run.onEnd = () => this.#runs.delete(id); // LangGraph reports no end for a cancelled stream
      this.#runs.set(id, run);
    } finally {
      if (!this.#runs.get(id)) this.#runs.delete(id);
    }
  }

  override async handleChainEnd(_outputs: unknown, id: string): Promise<void> {
    // "waiting" is not saved for a finished run, whose last checkpoint has already set the status.
    const run = this.#runs.get(id);
    await run?.end(run.hasDrainedTask ? "drained" : "waiting");
  }

  override async handleChainError(error: unknown, id: string, parent = ""): Promise<void> {
    const root = this.#runs.get(parent);
    if (root && outcomeOf(error) === "drained") root.hasDrainedTask = true;
    await this.#runs.get(id)?.end(outcomeOf(error));
  }
}
