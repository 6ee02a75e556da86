// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Takes the next request of a chat from its inbox.

import { hasCode, type ServeTurn } from "hawserdb";
import { effectStatus } from "hawserdb/adapter";
import { toolCalls } from "./calls.js";
import { answerId, type Command, type Input, noSpaceId, type State, type Ticket, toJson } from "./format.js";
import { omissionChunk } from "./omitted.js";
import { type Transcript, Unsavable } from "./transcript.js";

/** Opens or refuses the next request, and reports whether it has opened one. */
export async function accept(turn: ServeTurn<State>, transcript: Transcript, log: (message: string) => void): Promise<boolean> {
  const command = (await turn.receive())?.json<Command>();
  if (!command) return false;
  if (command.type === "stop") {
    await transcript.commit(); // a failure of the save after the step would not reach the pages of later requests
    return false;
  }
  let errorText = refusal(turn.state, command);
  try {
    if (!errorText) await open(transcript, command);
  } catch (error) {
    if (!(error instanceof Unsavable) || (await isPromised(turn, error))) throw error;
    log(`a request was refused: ${error.message}`);
    errorText = "the chat cannot be saved; the worker's log has the cause";
  }
  if (errorText) await transcript.refuse(command.id, errorText);
  return !errorText;
}

/** Reports whether a request lacks only space, and its page may already show that the request continues when there is space. */
async function isPromised({ agent }: ServeTurn<State>, { cause }: Unsavable): Promise<boolean> {
  return hasCode(cause, "storage_full") && (await effectStatus(agent, noSpaceId(agent.head))) !== "not begun";
}

/** The reason why `regenerate()` is refused. By then the page has removed the answer. */
export const cannotRegenerate =
  "only the newest answer can be regenerated, and only if it has failed without calling a tool; reload the chat";

/** Reports whether the input regenerates the newest answer, and that answer has failed without calling a tool. */
export function replacesAnswer({ messages, chunks }: State, input: Input): boolean {
  if (input.type !== "message" || !input.regenerates) return false;
  const newest = messages.findLast(({ role }) => role === "user");
  if (newest?.id !== input.message.id || toJson(newest.parts) !== toJson(input.message.parts)) return false;
  return chunks.at(-1)?.type === "error" && !chunks.some(({ type }) => type === "tool-input-available");
}

/** Removes the newest answer. If its message was omitted, the model gets that message again. */
export function removeAnswer(state: State): void {
  if (state.messages.at(-1)?.role === "assistant") state.messages.pop();
  state.chunks = [];
  state.rejected &&= state.rejected.filter((id) => id !== state.messages.at(-1)?.id);
}

/** Returns the reason why the input does not fit the history, or `undefined` if it fits. */
function refusal(state: State, input: Input): string | undefined {
  if (input.type === "message") {
    const isKnown = state.messages.some(({ id }) => id === input.message.id || id === answerId(input.message));
    if (!isKnown || replacesAnswer(state, input)) return undefined;
    return input.regenerates ? cannotRegenerate : "the chat already has a message with this id; reload the chat";
  }
  const asked = toolCalls(state).flatMap((call) => (call.state === "approval-requested" ? [call.approval.id] : []));
  const given = input.approvals.map(({ approvalId }) => approvalId);
  if (asked.length === given.length && asked.every((id) => given.includes(id))) return undefined;
  return "the responses do not match the open approval requests; reload the chat, and respond to all of them";
}

async function open(transcript: Transcript, request: Input & Ticket): Promise<void> {
  const { state } = transcript;
  const omitted = state.rejected?.length;
  if (replacesAnswer(state, request)) removeAnswer(state);
  else if (request.type === "message") {
    await transcript.closeParts("The user sent another message instead.");
    state.messages.push(request.message);
    state.chunks = [];
  }
  state.open = { id: request.id, after: request.after, attempts: 1 };
  if (request.type === "message") await transcript.append({ type: "start", messageId: answerId(request.message) });
  else await transcript.append(...request.approvals);
  if (state.rejected?.length !== omitted) await transcript.append(omissionChunk(state));
  await transcript.save();
}
