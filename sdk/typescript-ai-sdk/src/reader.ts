// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Converts a chat's output stream to the response that `useChat` reads.

import { createUIMessageStreamResponse, type UIMessageChunk } from "ai";
import { type Agent, hasCode, type StreamEvent } from "hawserdb";
import type { Piece, Ticket } from "./format.js";

/** Returns a response with the chunks `first`, and then the output of the requests since the version `agent.head`. */
export function respondWith(agent: Agent, first: UIMessageChunk[], requests: Ticket[]): Response {
  const closing = new AbortController();
  const chunks = output(agent, requests, closing.signal);
  const stream = new ReadableStream<UIMessageChunk>({
    start(controller) {
      // useChat stops reading at an error, so only the last answer may have one.
      for (const chunk of first) if (chunk.type !== "error" || requests.length === 0) controller.enqueue(chunk);
      if (requests.length === 0) controller.close();
    },
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (closing.signal.aborted) return;
      if (done) controller.close();
      else controller.enqueue(value);
    },
    async cancel() {
      closing.abort();
      await chunks.return();
    },
  });
  return createUIMessageStreamResponse({ stream, keepAliveMs: 15_000 });
}

/**
 * Yields the chunks of the requests until the last request is answered and saved. The chunks of a model's step pass at
 * once, because `reset-step` can remove them. All other chunks, and approval requests, wait for their commit.
 */
async function* output(agent: Agent, requests: Ticket[], signal: AbortSignal): AsyncGenerator<UIMessageChunk, void> {
  let [json, held, isLive, isLast]: [string, UIMessageChunk[], boolean, boolean] = ["", [], false, false];
  let step: "saved" | "shown" | "emptied" = "saved"; // the state of the page's newest step
  for await (const event of events(agent, requests[0]?.after, signal)) {
    if (event.type === "chunk") {
      const piece = event.value as Piece;
      if (!requests.some(({ id }) => id === piece.request) || piece.base < agent.head) continue;
      json += piece.json;
      if (piece.more) continue;
      const chunk: UIMessageChunk = JSON.parse(json);
      json = "";
      const isEnd = chunk.type === "finish" || chunk.type === "error";
      isLast = isEnd && piece.request === requests.at(-1)?.id;
      if (isEnd || chunk.type === "tool-approval-request") isLive = false;
      if (chunk.type === "start-step") {
        if (step !== "emptied") yield chunk;
        [step, isLive] = ["shown", true];
      } else if (isLive) yield chunk;
      else if (chunk.type !== "error" || isLast) held.push(chunk);
    } else if (event.type === "commit") {
      yield* held.splice(0);
      if (isLast) return;
      [step, isLive] = ["saved", false];
    } else if (event.type === "reset") {
      [json, held, isLive, isLast] = ["", [], false, false];
      if (step !== "shown") continue;
      step = "emptied";
      yield { type: "reset-step" };
    } else if (event.type === "end") yield { type: "error", errorText: `the chat has ended: ${event.reason}` };
  }
}

/** Yields the events after a position, or from the oldest event if the position has expired. */
async function* events(agent: Agent, after: string | undefined, signal: AbortSignal): AsyncGenerator<StreamEvent> {
  let hasStarted = false;
  try {
    for await (const event of agent.followStream({ after, signal })) {
      hasStarted = true;
      yield event;
    }
  } catch (error) {
    if (hasStarted || !hasCode(error, "compacted")) throw error;
    yield* agent.followStream({ signal });
  }
}
