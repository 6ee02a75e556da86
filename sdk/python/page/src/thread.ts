// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Starts the runs of a thread, and follows the thread. The server holds all state, so a reload and an outage are
// handled alike: read the thread again, and replay its open run from the start.

import type { Client, Interrupt, Run, StreamMode, ThreadState } from "@langchain/langgraph-sdk";
import { Declined, pause } from "./api";
import { lastQuestion } from "./history";
import { isObject } from "./json";
import { Progress } from "./progress";

/** What the page shows of a thread. */
export interface View {
  progress: Progress;
  openRun?: Run;
  /** The nodes at which the thread has stopped. */
  next: string[];
  questions: Interrupt[];
  /** The error of the last run. */
  failure: string;
  /** Set if the thread has been read, and has no open run. */
  stop?: Stop;
}

/** The place at which a thread has stopped. */
export interface Stop {
  state: ThreadState;
  lastRun: Run | undefined;
  /** After a failure, the id of the checkpoint whose question was answered before it, or "". */
  askedAt: string;
}

/** What a run starts with. A run without these fields continues from the last checkpoint. */
export interface Start {
  input?: unknown;
  command?: { resume: Record<string, unknown> };
  checkpointId?: string;
}

const streamMode: StreamMode[] = ["values", "messages-tuple", "tasks"];

/** Returns the view of a thread without runs. */
export function emptyView(): View {
  return { progress: new Progress(), next: [], questions: [], failure: "" };
}

/** Starts a run in the background. The server refuses it while another run is open, so a repeated click starts none. */
export async function startRun(client: Client, thread: string, graph: string, start: Start, context: unknown): Promise<void> {
  const options = { streamMode, streamSubgraphs: true, multitaskStrategy: "reject" as const };
  await client.runs.create(thread, graph, { ...options, ...(start as object), context });
}

/** Returns the start of a run that gives answers by their questions' ids, at the checkpoint that the tab shows. */
export function answering({ state }: Stop, resume: Record<string, unknown>): Start {
  return { command: { resume }, checkpointId: state.checkpoint.checkpoint_id ?? "" };
}

/**
 * Returns the start of a run that continues. A checkpoint without a command would repeat finished nodes, and discard
 * saved answers. So a breakpoint gets an empty set of answers, and a stopped or failed step relies on `checkUnchanged`.
 */
export function continuing(stop: Stop): Start {
  return stop.lastRun?.status === "success" ? answering(stop, {}) : {};
}

/**
 * Throws an error if a thread has changed since the tab has read it. The server's own check does not suffice, because
 * the questions of one node share their id and their checkpoint.
 */
export async function checkUnchanged(client: Client, shown: Stop, signal: AbortSignal): Promise<void> {
  const thread = shown.state.checkpoint.thread_id;
  const state = await client.threads.getState(thread, undefined, { subgraphs: true, signal });
  const [lastRun] = await client.runs.list(thread, { limit: 1, signal });
  const idsOf = (root: ThreadState) => [root, ...subgraphsOf(root)].map(({ checkpoint }) => checkpoint.checkpoint_id).join();
  if (lastRun?.run_id !== shown.lastRun?.run_id || idsOf(state) !== idsOf(shown.state))
    throw new Declined("The conversation has changed elsewhere, so nothing was sent. This is its current state.");
}

/** Calls `show` after each change, until the thread has no open run. */
export async function follow(client: Client, thread: string, signal: AbortSignal, show: (view: View) => void): Promise<void> {
  for (let followed = ""; ;) {
    // This read comes first, so that a run that begins later cannot pass `checkUnchanged` unseen.
    const [lastRun] = await client.runs.list(thread, { limit: 1, signal });
    const isOpen = lastRun?.status === "pending" || lastRun?.status === "running";
    const openRun = (await findOpenRun(client, thread, signal)) ?? (isOpen ? lastRun : undefined);
    const state = await client.threads.getState(thread, undefined, { subgraphs: true, signal });
    if (!openRun) return show(await stoppedView(client, state, lastRun, signal));
    if (openRun.run_id === followed) await pause(signal);
    followed = openRun.run_id;
    const view = { ...emptyView(), progress: progressOf(state), openRun };
    show(view);
    for await (const { event, data } of client.runs.joinStream(thread, followed, { signal, maxReconnectAttempts: 0 })) {
      view.progress.apply(event, data);
      show(view);
    }
  }
}

/** Returns the run that executes or waits. It lists the pending runs first, so that it also finds a run that is just starting. */
async function findOpenRun(client: Client, thread: string, signal: AbortSignal): Promise<Run | undefined> {
  const [pending] = await client.runs.list(thread, { status: "pending", limit: 1, signal });
  const [running] = await client.runs.list(thread, { status: "running", limit: 1, signal });
  return running ?? pending;
}

async function failureOf(client: Client, last: Run | undefined, signal: AbortSignal): Promise<string> {
  if (last?.status !== "error" && last?.status !== "timeout") return "";
  const result: unknown = await client.runs.join(last.thread_id, last.run_id, { signal });
  const error = isObject(result) && result.__error__;
  return isObject(error) ? `${error.error}: ${error.message}` : last.status;
}

function subgraphsOf({ tasks }: ThreadState): ThreadState[] {
  return tasks.flatMap((task) => (task.state ? [task.state, ...subgraphsOf(task.state)] : []));
}

function progressOf(state: ThreadState): Progress {
  const progress = new Progress(state.values);
  for (const subgraph of subgraphsOf(state)) progress.addSubgraph(subgraph.values);
  return progress;
}

async function stoppedView(client: Client, state: ThreadState, lastRun: Run | undefined, signal: AbortSignal): Promise<View> {
  const failure = await failureOf(client, lastRun, signal);
  const unfinished = state.tasks.filter((task) => task.result == null);
  const areAllAsking = unfinished.length > 0 && unfinished.every(({ interrupts }) => interrupts.length > 0);
  const askedAt = failure && !areAllAsking ? await lastQuestion(client, state, signal) : "";
  return {
    progress: progressOf(state),
    next: [...new Set([...state.next, ...unfinished.map(({ name }) => name)])],
    questions: unfinished.flatMap(({ interrupts }) => interrupts),
    failure,
    stop: { state, lastRun, askedAt },
  };
}
