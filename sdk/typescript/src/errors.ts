// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import type { Version } from "./version.js";

/** Says whether the same call may succeed later. The package has retried before it throws. */
export type Retry = "never" | "elsewhere" | "backoff" | "same-id";

/** What a node says of an error, by RFC 9457. */
export interface Problem {
  code: string;
  retry: Retry;
  detail?: string;
  title?: string;
  head?: number;
  version?: Version;
  agent?: string;
  owner?: string;
  reason?: string;
  attempts?: number;
}

const advice: Record<string, string> = {
  conflict: "Call load(), make your change again, and save; or save with { overwrite: true }",
  ownership_lost: "Claim the agent again and load it: somebody else may have continued",
  lease_expired: "Claim the agent again and load it: somebody else may have continued",
  fenced: "Write under agent.claim(), or open the agent with `hawser agent unclaim`",
  version_gone: "versions() lists those that are left; pin the ones to keep",
  corrupt: "load({ version }) has the versions before",
  effect_unknown: "Find out at the other side, then record it with agent.resolveEffect() or `hawser effect resolve`",
};

/**
 * An error of a node or of this package. `code` says what happened, such as `"conflict"`; the
 * codes are those of the HTTP API.
 */
export class HawserError extends Error {
  /** The name of the class. */
  override readonly name = "HawserError";
  /** What happened. */
  readonly code: string;
  /** Whether the same call may succeed later. */
  readonly retry: Retry;
  /** What happened, without the advice that `message` has. */
  readonly detail: string;
  /** conflict: the number of the version that was found, 0 for none. */
  declare readonly head?: number;
  /** conflict: that version. */
  declare readonly version?: Version;
  /** not_found: the agent to which a message could not be sent. txn_aborted: the agent that voted no. */
  declare readonly agent?: string;
  /** fenced: the instance that owns the agent. */
  declare readonly owner?: string;
  /** txn_aborted: why the agent voted no. */
  declare readonly reason?: string;
  /** call_failed: how many attempts were made. With 0 nothing was sent. */
  declare readonly attempts?: number;

  /** @internal */
  constructor(problem: Problem, options?: ErrorOptions) {
    const detail = problem.detail ?? problem.title ?? problem.code;
    const next = advice[problem.code];
    super(next ? `${detail}. ${next}` : detail, options);
    this.code = problem.code;
    this.retry = problem.retry;
    this.detail = detail;
    if (problem.head !== undefined) this.head = problem.head;
    if (problem.version) this.version = problem.version;
    if (problem.agent) this.agent = problem.agent;
    if (problem.owner) this.owner = problem.owner;
    if (problem.reason) this.reason = problem.reason;
    if (problem.attempts !== undefined) this.attempts = problem.attempts;
  }
}

/** Returns the error for an argument or a state that cannot be used. */
export function invalid(detail: string, cause?: unknown): HawserError {
  return new HawserError({ code: "invalid", retry: "never", detail }, { cause });
}

/** Returns the error for a state that is not what was saved. */
export function corrupt(version: number, agent: string): HawserError {
  const detail = `version ${version} of ${agent} has another SHA-256 than when it was saved`;
  return new HawserError({ code: "corrupt", retry: "never", detail });
}

/** Reports whether an error has this code. */
export function hasCode(error: unknown, ...codes: string[]): error is HawserError {
  return error instanceof HawserError && codes.includes(error.code);
}
