// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Creates LangGraph's client, and interprets its errors.

import { Client } from "@langchain/langgraph-sdk/client";
import { display } from "./json";

const timeoutMs = 60_000;
const retryDelayMs = 1000;

/** The reason for which the page has not sent a request. */
export class Declined extends Error {}

/** Returns a client for the server that has served the page, also below a prefix. It retries nothing by itself. */
export function connect(defaultHeaders: Record<string, string>): Client {
  const apiUrl = new URL(".", location.href).href;
  return new Client({ apiUrl, apiKey: null, defaultHeaders, timeoutMs, callerOptions: { maxRetries: 0 } });
}

/** Returns the HTTP status of a failed request, or undefined if there was no response. */
export function statusOf(error: unknown): number | undefined {
  return (error as { status?: number }).status;
}

/** Reports whether the server or its cluster was unavailable. */
export function isOutage(error: unknown): boolean {
  return !(error instanceof Declined) && [undefined, 502, 503, 504].includes(statusOf(error));
}

/** Reports whether the project's `auth` has refused a request. A record outside of a filter gets 404. */
export function isRefusal(error: unknown): boolean {
  return statusOf(error) === 403 || statusOf(error) === 404;
}

/** Returns the message for a failed request. */
export function describe(error: unknown): string {
  if (error instanceof Declined) return error.message;
  const status = statusOf(error);
  if (status === undefined) return "The server did not respond.";
  const remedy = status === 401 || status === 403 ? " Enter a token or a header under Settings." : "";
  return `The server responded with ${status}: ${detailOf((error as { text: string }).text).replace(/\.$/, "")}.${remedy}`;
}

function detailOf(body: string): string {
  try {
    return display(JSON.parse(body).detail ?? body);
  } catch {
    return body;
  }
}

/** Waits before a retry. It throws the signal's reason if the signal is aborted by then. */
export async function pause(signal: AbortSignal): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, retryDelayMs));
  signal.throwIfAborted();
}

/** Repeats `read` during an outage, until the signal is aborted. */
export async function outlastOutage<T>(read: () => Promise<T>, signal: AbortSignal, onOutage: () => void): Promise<T> {
  for (;;) {
    try {
      const result = await read();
      signal.throwIfAborted();
      return result;
    } catch (error) {
      if (signal.aborted || !isOutage(error)) throw error;
      onOutage();
      await pause(signal);
    }
  }
}
