// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Recognizes transient errors from common libraries.

import { HawserError, hasCode } from "./errors.js";
import { isNetworkError } from "./network.js";
import { delayIn, header, maxRetryAfter, toMs } from "./retry-after.js";

export const notExecuted = [408, 425, 429];
// The names of transient errors. Google's SDK and many fetch calls report a timeout as an
// AbortError. The last two names come from the OpenAI and Anthropic SDKs.
const names = ["TimeoutError", "AbortError", "APIConnectionError", "APIConnectionTimeoutError"];
const codes = ["ECONNABORTED", "ERR_NETWORK", "ConnectionRefused", "ConnectionClosed", "FailedToOpenSocket"]; // error codes of axios and Bun
const http2 = /^ERR_HTTP2_(STREAM_ERROR|STREAM_CANCEL|SESSION_ERROR|GOAWAY_SESSION)$/;
const grpc = [4, 8, 10, 14]; // DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, ABORTED, UNAVAILABLE
// The codes and types that model APIs put into an error body. An error inside a stream has no other status.
const kinds = Object.entries({
  400: "invalid_request_error context_length_exceeded authentication_error permission_error not_found_error request_too_large",
  429: "rate_limit_error rate_limit_exceeded too_many_requests insufficient_quota billing_error ThrottlingException",
  500: "api_error server_error internal_error internal_server_error timeout_error",
  503: "overloaded overloaded_error server_is_overloaded service_unavailable service_unavailable_error slow_down",
});
const statusOfKind = new Map(kinds.flatMap(([status, names]) => names.split(" ").map((name) => [name, Number(status)])));
// Some errors have a misleading status. A request above the token limit per minute gets 429, but can never
// succeed. AWS throttles with 400, and Anthropic reports missing credit with 400 or 402.
const tooLarge = /request too large/i;
const throttled = /ThrottlingException|credit balance is too low|billing_error/;
const inText = /\b(?:HTTP(?: error)?|status(?: code)?)\W{1,3}([45]\d\d)\b/i; // fetch does not throw for a status, so programs put the status in their own message
const phrases =
  /service unavailable|too many requests|bad gateway|gateway time-?out|rate limit (exceeded|reached)|(is|are|currently|server|model|service) overloaded/i;
const cutShort = /^(error sending request|error reading a body|stream has been aborted)/; // error messages of Deno and axios
const retryDelay = /retryDelay\W{1,12}?(-?[\d.]+)s/; // Google's RetryInfo
const maxCauses = 20;
const maxText = 20_000; // characters of an error message that are searched

/** The fields that the errors of common libraries have. */
export interface Failure {
  /** The status in the AWS SDK. */
  $metadata?: { httpStatusCode?: number };
  /** The response in the AWS SDK. */
  $response?: { headers?: unknown };
  /** The wrapped error. */
  cause?: unknown;
  /** A system error code, a gRPC code or an HTTP status. */
  code?: unknown;
  /** The text of a gRPC error. */
  details?: unknown;
  /** The response body in the OpenAI and Anthropic SDKs. */
  error?: { code?: unknown; type?: unknown; error?: { code?: unknown; type?: unknown } };
  /** The errors in an `AggregateError`. */
  errors?: unknown;
  /** The response headers. */
  headers?: unknown;
  /** The error of the AI SDK's last retry. */
  lastError?: unknown;
  /** The text of the error. */
  message?: unknown;
  /** The gRPC trailers. */
  metadata?: unknown;
  /** The kind of the error. */
  name?: string;
  /** The response in HTTP clients such as axios. */
  response?: { status?: number; statusCode?: number; headers?: unknown; data?: unknown };
  /** The response body in the AI SDK. */
  responseBody?: unknown;
  /** The response headers in the AI SDK. */
  responseHeaders?: unknown;
  /** The delay that the application requests. */
  retryAfterMs?: unknown;
  /** The HTTP status. */
  status?: unknown;
  /** The HTTP status in the AI SDK. */
  statusCode?: number;
  /** Whether the application has marked the error as transient. */
  transient?: unknown;
}

/** Reports whether an error, or an error that it wraps, is transient. */
export function isTransient(error: unknown): boolean {
  return verdict(error) ?? false;
}

/** Reports whether an error, or an error that it wraps, comes from an abort signal, such as that of a caller's timeout. */
export function isTimeout(error: unknown): boolean {
  return causes(error).some(({ name }) => name === "TimeoutError" || name === "AbortError");
}

/** Returns whether an error is transient, or `undefined` if it is not recognized. */
export function verdict(error: unknown): boolean | undefined {
  let found: false | undefined;
  for (const cause of causes(error)) {
    if (cause.transient !== undefined) return Boolean(cause.transient);
    if (cause instanceof HawserError) return cause.retry !== "never" || isAbsent(cause);
    const status = statusOf(cause);
    if (status === 413) return false; // stop here, because the error's cause may show the same response with the retryable status 429
    // Use the header x-should-retry only if it is "true". The value "false" does not mean that an
    // outage is permanent.
    if (isBusy(status) || header(headersOf(cause), "x-should-retry") === "true" || isBroken(cause)) return true;
    if (cause instanceof AggregateError && cause.errors.length > 0) return cause.errors.some(isTransient); // Promise.any throws an AggregateError
    if (status >= 400 || isGrpc(cause)) found = false;
  }
  return found;
}

/**
 * Returns the delay in ms that a service requested before the next attempt: at most one hour, and 0 for none.
 * It reads the response headers, Google's `RetryInfo` and a property `retryAfterMs` in the error and in the errors
 * that it wraps. It never throws.
 */
export function retryAfterMs(error: unknown): number {
  const errors = causes(error);
  for (const cause of errors) {
    try {
      if (typeof cause.retryAfterMs === "number" && cause.retryAfterMs > 0) return Math.min(cause.retryAfterMs, maxRetryAfter);
      const delay = delayIn(headersOf(cause)) ?? toMs(retryDelay.exec(textOf(cause))?.[1] ?? "", 1000);
      if (delay) return delay;
      if (cause instanceof AggregateError && errors.length < maxCauses)
        errors.push(...cause.errors.slice(0, maxCauses).flatMap(causes));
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
    return message; // the response body cannot be serialized, because it is a stream or has a cycle
  }
}

/** Returns an error and the chain of its causes. */
export function causes(error: unknown): Failure[] {
  const chain: Failure[] = [];
  try {
    for (let found = error as Failure; found && chain.length < maxCauses; found = (found.cause ?? found.lastError) as Failure) {
      chain.push(found);
    }
  } catch {} // a getter of the error threw
  return chain;
}

/** Reports whether a request that got this HTTP status may succeed later. */
export function isBusy(status: number): boolean {
  return notExecuted.includes(status) || (status >= 500 && status !== 501 && status !== 505);
}

/** Returns the HTTP status that describes one error, or 0 for none. */
export function statusOf(error: Failure): number {
  const status = statusInFields(error) ?? statusOfBody(error) ?? statusInMessage(error);
  if (status === 429 && tooLarge.test(textOf(error))) return 413;
  return (status === 400 || status === 402) && throttled.test(`${error.name} ${textOf(error)}`) ? 429 : status;
}

function statusInFields({ status, statusCode, response, $metadata, code }: Failure): number | undefined {
  const numbers = [status, statusCode, response?.status, response?.statusCode, $metadata?.httpStatusCode, code];
  return numbers.find((n): n is number => typeof n === "number" && n >= 400 && n < 600);
}

function statusOfBody({ error: body, name }: Failure): number | undefined {
  for (const kind of [body?.error?.code, body?.code, body?.error?.type, body?.type, name].map(String)) {
    const status = /^[45]\d\d$/.test(kind) ? Number(kind) : statusOfKind.get(kind); // gateways such as OpenRouter send a number
    if (status) return status;
  }
  return undefined;
}

function statusInMessage(error: Failure): number {
  const text = String(error.message).slice(0, 1000);
  return Number(inText.exec(text)?.[1] ?? (phrases.test(text) ? 503 : 0));
}

function isBroken(error: Failure): boolean {
  if (isGrpc(error)) return grpc.includes(error.code as number) && !String(error.details).includes("larger than max");
  if (names.includes(error.name ?? "") || names.includes(error.constructor?.name)) return true;
  if (http2.test(String(error.code))) return true;
  return isNetworkError(error) || codes.includes(error.code as string) || cutShort.test(String(error.message));
}

function isGrpc(error: Failure): boolean {
  return typeof error.code === "number" && error.code <= 16 && typeof error.details === "string";
}

/** Reports whether a message's recipient does not exist. The recipient may not have started yet. */
export function isAbsent(error: unknown): error is HawserError & { agent: string } {
  return hasCode(error, "not_found") && error.agent !== undefined;
}
