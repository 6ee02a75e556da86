// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Waits for the end of a run.

import {
  isTerminalWorkflowRunStatus,
  type Storage,
  type WaitForTerminalRunStatusParams,
  type WorkflowRun,
} from "@workflow/world";
import { type Hawser, hasCode } from "hawserdb";
import { currentDelivery } from "./delivery.js";
import { isOutage, throughOutages } from "./errors.js";
import { runNameOf } from "./metadata.js";

const maxWait = 55_000; // a node waits up to 60 s

/** Returns runs that can be awaited. A message that waits for another run or polls it gives up its slot. */
export function awaitable(runs: Storage["runs"], hawser: Hawser, prefix: string, closed: AbortSignal): Storage["runs"] {
  async function read(id: string, params: WaitForTerminalRunStatusParams | undefined, hasWaited: boolean) {
    const delivery = currentDelivery();
    if (!delivery || delivery.runId === id) return runs.get(id, params);
    const run = await throughOutages(() => runs.get(id, params), closed);
    const isOver = isTerminalWorkflowRunStatus(run.status);
    if (isOver || hasWaited || params?.resolveData === "none") delivery.noteStatus(id, isOver, hasWaited);
    return run;
  }

  /** Returns when the run's status changes, after `ms`, when the signal aborts, or after an outage. */
  async function awaitChange({ runId, status }: Pick<WorkflowRun, "runId" | "status">, ms: number, signal?: AbortSignal) {
    // AbortSignal.any would leave a reference in the long-lived signal `closed` for each call.
    const stop = new AbortController();
    const signals = signal ? [closed, signal] : [closed];
    if (signals.some(({ aborted }) => aborted)) return;
    const abort = () => stop.abort();
    for (const each of signals) each.addEventListener("abort", abort);
    const endWait = currentDelivery()?.beginWait(runId);
    try {
      const query = { label: `status=${status}`, wait_ms: ms };
      await hawser.call("GET", `wait/${runNameOf(prefix, runId)}`, { query, wait: ms, signal: stop.signal });
    } catch (error) {
      if (!stop.signal.aborted && !isOutage(error) && !hasCode(error, "not_found")) throw error;
    } finally {
      for (const each of signals) each.removeEventListener("abort", abort);
      currentDelivery()?.noteStatus(runId, false, true); // the message remains waiting until the next read
      endWait?.();
    }
  }

  async function waitForTerminalStatus(id: string, params: WaitForTerminalRunStatusParams = {}) {
    const deadline = performance.now() + Math.min(params.timeoutMs ?? maxWait, maxWait);
    let run = await read(id, params, true);
    for (let previous: string | undefined; run.status !== previous; run = await read(id, params, true)) {
      const left = Math.ceil(deadline - performance.now());
      if (isTerminalWorkflowRunStatus(run.status) || left <= 0) break;
      previous = run.status;
      await awaitChange(run, left, params.signal);
    }
    return run;
  }

  const get = (id: string, params?: WaitForTerminalRunStatusParams) => read(id, params, false);
  return { ...runs, get, waitForTerminalStatus } as Storage["runs"];
}
