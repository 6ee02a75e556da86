// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Builds the responses of mock models.

import type { MockLanguageModelV4 } from "ai/test";

type DoStream = MockLanguageModelV4["doStream"];
export type Prompt = Parameters<DoStream>[0]["prompt"];
export type ModelPart = Awaited<ReturnType<DoStream>>["stream"] extends ReadableStream<infer Part> ? Part : never;
type Finish = Extract<ModelPart, { type: "finish" }>;

/** Returns the parts of a text, with one delta for each piece. */
export function text(...pieces: string[]): ModelPart[] {
  const deltas = pieces.map((delta): ModelPart => ({ type: "text-delta", id: "0", delta }));
  return [{ type: "text-start", id: "0" }, ...deltas, { type: "text-end", id: "0" }];
}

/** Returns the last part of a response. */
export function finish(reason: Finish["finishReason"]["unified"]): ModelPart {
  const usage = { inputTokens: {}, outputTokens: {} } as Finish["usage"];
  return { type: "finish", finishReason: { unified: reason, raw: reason }, usage };
}

/** Returns a stream that reads the parts on demand. */
export function streamOf(parts: AsyncIterator<ModelPart> | Iterator<ModelPart>): ReadableStream<ModelPart> {
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await parts.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
  });
}
