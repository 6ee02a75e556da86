// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Retries, and the errors that the runtime and the operator see.

import { setTimeout as sleep } from "node:timers/promises";
import { WorkflowWorldError } from "@workflow/errors";
import { HawserError } from "hawserdb";
import { currentDelivery } from "./delivery.js";

const retryPause = 1000;
const logInterval = 60_000;

/** Gives Hawser's errors a status. The runtime retries after a 503, and would fail the run for an error that it does not know. */
export function translated<T extends object>(methods: T): T {
  const translate = (cause: unknown) => {
    if (!(cause instanceof HawserError)) throw cause;
    throw new WorkflowWorldError(cause.message, { status: ["invalid", "too_large"].includes(cause.code) ? 400 : 503, cause });
  };
  const wrapped = Object.entries(methods).map(([name, call]) => [name, (...args: unknown[]) => call(...args).catch(translate)]);
  return Object.fromEntries(wrapped);
}

/** Reports whether an error comes from an unavailable cluster. */
export const isOutage = (error: unknown) =>
  error instanceof HawserError && (error.code === "outcome_unknown" || error.retry !== "never");

/**
 * Calls `call`. While a message is being handled, it retries during an outage until the signal
 * aborts, because an error would use up an attempt of a step. `call` must be safe to repeat.
 */
export async function throughOutages<T>(call: () => Promise<T>, signal: AbortSignal): Promise<T> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!isOutage(error) || !currentDelivery() || signal.aborted) throw error;
      await pause(retryPause, signal);
    }
  }
}

/** Sleeps for `ms`, or until the signal aborts. */
export const pause = (ms: number, signal: AbortSignal) => sleep(ms, undefined, { signal }).catch(() => {});

/** Logs an error after which the World retries. */
export const logRetry = (error: unknown) => console.error(`@hawserdb/workflow will retry after: ${error}`);

/** Returns a function that logs a warning, at most once per minute. */
export function throttledWarning(): (text: string) => void {
  let next = 0;
  return (text) => {
    if (performance.now() < next) return;
    next = performance.now() + logInterval;
    console.warn(`@hawserdb/workflow: ${text}`);
  };
}
