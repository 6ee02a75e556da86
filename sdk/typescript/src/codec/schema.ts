// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Migrates, decodes and validates the states that steps and readers get.

import { HawserError, hasCode, invalid } from "../base/errors.js";
import { isTransient } from "../base/transient.js";
import type { Version } from "../base/version.js";
import { type Codec, decode, type Encoded, encode, plain } from "./state.js";
import { UnknownFields } from "./unknown.js";

/** The options of `run` and `serve` that determine the state that a step gets. */
export interface StateOptions<S> {
  /** The state of an agent that has saved no step. */
  start: S;
  /** Validates a loaded state, and may restore types such as `Date`. */
  parse?: (state: unknown) => S;
  /** Rejects a state by throwing or returning false. The newest version that passes is used. */
  check?: (state: NoInfer<S>) => unknown;
  /** The current format of the states. */
  schema?: string;
  /** Functions that convert states from older formats, keyed by the old schema. */
  migrations?: Record<string, (state: unknown) => unknown>;
}

/** Reports whether a version is the empty one with which a message has created the agent. */
export function isBlank(version: Version): boolean {
  return !version.size && !version.content_type;
}

/** Decodes a state of the current schema. */
export function decodeState<S>({ data, type }: Encoded, { parse }: StateOptions<S>, codec: Codec = plain): S {
  const state = codec.decode(data, type);
  try {
    return parse ? parse(state) : (state as S);
  } catch (cause) {
    throw invalid(`the stored state is invalid: ${(cause as Error).message}`, cause);
  }
}

/** Throws if the program's check rejects a decoded state. The check may change the state. */
export async function verify<S>(state: S, { check }: StateOptions<S>): Promise<void> {
  try {
    if ((await check?.(state)) !== false) return;
  } catch (cause) {
    if (!isTransient(cause)) throw invalid(`the check rejected the state: ${cause}`, cause);
    const detail = `the state check could not finish: ${cause}`; // the state may still be valid
    throw new HawserError({ code: "unavailable", retry: "backoff", detail }, { cause });
  }
  throw invalid("the check rejected the state");
}

/**
 * Migrates and validates a version. It throws `invalid` if the program's check rejects a state that this build fully
 * understands, and `schema` if another build must handle the version.
 */
export async function restore<S>(
  agent: string,
  { version, schema }: Pick<Version, "version" | "schema">,
  { data, type }: Encoded,
  options: StateOptions<S>,
  codec: Codec = plain,
): Promise<{ encoded: Encoded; state: S; unknown: UnknownFields | undefined }> {
  const { schema: wanted = "", migrations = {}, start, parse } = options;
  const foreign = (problem: string, cause?: unknown) => {
    const detail = `version ${version} of agent ${agent} ${problem}; run the program that wrote it, or add a migration`;
    return new HawserError({ code: "schema", retry: "never", detail }, { cause });
  };
  const migrate = schema === wanted ? undefined : migrations[schema];
  if (schema !== wanted && !migrate) throw foreign(`has schema "${schema}", and there is no migration from it to "${wanted}"`);
  let encoded: Encoded;
  let state: S;
  try {
    encoded = migrate ? encode(migrate(decode(data, type))) : { data, type: encode(start).type };
    state = decodeState(encoded, options, codec);
  } catch (error) {
    if (!hasCode(error, "invalid")) throw error;
    throw foreign(`is intact, but this build cannot decode it: ${error.detail}`, error);
  }
  const unknown = parse && new UnknownFields((other) => decodeState(other, options));
  unknown?.find(encoded, state, codec);
  await verify(state, options).catch((error) => {
    if (!unknown?.exist || !hasCode(error, "invalid")) throw error;
    throw foreign(`has fields that this build does not know, and ${error.detail}`, error);
  });
  return { encoded, state, unknown: unknown?.exist ? unknown : undefined };
}
