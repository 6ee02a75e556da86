// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Starts the runs of a thread, and follows the thread. The server holds all state, so a reload and an outage are
// handled alike: read the thread again, and replay its open run from the start.

import type { Client, Interrupt, Run, StreamMode, ThreadState } from "@langchain/langgraph-sdk";
import { pause } from "./api";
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
}

/** What a run starts with. A run with neither field continues from the last checkpoint. */
export interface Start {
  input?: unknown;
  command?: { resume: Record<string, unknown> };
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

/** Calls `show` after each change, until the thread has no open run. */
export async function follow(client: Client, thread: string, signal: AbortSignal, show: (view: View) => void): Promise<void> {
  for (let followed = ""; ; ) {
    const openRun = await findOpenRun(client, thread, signal);
    const state = await client.threads.getState(thread, undefined, { subgraphs: true, signal });
    if (!openRun) return show(stoppedView(state, await failureOf(client, thread, signal)));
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

async function failureOf(client: Client, thread: string, signal: AbortSignal): Promise<string> {
  const [last] = await client.runs.list(thread, { limit: 1, signal });
  if (last?.status !== "error" && last?.status !== "timeout") return "";
  const result: unknown = await client.runs.join(thread, last.run_id, { signal });
  const error = isObject(result) && result.__error__;
  return isObject(error) ? `${error.error}: ${error.message}` : last.status;
}

function progressOf(state: ThreadState): Progress {
  const subgraphsOf = ({ tasks }: ThreadState): ThreadState[] =>
    tasks.flatMap((task) => (task.state ? [task.state, ...subgraphsOf(task.state)] : []));
  const progress = new Progress(state.values);
  for (const subgraph of subgraphsOf(state)) progress.addSubgraph(subgraph.values);
  return progress;
}

function stoppedView(state: ThreadState, failure: string): View {
  const unfinished = state.tasks.filter((task) => task.result == null);
  return {
    progress: progressOf(state),
    next: [...new Set([...state.next, ...unfinished.map(({ name }) => name)])],
    questions: unfinished.flatMap(({ interrupts }) => interrupts),
    failure,
  };
}
