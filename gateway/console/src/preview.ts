// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Loads the beginning of a state, and the conversation in it. A state can be 256 MB, so only the
// requested bytes are loaded.

import type { Version } from "./api";
import { type GraphState, loadGraphState } from "./channels";
import { checkpointType, openCheckpoint, rangesOf } from "./checkpoint";
import { conversationIn, type Turn } from "./conversation";
import { parse, readText, Undecoded } from "./decode";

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
  /** The decoded state, if it is a LangGraph checkpoint. `value` then holds the graph's fields. */
  graph?: GraphState;
}

/** Loads up to `bytes` bytes of a version's state. */
export async function load(
  namespace: string | undefined,
  version: Version,
  bytes: number,
  signal: AbortSignal,
): Promise<Preview> {
  const get = rangesOf(namespace, version, signal);
  const state = await get(0, bytes);
  if (version.content_type === checkpointType) {
    const checkpoint = await openCheckpoint(state, version.size, get);
    if (!checkpoint) {
      return { loaded: version.size, text: undefined, value: new Undecoded("malformed", version.size, state), turns: undefined };
    }
    const graph = await loadGraphState(checkpoint);
    const turns = conversationIn(graph.fields.messages) ?? conversationIn(graph.fields);
    return { loaded: version.size, text: undefined, value: graph.fields, turns, graph };
  }
  const text = readText(state);
  const value = state.length === version.size && text !== undefined ? parse(text) : undefined;
  const isLines = version.content_type === "application/jsonl"; // a single line is parsed as a value, not as a list
  return { loaded: state.length, text, value, turns: conversationIn(isLines ? [value].flat() : value) };
}
