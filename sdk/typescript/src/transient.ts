// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tells the errors that pass by themselves, in the forms of common libraries.

import { HawserError, hasCode } from "./errors.js";
import { isNetworkError } from "./http.js";
import { delayIn, toMs } from "./retry-after.js";

export const notExecuted = [408, 425, 429];
export const busy = [...notExecuted, 500, 502, 503, 504, 520, 521, 522, 523, 524, 529];
// An AbortError is the timeout of Google's SDK and of many calls of fetch. The last two are of OpenAI and Anthropic.
const names = ["TimeoutError", "AbortError", "APIConnectionError", "APIConnectionTimeoutError"];
const codes = ["ECONNABORTED", "ERR_NETWORK", "ConnectionRefused", "ConnectionClosed", "FailedToOpenSocket"]; // axios, Bun
const grpc = [4, 8, 10, 14]; // DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, ABORTED, UNAVAILABLE
// Errors within a stream have no status, and AWS throttles with 400.
const kinds = new Map(
  Object.entries({ overloaded_error: 529, rate_limit_error: 429, api_error: 500, server_error: 500, ThrottlingException: 429 }),
);
const inText = /\b(?:HTTP(?: error)?|status(?: code)?)\W{1,3}([45]\d\d)\b/i; // fetch leaves the error to the program
const phrases = /service unavailable|too many requests|bad gateway|gateway time-?out|rate limit exceeded/i;
const cutShort = /^(error sending request|error reading a body|stream has been aborted)/; // Deno, axios
const retryDelay = /retryDelay\W{1,12}?(-?[\d.]+)s/; // Google's RetryInfo
const mostCauses = 20;
const maxText = 20_000; // characters of an error message that are searched

/** What the errors of libraries have. */
export interface Failure {
  $metadata?: { httpStatusCode?: number };
  $response?: { headers?: unknown };
  cause?: unknown;
  code?: unknown;
  details?: unknown;
  error?: { type?: string; error?: { type?: string } };
  errors?: unknown;
  headers?: unknown;
  lastError?: unknown;
  message?: unknown;
  metadata?: unknown;
  name?: string;
  response?: { status?: number; statusCode?: number; headers?: unknown; data?: unknown };
  responseBody?: unknown;
  responseHeaders?: unknown;
  status?: unknown;
  statusCode?: number;
  transient?: unknown;
}

/** Reports whether a step that failed so may succeed later, also when a library has wrapped the reason. */
export function isTransient(error: unknown): boolean {
  return verdict(error) ?? false;
}

/** Returns whether an error is transient, `undefined` if nothing in it tells. */
export function verdict(error: unknown): boolean | undefined {
  let found: false | undefined;
  for (const cause of causes(error)) {
    if (cause.transient !== undefined) return Boolean(cause.transient);
    if (cause instanceof HawserError) return cause.retry !== "never" || isAbsent(cause);
    if (busy.includes(statusOf(cause)) || isBroken(cause)) return true;
    if (cause instanceof AggregateError && cause.errors.length > 0) return cause.errors.some(isTransient); // of Promise.any
    if (statusOf(cause) >= 400 || isGrpc(cause)) found = false;
  }
  return found;
}

/**
 * Returns the delay in ms that a service requested before the next attempt: at most one hour, and 0 for none.
 * It reads the response headers and Google's `RetryInfo` in the error and in the errors that it wraps. It never throws.
 */
export function retryAfterMs(error: unknown): number {
  const errors = causes(error);
  for (const cause of errors) {
    try {
      const delay = delayIn(headersOf(cause)) ?? toMs(retryDelay.exec(textOf(cause))?.[1] ?? "", 1000);
      if (delay) return delay;
      if (cause instanceof AggregateError && errors.length < mostCauses)
        errors.push(...cause.errors.slice(0, mostCauses).flatMap(causes));
    } catch {} // a getter of the error threw
  }
  return 0;
}

/** Returns the response headers or gRPC trailers in one error. */
function headersOf(error: Failure): unknown {
  return error.response?.headers ?? error.headers ?? error.responseHeaders ?? error.$response?.headers ?? error.metadata;
}

/** Returns the message of one error, with the response body if the error keeps it. */
function textOf(error: Failure): string {
  const message = String(error.message).slice(0, maxText);
  try {
    return `${message} ${JSON.stringify(error.error ?? error.responseBody ?? error.response?.data ?? "").slice(0, maxText)}`;
  } catch {
    return message; // the body is a stream or has a cycle
  }
}

/** Returns an error and what it wraps. */
export function causes(error: unknown): Failure[] {
  const chain: Failure[] = [];
  try {
    for (let found = error as Failure; found && chain.length < mostCauses; found = (found.cause ?? found.lastError) as Failure) {
      chain.push(found);
    }
  } catch {} // a getter of the error threw
  return chain;
}

/** Returns the status of HTTP in an error, 0 for none. */
export function statusOf(error: Failure): number {
  const { status, statusCode, response, $metadata, code } = error;
  const kind = kinds.get(error.error?.error?.type ?? error.error?.type ?? error.name ?? "");
  const numbers = [kind, status, statusCode, response?.status, response?.statusCode, $metadata?.httpStatusCode, code];
  const found = numbers.find((n) => typeof n === "number" && n >= 100 && n < 600);
  const text = String(error.message).slice(0, 1000);
  return Number(found ?? inText.exec(text)?.[1] ?? (phrases.test(text) ? 503 : 0));
}

function isBroken(error: Failure): boolean {
  if (isGrpc(error)) return grpc.includes(error.code as number) && !String(error.details).includes("larger than max");
  if (names.includes(error.name ?? "") || names.includes(error.constructor?.name)) return true;
  return isNetworkError(error) || codes.includes(error.code as string) || cutShort.test(String(error.message));
}

function isGrpc(error: Failure): boolean {
  return typeof error.code === "number" && error.code <= 16 && typeof error.details === "string";
}

/** Reports whether a message was for an agent that does not exist. Agents of a crew do not start at once. */
export function isAbsent(error: unknown): error is HawserError & { agent: string } {
  return hasCode(error, "not_found") && error.agent !== undefined;
}
