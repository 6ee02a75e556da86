// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Loads the beginning or the end of a state, and the conversation in it. A state can be 256 MB, so only the
// requested bytes are loaded.

import type { Version } from "./api";
import { type GraphState, loadGraphState } from "./channels";
import { checkpointType, openCheckpoint, rangesOf } from "./checkpoint";
import { conversationIn, type Turn } from "./conversation";
import { parse, readText, Undecoded } from "./decode";
import { valuesInTail } from "./tail";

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
  /** Whether the loaded bytes are the end of the state. Only `turns` is then set. */
  isTail?: boolean;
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

/**
 * Like `load`, but loads the end of a longer state, for its newest messages. While it finds none, it
 * loads more, up to `maxBytes`.
 */
export async function loadNewest(
  namespace: string | undefined,
  version: Version,
  bytes: number,
  maxBytes: number,
  signal: AbortSignal,
): Promise<Preview> {
  if (version.size <= bytes || version.content_type === checkpointType) return load(namespace, version, bytes, signal);
  const tail = await rangesOf(namespace, version, signal)(version.size - bytes, version.size);
  const text = readText(tail.subarray(tail.findIndex((byte) => (byte & 0xc0) !== 0x80))); // the range may begin within a character
  const found = valuesInTail(text ?? "").map(conversationIn);
  const turns = found.find((some) => some !== undefined);
  if (turns || text === undefined || bytes >= maxBytes)
    return { loaded: bytes, text: undefined, value: undefined, turns, isTail: true };
  return loadNewest(namespace, version, Math.min(4 * bytes, maxBytes), maxBytes, signal);
}
