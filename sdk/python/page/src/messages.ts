// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Converts the forms in which graphs keep messages to the one form that the page shows.

import { display, isObject, itemsOf } from "./json";

/** A call of a tool. `index` identifies the call among the chunks of a streamed message. */
export interface Call {
  index: unknown;
  name: string;
  args: string;
}

/** A message, or a chunk of one. */
export interface Message {
  id: unknown;
  role: string;
  name: string;
  text: string;
  calls: Call[];
}

const roles = new Map([
  ["human", "user"],
  ["ai", "assistant"],
]);

/** Returns the text of a message's content. A block of another type appears only as its type, so no image is loaded. */
function textOf(content: unknown): string {
  if (Array.isArray(content)) return content.map(textOf).join("");
  if (!isObject(content) || typeof content.type !== "string") return display(content ?? "");
  if (typeof content.text === "string") return content.text;
  const isCallOrReasoning = /tool_use|_call|json_delta|thinking|reasoning/.test(content.type);
  return isCallOrReasoning ? "" : `[${content.type}]`;
}

function callOf(call: unknown): Call {
  const fields = isObject(call) ? call : {};
  const { name, args, arguments: text } = isObject(fields.function) ? fields.function : fields;
  const given = args ?? text ?? "";
  return { index: fields.index, name: display(name ?? ""), args: typeof given === "string" ? given : JSON.stringify(given) };
}

/** Reports whether a streamed message continues the earlier messages with its id. */
export function isChunk(message: unknown): boolean {
  return isObject(message) && String(message.type).endsWith("Chunk");
}

/** Converts a LangChain message, a dict with a role, a pair of role and content, or any other value. */
export function messageOf(value: unknown): Message {
  if (Array.isArray(value) && value.length === 2) return messageOf({ role: value[0], content: value[1] });
  if (!isObject(value) || !("content" in value || "tool_calls" in value))
    return { id: undefined, role: "message", name: "", text: display(value), calls: [] };
  const kind = display(value.role ?? value.type ?? "message").replace(/MessageChunk$/, "");
  return {
    id: value.id,
    role: roles.get(kind.toLowerCase()) ?? kind.toLowerCase(),
    name: display(value.name ?? ""),
    text: textOf(value.content),
    calls: itemsOf(isChunk(value) ? value.tool_call_chunks : value.tool_calls).map(callOf),
  };
}

/** Returns a message with a chunk appended. */
export function appended(message: Message, chunk: Message): Message {
  const calls = [...message.calls];
  for (const part of chunk.calls) {
    const at = calls.findIndex(({ index }) => index != null && index === part.index);
    const call = calls[at];
    if (call) calls[at] = { ...call, name: call.name + part.name, args: call.args + part.args };
    else calls.push(part);
  }
  return { ...message, text: message.text + chunk.text, calls };
}

/** Returns the messages in the values of a state. */
export function messagesIn(values: unknown): Message[] {
  return itemsOf(isObject(values) && values.messages).map(messageOf);
}
