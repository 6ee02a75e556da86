// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { mayNeedUpgrade, upgradeAdvice } from "./old-node.js";
import type { Version } from "./version.js";

/**
 * Whether and how a failed call may be retried. The package has already retried before it throws.
 */
export type Retry = "never" | "elsewhere" | "backoff" | "same-id";

/** The room that a refused save needs in an inbox. */
export interface InboxNeed {
  agent: string;
  messages: number;
  bytes: number;
}

/** An error response of a node (RFC 9457). */
export interface Problem {
  code: string;
  retry: Retry;
  detail?: string;
  title?: string;
  reason_code?: string | undefined;
  head?: number;
  version?: Version;
  agent?: string;
  holds_limit?: boolean;
  inbox?: InboxNeed;
  owner?: string;
  reason?: string;
  attempts?: number;
  seen?: string | undefined;
  remaining?: string[];
}

const advice: Record<string, string> = {
  conflict: "Call load(), reapply your change and save again, or save with { overwrite: true }",
  ownership_lost: "Claim and load the agent again: another process may have changed it",
  lease_expired: "Claim and load the agent again: another process may have changed it",
  fenced: "Write under agent.claim(), or remove the fence with `hawser agent unclaim`",
  version_gone: "versions() lists the remaining versions; pin a version to keep it",
  corrupt: "Use load({ version }) to read an earlier version",
  effect_unknown:
    "Check the outcome in the external system, then record it with agent.resolveEffect() or `hawser effect resolve`",
};

/**
 * An error from a node or from this package. `code` is an error code of the HTTP API, such as
 * `"conflict"`.
 */
export class HawserError extends Error {
  /** The name of the class. */
  override readonly name = "HawserError";
  /** The error code. */
  readonly code: string;
  /** Whether the same call may succeed later. */
  readonly retry: Retry;
  /** The description of the error, without the advice that `message` adds. */
  readonly detail: string;
  /** Distinguishes errors with the same code, such as `"inbox_full"`. Most errors have none. */
  declare readonly reasonCode?: string;
  /** For `conflict`: the number of the current version, or 0 for none. */
  declare readonly head?: number;
  /** For `conflict`: the current version. */
  declare readonly version?: Version;
  /**
   * For `not_found` and the reason `inbox_full`: the recipient of an undeliverable message. For
   * `txn_aborted`: the agent that voted no.
   */
  declare readonly agent?: string;
  /** @internal For the reason `inbox_full`: the recipient waits for a limit under which the sender counts. */
  declare readonly holdsLimit?: boolean;
  /** @internal For the reason `inbox_full`: the room that the save needs. */
  declare readonly inbox?: InboxNeed;
  /** For `fenced`: the instance that owns the agent. */
  declare readonly owner?: string;
  /** For `txn_aborted`: the reason for the no vote. For `effect_failed`: the recorded reason. */
  declare readonly reason?: string;
  /** For `call_failed`: the number of attempts. 0 means that nothing was sent. */
  declare readonly attempts?: number;
  /** For `not_found` of a deleted agent: the `Hawser-Seen` header for a write that creates the agent again. */
  declare readonly seen?: string;
  /** For the reason `erasure_incomplete`: the agents that `erase` or a purge has left. */
  declare readonly remaining?: string[];

  /** @internal */
  constructor(problem: Problem, options?: ErrorOptions) {
    const detail = problem.detail ?? problem.title ?? problem.code;
    const next = mayNeedUpgrade(problem.code, problem.reason_code, detail) ? upgradeAdvice : advice[problem.code];
    super(next ? `${detail}. ${next}` : detail, options);
    this.code = problem.code;
    this.retry = problem.retry;
    this.detail = detail;
    if (problem.reason_code) this.reasonCode = problem.reason_code;
    if (problem.head !== undefined) this.head = problem.head;
    if (problem.version) this.version = problem.version;
    if (problem.agent) this.agent = problem.agent;
    if (problem.holds_limit) this.holdsLimit = true;
    if (problem.inbox) this.inbox = problem.inbox;
    if (problem.owner) this.owner = problem.owner;
    if (problem.reason) this.reason = problem.reason;
    if (problem.attempts !== undefined) this.attempts = problem.attempts;
    if (problem.seen) this.seen = problem.seen;
    if (problem.remaining) this.remaining = problem.remaining;
  }
}

/** Returns the error for an argument or a state that cannot be used. */
export function invalid(detail: string, cause?: unknown): HawserError {
  return new HawserError({ code: "invalid", retry: "never", detail }, { cause });
}

/** Returns the error for a state whose checksum does not match. */
export function corrupt(version: number, agent: string): HawserError {
  const detail = `version ${version} of ${agent} does not match its SHA-256 checksum`;
  return new HawserError({ code: "corrupt", retry: "never", detail });
}

/** Reports whether an error is a `HawserError` with one of the codes. */
export function hasCode(error: unknown, ...codes: string[]): error is HawserError {
  return error instanceof HawserError && codes.includes(error.code);
}

/**
 * Thrown by an effect's function to report that the call did not happen and must not be retried.
 */
export class NotDone extends Error {
  /** The name of the class. */
  override readonly name = "NotDone";
}
