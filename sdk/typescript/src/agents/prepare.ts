// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Calls the program's `prepare` function, for both forms of votes.

import { hasCode } from "../base/errors.js";
import { scrub } from "../base/scrub.js";
import { isTransient } from "../base/transient.js";
import { decodeState, type StateOptions, verify } from "../codec/schema.js";
import { decodeJson, type Encoded, encode } from "../codec/state.js";
import { UnknownFields } from "../codec/unknown.js";
import { unlessAborted } from "../tasks/waits.js";
import { ChangedFields } from "./changed-fields.js";
import { comparable } from "./overlap.js";
import { type Origins, placesOf, trace, unchangedMembers } from "./parts.js";
import { outsideSteps } from "./step-attempt.js";

const prepareTimeout = 30_000; // ms; keeps a hung `prepare` from blocking the steps
const maxReason = 256; // max bytes of the reason for a no vote

/**
 * A transaction's request to one agent. All participants get the same id, and `prepare` can be called
 * again for one request. So key external work by `agent`, `id` and `attempt`, and set `storedVotes`.
 */
export interface TxnRequest {
  /** The id of the transaction. */
  id: string;
  /** Distinguishes the transactions with one id. `run` and `serve` always set it. */
  attempt?: number;
  /** The name of the agent that votes, as in `turn.agent.name`. `run` and `serve` always set it. */
  agent?: string;
  /** The payload that the initiator sent to this agent. */
  payload: Uint8Array;
  /** Parses the payload as JSON. */
  json<T = unknown>(): T;
}

/** Thrown by `prepare` to abort a transaction. The initiator receives the message. */
export class VoteNo extends Error {}

/** A request for a vote, in the HTTP API's format. */
export interface WireRequest {
  txn: string;
  attempt?: number | undefined;
  payload?: string | undefined;
  payload_base64?: string | undefined;
}

/** Returns the request that `prepare` gets. */
export function requestOf(agent: string, { txn, attempt = 0, payload: text, payload_base64 = "" }: WireRequest): TxnRequest {
  const payload = text === undefined ? Uint8Array.fromBase64(payload_base64) : new TextEncoder().encode(text);
  return { id: txn, attempt, agent, payload, json: <T>() => decodeJson(payload) as T };
}

/**
 * Calls `prepare` on a state, and returns the state that the transaction would commit. With `isTraced`,
 * it also returns the origins of that state's parts.
 */
export type Preparer = (state: Encoded, request: TxnRequest, isTraced: boolean) => Promise<[Encoded, Origins]>;

/** Returns the preparer of one agent. `hasUnknown` is set if its stored state has fields that `parse` drops. */
export function preparer<S>(
  prepare: (state: S, request: TxnRequest) => unknown,
  options: StateOptions<S>,
  hasUnknown: boolean,
): Preparer {
  const decode = (state: Encoded) => decodeState(state, options);
  // Reports whether decoding has left every part of a state at its path. The option `parse` may sort a list.
  const isInPlace = (decoded: S, stored: Encoded, unknown?: UnknownFields) => {
    if (!options.parse) return true;
    const changed = new ChangedFields();
    changed.add(comparable(stored), comparable(unknown?.add(encode(decoded), decoded) ?? encode(decoded)));
    return changed.isEmpty;
  };
  return async (before, request, isTraced) => {
    const state = decode(before);
    const unknown = hasUnknown ? new UnknownFields(decode) : undefined;
    unknown?.find(before, state);
    const places = isTraced && isInPlace(state, before, unknown) ? placesOf(state) : undefined;
    const prepared = Promise.resolve(outsideSteps(() => prepare(state, request)));
    const result = await unlessAborted(prepared, AbortSignal.timeout(prepareTimeout));
    if (result !== undefined && state !== null && typeof result !== typeof state) {
      throw new TypeError(`prepare must return the next state or nothing, not a ${typeof result}; throw VoteNo to vote no`);
    }
    const next = result === undefined ? state : result;
    const known = encode(next);
    const encoded = unknown?.add(known, next) ?? known;
    const restored = decode(encoded);
    const origins = places && isInPlace(restored, known) ? trace(places, next) : new Map();
    await verify(restored, options);
    return [encoded, isTraced && origins.size === 0 ? unchangedMembers(comparable(before), comparable(encoded)) : origins];
  };
}

/** Returns the reason for the no vote that an error of `prepare` causes, or `undefined` if the error is transient. */
export function reasonForNo(error: unknown, warn: (message: string) => void): string | undefined {
  if (error instanceof VoteNo) return reasonOf(error.message);
  if (isTransient(error)) return undefined;
  warn(`voting no because prepare failed: ${scrub(String(error))}`);
  return reasonOf(`prepare failed with ${(error as Error)?.name}`);
}

/** Describes an error that prevents a vote, for the transaction's initiator. */
export function failureText(error: unknown): string {
  return reasonOf(scrub(hasCode(error, "schema", "corrupt") ? `its state cannot be decoded: ${error.message}` : String(error)));
}

/** Truncates a reason and removes control characters, so that a node accepts it. */
function reasonOf(text: string): string {
  const { read } = new TextEncoder().encodeInto(text.toWellFormed(), new Uint8Array(maxReason));
  return (
    text
      .toWellFormed()
      .slice(0, read)
      .replace(/[\p{C}\p{Zl}\p{Zp}]/gu, " ")
      .trim() || "for no reason given"
  );
}
