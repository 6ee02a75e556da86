// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// OpenAI's provider with a service that fails in a planned way.

import { setTimeout as sleep } from "node:timers/promises";
import { createOpenAI } from "@ai-sdk/openai";
import type { LanguageModel } from "ai";

const created = { type: "response.created", response: { id: "resp", created_at: 1, model: "mock" } };
const accepted = [created, { ...created, type: "response.in_progress" }];
const item = (event: string, type: string) => ({
  type: `response.output_item.${event}`,
  output_index: 0,
  item: { type, id: type },
});
const opened = [...accepted, item("added", "message")];
const saying = (delta: string) => [...opened, { type: "response.output_text.delta", item_id: "message", delta }];
const completed = { type: "response.completed", response: { usage: { input_tokens: 1, output_tokens: 1 } } };

/** The events that precede an error at each position. At `request`, the response has no successful status. */
export const positions = {
  request: [],
  headers: [],
  accepted,
  opened,
  reasoning: [...accepted, item("added", "reasoning")],
  text: saying("Half"),
};

/** An error of a call. `broken` is a lost connection, and `silent` a timeout of `fetch`. The provider reports neither. */
export interface Failure {
  status: number | "broken" | "silent";
  position: keyof typeof positions;
}

const lost = (message: string, code: string) => new TypeError(message, { cause: Object.assign(new Error(code), { code }) });

function respond(events: object[], last: object): Response {
  const encode = (event: object) => new TextEncoder().encode(`data: ${JSON.stringify(event)}\n\n`);
  const body = new ReadableStream({
    async start(controller) {
      for (const event of events) controller.enqueue(encode(event));
      await sleep(100); // the provider's package converts an error within 50 ms of `accepted` to an error of the request
      if (last instanceof Error) return controller.error(last);
      controller.enqueue(encode(last));
      controller.close();
    },
  });
  return new Response(body, { headers: { "Content-Type": "text/event-stream" } });
}

function fail({ status, position }: Failure): Response {
  const error = { type: "injected", code: String(status), message: "injected" };
  if (position !== "request") {
    if (status === "broken") return respond(positions[position], lost("terminated", "UND_ERR_SOCKET"));
    if (status === "silent") return respond(positions[position], lost("terminated", "UND_ERR_BODY_TIMEOUT"));
    return respond(positions[position], { type: "error", sequence_number: 9, error });
  }
  if (status === "broken") throw lost("fetch failed", "ECONNREFUSED");
  if (status === "silent") throw lost("fetch failed", "UND_ERR_HEADERS_TIMEOUT");
  return Response.json({ error }, { status });
}

/** A model that answers "Done" after its planned failures. It opens no connection. */
export class Provider {
  /** The errors of the next calls. */
  failures: Failure[] = [];
  /** The messages of each call. */
  readonly prompts: unknown[] = [];
  readonly model: LanguageModel = createOpenAI({
    apiKey: "none",
    baseURL: "http://127.0.0.1:1",
    fetch: async (_, init) => {
      this.prompts.push(JSON.parse(String(init?.body)).input);
      const failure = this.failures.shift();
      return failure ? fail(failure) : respond([...saying("Done"), item("done", "message")], completed);
    },
  }).responses("mock");
}
