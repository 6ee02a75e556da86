// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Writes an answer to a chat's stream and state, so that the two agree at each save.

import { getToolName, isToolUIPart, readUIMessageStream, type UIMessage, type UIMessageChunk } from "ai";
import type { ServeTurn } from "hawserdb";
import { type Piece, plain, type State, toJson } from "./format.js";

const slices = /.{1,10000}/gsu; // at most 40 kB each; a streamed value may have 64 KiB

/** Streams a chunk for the readers of a request. */
export async function publish(turn: ServeTurn<State>, request: string, chunk: UIMessageChunk): Promise<void> {
  const texts = toJson(chunk).match(slices) ?? [];
  for (const [i, json] of texts.entries()) {
    await turn.stream({ request, base: turn.agent.head, json, ...(i < texts.length - 1 && { more: true }) } satisfies Piece);
  }
}

/** Adds chunks to the newest answer, and streams them if a request is open. */
export async function append(turn: ServeTurn<State>, ...added: UIMessageChunk[]): Promise<void> {
  const { chunks, open } = turn.state;
  for (const chunk of added) {
    if (open) await publish(turn, open.id, chunk);
    const last = chunks.at(-1);
    if (last && "delta" in last && "delta" in chunk && last.type === chunk.type && last.id === chunk.id) {
      Object.assign(last, chunk, { delta: last.delta + chunk.delta });
    } else if (chunk.type !== "tool-input-delta") chunks.push(JSON.parse(toJson(chunk))); // a later chunk has the whole input
  }
}

/** Rebuilds the newest assistant message from its chunks, as `useChat` does. An empty answer is left out. */
export async function rebuild(state: State): Promise<void> {
  state.chunks = plain(state.chunks);
  const stream = new ReadableStream<UIMessageChunk>({
    start(controller) {
      for (const chunk of state.chunks) if (chunk.type !== "error") controller.enqueue(chunk);
      controller.close();
    },
  });
  let answer: UIMessage | undefined;
  for await (const message of readUIMessageStream({ stream, terminateOnError: true })) answer = message;
  if (state.messages.at(-1)?.role === "assistant") state.messages.pop();
  if (answer?.parts.some((part) => part.type !== "step-start" && !(part.type === "text" && !part.text)))
    state.messages.push(answer);
}

/** Saves the chunks so far. A retry continues after them. */
export async function save(turn: ServeTurn<State>): Promise<void> {
  await rebuild(turn.state);
  await turn.save();
}

/** Returns the tool calls of the newest answer, as of the last `rebuild`. */
export function toolCalls({ messages }: State) {
  const last = messages.at(-1);
  return last?.role === "assistant" ? last.parts.filter(isToolUIPart) : [];
}

/** Ends the unfinished parts of the newest answer. Providers reject a history in which a tool call has no result. */
export async function closeParts(turn: ServeTurn<State>, reason: string): Promise<void> {
  const ends = new Map<string, UIMessageChunk>();
  for (const chunk of turn.state.chunks) {
    if (chunk.type === "text-start" || chunk.type === "reasoning-start") {
      const type = chunk.type === "text-start" ? "text-end" : "reasoning-end";
      ends.set(type + chunk.id, { type, id: chunk.id });
    } else if (chunk.type === "text-end" || chunk.type === "reasoning-end") ends.delete(chunk.type + chunk.id);
  }
  await append(turn, ...ends.values());
  await rebuild(turn.state);
  for (const call of toolCalls(turn.state)) {
    const { toolCallId } = call;
    if (call.state === "approval-requested") {
      await append(turn, { type: "tool-approval-response", approvalId: call.approval.id, approved: false, reason });
      await append(turn, { type: "tool-output-denied", toolCallId });
    } else if (call.state === "approval-responded" && !call.approval.approved) {
      await append(turn, { type: "tool-output-denied", toolCallId });
    } else if (call.state === "input-streaming") {
      await append(turn, { type: "tool-input-error", toolCallId, toolName: getToolName(call), input: {}, errorText: reason });
    } else if (!call.state.startsWith("output-") || (call.state === "output-available" && call.preliminary)) {
      await append(turn, { type: "tool-output-error", toolCallId, errorText: reason });
    }
  }
  await rebuild(turn.state);
}
