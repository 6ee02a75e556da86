// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Stand-ins for OpenAI's chat API and for a bank.

import { createServer, type ServerResponse } from "node:http";
import { json } from "node:stream/consumers";

/** A message of OpenAI's chat API. */
export interface ApiMessage {
  role: string;
  content?: string | null;
  tool_calls?: { id: string }[];
  tool_call_id?: string;
}

/** Returns the reason why OpenAI's API would reject a conversation, or `undefined` if the conversation is valid. */
export function violation(messages: ApiMessage[]): string | undefined {
  let open = new Set<string | undefined>();
  for (const { role, content, tool_calls, tool_call_id } of messages) {
    if (content == null && !tool_calls?.length) return "a message has no content";
    if (role === "tool") {
      if (!open.delete(tool_call_id)) return "a tool result does not follow its call";
    } else if (open.size > 0) break;
    else open = new Set(tool_calls?.map(({ id }) => id));
  }
  return open.size > 0 ? "a tool call is not followed by its result" : undefined;
}

/** Serves `/chat/completions` and `/refunds`. */
export class Services {
  /** Maps the idempotency key of each payment to its order. */
  readonly payments = new Map<string, number>();
  /** Called with `request` before an answer, with each word before it is sent, and with `payment` after a payment. */
  pause: (point: string, response: ServerResponse) => unknown = () => {};

  readonly server = createServer(async (request, response) => {
    try {
      const { messages, key, order } = (await json(request)) as { messages: ApiMessage[]; key: string; order: number };
      if (request.url !== "/refunds") return await this.#complete(messages, response);
      this.payments.set(key, order);
      await this.pause("payment", response);
      if (!response.writableEnded) response.end(`order ${order} is refunded`);
    } catch (error) {
      response.statusCode = 400;
      response.end(JSON.stringify({ error: { type: "invalid_request_error", message: String(error) } }));
    }
  });

  async #complete(messages: ApiMessage[], response: ServerResponse): Promise<void> {
    const problem = violation(messages);
    if (problem) throw new Error(problem);
    response.setHeader("Content-Type", "text/event-stream");
    await this.pause("request", response);
    const send = (delta: object, finish_reason?: string) =>
      response.writableEnded || response.write(`data: ${JSON.stringify({ choices: [{ index: 0, delta, finish_reason }] })}\n\n`);
    const { role, content } = messages.at(-1) as ApiMessage;
    const calls =
      role === "user"
        ? [
            ...String(content)
              .toLowerCase()
              .matchAll(/(refund|track)\D*(\d+)/g),
          ]
        : [];
    const text = calls.length > 0 ? "One moment." : `${role === "user" ? "You said" : "Result"}: ${content} - Anything else?`;
    for (const word of text.split(/(?= )/)) {
      if (response.writableEnded || response.destroyed) return;
      await this.pause(word.trim(), response);
      send({ content: word });
    }
    for (const [index, [, name, order]] of calls.entries()) {
      const call = { name, arguments: JSON.stringify({ order: Number(order) }) };
      send({ tool_calls: [{ index, id: `call_${crypto.randomUUID()}`, type: "function", function: call }] });
    }
    send({}, calls.length > 0 ? "tool_calls" : "stop");
    if (!response.writableEnded) response.end("data: [DONE]\n\n");
  }
}
