// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds the earlier checkpoints from which a thread can run again.

import type { Client, ThreadState } from "@langchain/langgraph-sdk";
import { Declined, statusOf } from "./api";
import { type Message, messagesIn } from "./messages";

const maxSteps = 1000; // checkpoints that are searched for a message
const maxStepsAfterAnswer = 10;

/** Yields a state and its ancestors. The thread's history would also contain abandoned branches. */
async function* ancestors(client: Client, newest: ThreadState, limit: number, signal: AbortSignal): AsyncGenerator<ThreadState> {
  let id = newest.checkpoint.checkpoint_id;
  for (let count = 0; id && count < limit; count++) {
    const state: ThreadState | undefined = await client.threads
      .getState(newest.checkpoint.thread_id, id, { signal })
      .catch(ignoreMissing);
    if (!state) return;
    yield state;
    id = state.parent_checkpoint?.checkpoint_id;
  }
}

/** Retention removes old checkpoints. */
function ignoreMissing(error: unknown): undefined {
  if (statusOf(error) !== 404) throw error;
}

function toolResultsOf(values: unknown): unknown[] {
  return messagesIn(values)
    .filter(({ role }) => role === "tool")
    .map(({ id, text }) => id || text);
}

/**
 * Returns the id of the checkpoint at which the graph has asked its last question since the last input, or "".
 * It also returns "" if a tool has returned since, because a second approval would call that tool again.
 */
export async function lastQuestion(client: Client, newest: ThreadState, signal: AbortSignal): Promise<string> {
  const results = toolResultsOf(newest.values);
  for await (const { tasks, checkpoint, metadata, values } of ancestors(client, newest, maxStepsAfterAnswer, signal)) {
    const earlier = new Set(toolResultsOf(values));
    if (!results.every((result) => earlier.has(result))) break;
    if (tasks.some(({ interrupts }) => interrupts.length > 0)) return checkpoint.checkpoint_id ?? "";
    if (metadata?.source === "input") break;
  }
  return "";
}

/** Returns the id of the first checkpoint with one of a state's messages. It fails if that checkpoint already has a reply. */
export async function arrivalOf(client: Client, newest: ThreadState, index: number, signal: AbortSignal): Promise<string> {
  const wanted = messagesIn(newest.values)[index];
  const isWanted = ({ id, text }: Message, i: number) =>
    wanted?.id && id ? id === wanted.id : i === index && text === wanted?.text;
  let found = "";
  for await (const { values, next, checkpoint } of ancestors(client, newest, maxSteps, signal)) {
    const messages = messagesIn(values);
    const position = messages.findIndex(isWanted);
    if (position < 0) break;
    const hasReply = messages.slice(position).some(({ role }) => role === "assistant");
    found = hasReply || next.length === 0 ? "" : (checkpoint.checkpoint_id ?? "");
  }
  if (!found) throw new Declined("No checkpoint was found directly after this message. Send it in a new conversation.");
  return found;
}
