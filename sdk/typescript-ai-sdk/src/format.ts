// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The state, the inbox messages and the streamed values of a chat's agent.

import type { UIMessage, UIMessageChunk } from "ai";

/** Identifies a request, and the stream position after which its output follows. */
export interface Ticket {
  id: string;
  after?: string | undefined;
}

/** A user's response to an approval request. */
export type Approval = Extract<UIMessageChunk, { type: "tool-approval-response" }>;

/** A user's message. */
export interface MessageInput {
  type: "message";
  message: UIMessage;
  /** Whether a new answer replaces the message's failed answer. */
  regenerates?: boolean;
}

/** The input that starts or continues an answer. */
export type Input = MessageInput | { type: "approvals"; approvals: Approval[] };

/** An inbox message. A stop applies to all requests before it. */
export type Command = (Input & Ticket) | { type: "stop" };

/** The request whose answer is in progress. */
export interface OpenRequest extends Ticket {
  /** The attempts so far, without those that a service has refused. An attempt is saved before it begins. */
  attempts?: number;
  /** The ids of the tool calls whose outcome a person must record. */
  unknown?: string[] | undefined;
}

/** The state of a chat. */
export interface State {
  messages: UIMessage[];
  /** The saved chunks of the newest answer, which `useChat` needs from their start after a reload. */
  chunks: UIMessageChunk[];
  open?: OpenRequest | undefined;
  /** The ids of the user messages that the model does not get, because their content may have failed an answer. */
  rejected?: string[];
}

/** A streamed value: the JSON of one chunk, or a piece of the JSON if the chunk is large. */
export interface Piece {
  request: string;
  /** The agent's version when the chunk was streamed. */
  base: number;
  /** The number of the request's chunks in that version. Old pieces lack it. */
  saved?: number;
  json: string;
  /** Whether the next piece continues the chunk. */
  more?: true;
}

/** The labels of a chat's versions. With them, a reader finds the output that is missing in the stream. */
export const labelNames = {
  /** The id of the request that the version answers. */
  request: "chat.request",
  /** The number of the request's chunks in the version. */
  chunks: "chat.chunks",
  /** The reason why the request was refused. */
  refusal: "chat.refusal",
  /** Present while the chat waits for the outcome of a tool call. */
  unknown: "chat.unknown",
  /** The question for a person, which the console lists. */
  question: "hawser.asks",
} as const;

/**
 * Returns the id of the effect with which a worker reports that it cannot save the version after `head`. A namespace at
 * its quota refuses versions and chunks, but its journals still have space.
 */
export const noSpaceId = (head: number): string => `no space after version ${head}`;

/** Reports whether a chunk is the last one of a request. */
export const isEnd = ({ type }: UIMessageChunk): boolean => type === "finish" || type === "error";

/** Returns the chunks of the newest request. An answer takes one more request after each approval. */
export function newestRequest(chunks: UIMessageChunk[]): UIMessageChunk[] {
  return chunks.slice(chunks.slice(0, -1).findLastIndex(isEnd) + 1);
}

/** Adds a chunk to a list in the form in which it is saved: consecutive deltas are joined. */
export function addChunk(chunks: UIMessageChunk[], chunk: UIMessageChunk): void {
  if (chunk.type === "tool-input-delta") return; // a later chunk has the whole input
  const last = chunks.at(-1);
  if (last && "delta" in last && "delta" in chunk && last.type === chunk.type && last.id === chunk.id)
    chunks[chunks.length - 1] = { ...last, ...chunk, delta: last.delta + chunk.delta };
  else chunks.push(chunk);
}

/** Returns the state of a new chat. */
export const emptyState = (): State => ({ messages: [], chunks: [] });

/** Returns the id of the assistant message that answers a user message. */
export const answerId = (message: UIMessage): string => `${message.id}-answer`;

/** Returns a value as JSON. Hawser decodes large integers as bigints, which the AI SDK cannot send. */
export function toJson(value: unknown): string {
  return JSON.stringify(value, (_, item) => (typeof item === "bigint" ? fromBigint(item) : item));
}

/** Returns an integer as a number, or as text if a number would change its digits. */
export function fromBigint(value: bigint): number | string {
  return String(Number(value)) === String(value) ? Number(value) : String(value);
}

/** Returns a copy that both Hawser and the AI SDK accept: plain JSON, without lone surrogates. */
export function plain<T>(value: T): T {
  return JSON.parse(toJson(value), (_, item) => (typeof item === "string" ? item.toWellFormed() : item));
}
