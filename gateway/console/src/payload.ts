// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Reads the payloads of messages for a person.

import { fetchJSON, type Message, Problem, path } from "./api";
import { toJSON } from "./compare";
import { parse } from "./decode";

/** Returns the value in a message's JSON, or else its text. */
export function contentOf({ payload }: Message): unknown {
  if (payload === undefined) return "binary data";
  return /^\s*["[{]/.test(payload) ? (parse(payload) ?? payload) : payload;
}

/** Returns a message as text without needless escapes. */
export function lineOf(message: Message): string {
  const content = contentOf(message);
  return typeof content === "string" ? content : toJSON(content);
}

/** Loads one message of an inbox. */
export async function loadMessage(
  namespace: string | undefined,
  agent: string,
  number: number,
  signal: AbortSignal,
): Promise<Message> {
  const query = { namespace, after: number - 1 };
  const [message] = (await fetchJSON<{ messages: Message[] }>(path("messages", agent), { query, signal })).messages;
  if (message?.number !== number) throw new Problem(410, "message_gone", "The message is no longer in the inbox.");
  return message;
}
