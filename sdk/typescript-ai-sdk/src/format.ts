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

/** The input that starts or continues an answer. */
export type Input = { type: "message"; message: UIMessage } | { type: "approvals"; approvals: Approval[] };

/** An inbox message. A stop applies to all requests before it. */
export type Command = (Input & Ticket) | { type: "stop" };

/** The state of a chat. */
export interface State {
  messages: UIMessage[];
  /** The saved chunks of the newest answer, which `useChat` needs from their start after a reload. */
  chunks: UIMessageChunk[];
  /** The request whose answer is in progress. */
  open?: Ticket | undefined;
  /** The ids of the user messages whose answers have failed permanently, without any output. */
  rejected?: string[];
}

/** A streamed value: the JSON of one chunk, or a piece of the JSON if the chunk is large. */
export interface Piece {
  request: string;
  /** The agent's version when the chunk was streamed. */
  base: number;
  json: string;
  /** Whether the next piece continues the chunk. */
  more?: true;
}

/** Returns the state of a new chat. */
export const emptyState = (): State => ({ messages: [], chunks: [] });

/** Returns the id of the assistant message that answers a user message. */
export const answerId = (message: UIMessage): string => `${message.id}-answer`;

/** Returns a value as JSON. Hawser decodes large integers as bigints, which the AI SDK cannot send. */
export function toJson(value: unknown): string {
  return JSON.stringify(value, (_, item) => {
    if (typeof item !== "bigint") return item;
    return String(Number(item)) === String(item) ? Number(item) : String(item);
  });
}

/** Returns a copy that both Hawser and the AI SDK accept: plain JSON, without lone surrogates. */
export function plain<T>(value: T): T {
  return JSON.parse(toJson(value), (_, item) => (typeof item === "string" ? item.toWellFormed() : item));
}
