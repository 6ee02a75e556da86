// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds and describes the tool calls of a chat's newest answer.

import { type DynamicToolUIPart, getToolName, isToolUIPart, type ToolUIPart, type UIMessage } from "ai";
import { scrub } from "hawserdb/adapter";
import { type State, toJson } from "./format.js";

const maxDescription = 256; // bytes; the limit for the description of an effect

export type ToolCall = ToolUIPart | DynamicToolUIPart;

/** Returns the tool calls of the newest answer. */
export function toolCalls({ messages }: State): ToolCall[] {
  const last = messages.at(-1);
  return last?.role === "assistant" ? last.parts.filter(isToolUIPart) : [];
}

/** Returns the names and arguments of tool calls as one short line, without recognizable secrets. */
export function describe(calls: ToolCall[]): string {
  const text = calls.map((call) => `${getToolName(call)} ${toJson(call.input ?? {})}`).join(", ");
  const line = scrub(text)
    .replace(/\p{Cc}/gu, " ")
    .toWellFormed();
  const { read } = new TextEncoder().encodeInto(line, new Uint8Array(maxDescription - 3));
  return read < line.length ? `${line.slice(0, read)}...` : line;
}

/** Returns the question for which a chat needs a person, if there is one. */
export function question(state: State): string | undefined {
  const { open } = state;
  const calls = toolCalls(state).filter((call) =>
    open ? call.state === "approval-responded" && open.unknown?.includes(call.toolCallId) : call.state === "approval-requested",
  );
  if (calls.length === 0) return undefined;
  if (!open) return `Approve ${describe(calls)}?`;
  return `Did ${describe(calls)} take effect? The chat waits until an operator records the outcome.`;
}

/**
 * Returns the number of model steps that earlier attempts have saved for the current request. `streamText` counts from
 * zero in each attempt, so write `stopWhen: ({ steps }) => savedSteps(messages) + steps.length >= limit`.
 */
export function savedSteps(messages: UIMessage[]): number {
  const last = messages.at(-1);
  if (last?.role !== "assistant") return 0;
  const approval = last.parts.findLastIndex((part) => isToolUIPart(part) && part.approval && !part.approval.isAutomatic);
  return last.parts.slice(approval + 1).filter(({ type }) => type === "step-start").length;
}
