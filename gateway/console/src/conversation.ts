// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds the messages in the states of various frameworks, and converts them to a common form.

import { type Fields, isFields, word } from "./decode";

/** One message of a conversation. */
export interface Turn {
  /**
   * The speaker: "Person", "Agent", "Tool" or "Instructions". An unknown role is shown as it
   * appears in the state.
   */
  who: string;
  pieces: Piece[];
}

/** A part of a message. */
export interface Piece {
  kind: "text" | "thought" | "call" | "result";
  /** The name of the called tool, or "" for none. */
  name: string;
  text: string;
}

const maxDepth = 4; // max nesting depth at which a state is searched for messages
const maxWidth = 200; // max number of values that are searched at each nesting level

/** Returns the longest list of messages in a value, undefined if there is none. */
export function conversationIn(value: unknown): Turn[] | undefined {
  let best: Turn[] | undefined;
  let level: unknown[] = [value];
  for (let depth = 0; depth < maxDepth && level.length > 0; depth++) {
    for (const candidate of level) {
      if (!Array.isArray(candidate) || candidate.length <= (best?.length ?? 0)) continue;
      const headers = depth === 0 ? 1 : 0; // a session may have one line that describes it
      const turns = candidate.map(turnOf).filter((turn) => turn !== undefined);
      // Treat a list as a conversation only if most of its items are messages. A transcript may
      // have some other items, and an unrelated list may have a few items that resemble messages.
      if (2 * turns.length + headers > candidate.length && turns.some(({ who }) => speakers.has(who))) best = turns;
    }
    if (best) return best;
    level = level.flatMap((parent) => (isFields(parent) ? Object.values(parent).slice(0, maxWidth) : [])).slice(0, maxWidth);
  }
  return undefined;
}

const roles: Record<string, string> = {
  user: "Person",
  human: "Person",
  HumanMessage: "Person",
  request: "Person",
  assistant: "Agent",
  ai: "Agent",
  AIMessage: "Agent",
  AIMessageChunk: "Agent",
  model: "Agent",
  response: "Agent",
  reasoning: "Agent",
  function_call: "Agent",
  system: "Instructions",
  developer: "Instructions",
  SystemMessage: "Instructions",
  tool: "Tool",
  function: "Tool",
  ToolMessage: "Tool",
  function_call_output: "Tool",
};

const speakers = new Set(Object.values(roles));

/** Converts a value to a message, or returns undefined if it is not one. */
export function turnOf(value: unknown): Turn | undefined {
  if (Array.isArray(value) && value[0] === "messages") return turnOf(value[2]); // a row of Mastra: table, key and record
  if (!isFields(value)) return undefined;
  // Some formats put the message inside another field: LangChain for JavaScript, Claude's
  // transcripts, and LangChain's older format.
  const inner = [value.kwargs, value.message, value.data].find(isFields) ?? value;
  const content = inner.content ?? inner.parts;
  const id = Array.isArray(value.id) ? value.id.at(-1) : undefined;
  const role = [
    inner.role,
    value.role,
    value.author,
    isFields(content) ? content.role : undefined,
    id,
    value.kind,
    inner.kind,
    inner.type,
    value.type,
  ].find((name) => typeof name === "string" && name !== "message" && name !== "constructor") as string | undefined;
  if (!role) return undefined;
  const pieces = piecesOf(content);
  if (!pieces.some(({ kind }) => kind === "call")) pieces.push(...piecesOf(inner.tool_calls)); // some formats list tool calls both in the content and in tool_calls
  if (content === undefined && pieces.length === 0) pieces.push(...piecesOf([inner]));
  const isKnown = Object.hasOwn(roles, role);
  if (!isKnown && (content === undefined || pieces.length === 0)) return undefined;
  const who = isKnown ? (roles[role] as string) : role;
  const isTool = who === "Tool" || (pieces.length > 0 && pieces.every((piece) => piece.kind === "result"));
  if (!isTool) return { who, pieces };
  const name = typeof inner.name === "string" ? inner.name : "";
  return { who: "Tool", pieces: pieces.map((piece) => ({ ...piece, kind: "result", name: piece.name || name })) };
}

function piecesOf(content: unknown): Piece[] {
  if (content === undefined || content === null || content === "") return [];
  if (typeof content === "string") return [{ kind: "text", name: "", text: content }];
  if (isFields(content) && Array.isArray(content.parts)) return piecesOf(content.parts);
  return (Array.isArray(content) ? content : [content]).flatMap((part) =>
    isFields(part) ? pieceOf(part) : piecesOf(plain(part)),
  );
}

/** Converts one part of a message. Each framework has its own names for the kinds of parts. */
function pieceOf(part: Fields): Piece[] {
  const kind = word(part.type ?? part.part_kind).replaceAll("-", "_");
  const call = [part.function, part.function_call, part.functionCall].find(isFields) ?? part;
  const answer = [part.function_response, part.functionResponse].find(isFields);
  const name = word(call.name ?? call.tool_name ?? answer?.name);
  if (answer) return [{ kind: "result", name, text: plain(answer.response) }];
  if (/result|return|output$/.test(kind)) return [{ kind: "result", name, text: plain(part.content ?? part.output) }];
  if (call !== part || /call|tool_use/.test(kind))
    return [{ kind: "call", name, text: plain(call.arguments ?? call.args ?? call.input) }];
  if (/thinking|reasoning/.test(kind)) {
    const summary = part.thinking ?? part.text ?? part.content ?? part.summary;
    const text = Array.isArray(summary)
      ? summary.map((item) => (isFields(item) ? plain(item.text) : plain(item))).join("\n")
      : plain(summary);
    return text ? [{ kind: "thought", name: "", text }] : [];
  }
  const text = part.text ?? part.content;
  return [{ kind: "text", name: "", text: plain(text ?? part) }];
}

/** Returns a string unchanged, and any other value as JSON. */
export function plain(value: unknown): string {
  if (value === undefined || value === null) return "";
  if (typeof value === "string") return value;
  if (Array.isArray(value) && value.every((item) => isFields(item) && typeof item.text === "string")) {
    return value.map((item) => item.text).join("\n");
  }
  return JSON.stringify(value, null, 1);
}

/** Returns the parts of a message as one text. */
export function textOf({ pieces }: Turn): string {
  return pieces.map(({ name, text }) => (name ? `${name} ${text}` : text)).join("\n");
}
