// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs the tool calls that the user has approved as effects.

import { type EffectOptions, HawserError, hasCode, NotDone, type Recorded, type ServeTurn } from "hawserdb";
import { effectStatus, isTransient } from "hawserdb/adapter";
import { describe, type ToolCall, toolCalls } from "./calls.js";
import { fromBigint, type State } from "./format.js";

/** An approved tool call whose effect has begun, and whose result is not saved. */
export interface BegunCall {
  toolCallId: string;
  status: "open" | "unknown" | "done" | "failed";
}

/** Returns the approved tool calls that the worker must run. Each has its approval's id, which names its effect. */
function approvedCalls(state: State): { call: ToolCall; effect: string }[] {
  return toolCalls(state).flatMap((call) => {
    const isApproved = call.state === "approval-responded" && call.approval.approved && !call.providerExecuted;
    // Some providers reuse the ids of tool calls, and a repeated model call has new ones. An approval is unique and saved.
    return isApproved ? [{ call, effect: call.approval.id }] : [];
  });
}

/** The approved tool calls of one attempt. */
export class ApprovedCalls {
  /** The calls without a result, by their ids. Such a call may have been paid, so a stop waits for its result. */
  readonly pending: Map<string, { call: ToolCall; effect: string }>;
  /** The first error that has left an effect without an outcome. It ends the attempt. */
  failure: { error: unknown } | undefined;
  readonly #turn: ServeTurn<State>;
  readonly #abort: AbortController;
  readonly #running = new Set<Promise<unknown>>();
  #isClosed = false;

  /** `abort` ends the attempt's call of `streamText`. */
  constructor(turn: ServeTurn<State>, abort: AbortController) {
    this.#turn = turn;
    this.#abort = abort;
    this.pending = new Map(approvedCalls(turn.state).map((approved) => [approved.call.toolCallId, approved]));
  }

  /** Implements `ChatContext.once`. */
  async once<T>(toolCallId: string, work: (key: string) => Promise<T> | T, options?: EffectOptions): Promise<Recorded<T>> {
    const approved = this.pending.get(toolCallId);
    if (!approved)
      throw new Error(`once needs a tool call that the user has approved; set the tool's toolApproval to "user-approval"`);
    if (typeof work !== "function") throw new TypeError("once needs a function: write once(id, () => pay(order))");
    if (this.#isClosed) {
      await this.close();
      throw this.#abort.signal.reason;
    }
    let hasCalled = false;
    const call = (key: string) => {
      hasCalled = true;
      return work(key);
    };
    const description = options?.description ?? describe([approved.call]);
    const running = this.#turn.effect(approved.effect, call, { ...options, description, parse: (result) => result });
    this.#running.add(running);
    try {
      return sendable(await running) as Recorded<T>;
    } catch (error) {
      // The model and the page get the same text from a replay as from the first call.
      if (hasCode(error, "effect_failed") && error.reason) Object.assign(error, { name: "NotDone", message: error.reason });
      if (!isFinal(error, hasCalled)) {
        this.failure ??= { error };
        await this.close(); // otherwise streamText would report to the model that the call has failed
      }
      throw error;
    }
  }

  /** Lets the effects in flight finish, and then aborts `streamText`. No further effect begins. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled(this.#running);
    this.#abort.abort();
  }

  /** Looks up the approved calls without a saved result in the journal, and returns those that have begun. */
  async begun(): Promise<BegunCall[]> {
    const found: BegunCall[] = [];
    for (const { call, effect } of approvedCalls(this.#turn.state)) {
      const status = await effectStatus(this.#turn.agent, effect);
      if (status !== "not begun") found.push({ toolCallId: call.toolCallId, status });
    }
    return found;
  }
}

/** Reports whether the error of an effect is the result of its tool call, which no retry can change. */
function isFinal(error: unknown, hasCalled: boolean): boolean {
  if (hasCalled) return error instanceof NotDone;
  if (!(error instanceof HawserError)) return !isTransient(error);
  return hasCode(error, "effect_failed", "effect_skipped", "effect_result_gone", "invalid", "request_mismatch");
}

/** Returns a result without the bigints and lone surrogates in its arrays and plain objects, which providers reject. */
function sendable(value: unknown, seen = new Set<unknown>()): unknown {
  if (typeof value === "bigint") return fromBigint(value);
  if (typeof value === "string") return value.toWellFormed();
  if (typeof value !== "object" || value === null || seen.has(value)) return value;
  seen.add(value);
  if (Array.isArray(value)) return value.map((item) => sendable(item, seen));
  if (Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, sendable(item, seen)]));
}
