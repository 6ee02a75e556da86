// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Decides whether a failed model call counts as an attempt.

import { APICallError, RetryError, StreamProviderError, type UIMessageChunk } from "ai";
import { causes, isTimeout, statusOf } from "hawserdb/adapter";

/** The chunks that a response has before the model works. A model that begins to reason is working, even without text. */
const preamble = ["start-step", "text-start", "tool-output-denied"];
/** The statuses of a gateway that has forwarded a call, and has stopped waiting for it. The second is Cloudflare's. */
const gatewayTimeouts = [504, 524];

/** The progress of the model call whose step is not saved yet. */
export class ModelCall {
  /** Whether the provider has begun a successful response. */
  isAccepted = false;
  hasOutput = false;

  /** Records a chunk of the response. */
  add({ type }: UIMessageChunk): void {
    this.isAccepted ||= type === "start-step";
    this.hasOutput ||= !preamble.includes(type);
  }

  /** Reports whether the provider has not accepted the call, or has itself refused it before any output. */
  isRefused(error: unknown): boolean {
    if (this.hasOutput || isTimeout(error)) return false;
    const errors = RetryError.isInstance(error) ? error.errors : [error]; // streamText has retries of its own
    if (errors.flatMap(causes).some((cause) => isBrokenResponse(cause) || isAbandoned(cause))) return false;
    return !this.isAccepted || causes(error).some((cause) => statusOf(cause) >= 400);
  }
}

/** Reports whether a response has failed after a successful status. That can happen before `streamText` has any part. */
function isBrokenResponse(error: unknown): boolean {
  return APICallError.isInstance(error) && error.statusCode !== undefined && error.statusCode < 300;
}

/** Reports whether a call was sent, and has timed out. A model may reason, and be paid, before its response has headers. */
function isAbandoned(error: unknown): boolean {
  if (!APICallError.isInstance(error) && !StreamProviderError.isInstance(error)) return false;
  return gatewayTimeouts.includes(statusOf(error)) || causes(error).some(({ code }) => code === "UND_ERR_HEADERS_TIMEOUT");
}
