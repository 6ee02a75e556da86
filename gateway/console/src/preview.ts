// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Loads the beginning of a state, and the conversation in it. A state can be 256 MB, so only the
// requested bytes are loaded.

import { Problem, path, request, type Version } from "./api";
import { checkpointType, turnsOf } from "./checkpoint";
import { conversationIn, type Turn } from "./conversation";
import { parse, readText } from "./decode";

/** The loaded part of a state. */
export interface Preview {
  /** The number of bytes that were loaded. */
  loaded: number;
  /** The loaded bytes as text, or undefined if they are binary. */
  text: string | undefined;
  /** The state as a value, if it is JSON or lines of JSON, and was loaded whole. */
  value: unknown;
  /** The conversation in the state, or undefined if there is none. */
  turns: Turn[] | undefined;
}

/** Loads up to `bytes` bytes of a version's state. */
export async function load(
  namespace: string | undefined,
  version: Version,
  bytes: number,
  signal: AbortSignal,
): Promise<Preview> {
  const get = async (first: number, end: number) => {
    if (first >= Math.min(end, version.size)) return new Uint8Array();
    const answer = await request(path("state", version.agent), {
      query: { namespace, version: version.version },
      headers: { Range: `bytes=${first}-${end - 1}` },
      signal,
    });
    return new Uint8Array(await answer.arrayBuffer());
  };
  const state = await get(0, bytes);
  if (version.content_type === checkpointType) {
    const text = readText(state.subarray(0, state.indexOf(10) + 1));
    const turns = await turnsOf(state, text ?? "", get).catch((error: Error) => {
      if (error instanceof Problem) throw error;
      return undefined; // the checkpoint is malformed
    });
    return { loaded: state.length, text, value: parse(text ?? ""), turns };
  }
  const text = readText(state);
  const value = state.length === version.size && text !== undefined ? parse(text) : undefined;
  return { loaded: state.length, text, value, turns: conversationIn(value) };
}
