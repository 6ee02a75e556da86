// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The application whose chats each release records. Later releases continue those chats, so only add to it.

import { convertToModelMessages, isStepCount, streamText, type ToolSet, tool } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { z } from "zod";
import type { Respond } from "../../src/index.js";
import { finish, type ModelPart, type Prompt, streamOf, text } from "../model.js";

/** The calls that the application makes. */
export interface Services {
  /** Called before the provider accepts a request. An error is its refusal. */
  request?(prompt: Prompt): void;
  /** Called before the model answers. The model has sent `start-step` by then. */
  model(chat: string, prompt: Prompt): unknown;
  pay(chat: string): unknown;
  /** Called after the result of a payment is recorded. */
  paid?(chat: string): unknown;
}

/** Answers `refund` and `track` with a call of that tool, and repeats any other message or result. */
function reply(prompt: Prompt): ModelPart[] {
  const last = prompt.at(-1)?.content.at(-1);
  if (typeof last === "object" && last.type === "tool-result")
    return [...text(`Result: ${JSON.stringify("value" in last.output ? last.output.value : null)}`), finish("stop")];
  const said = typeof last === "object" && last.type === "text" ? last.text : "";
  if (said !== "refund" && said !== "track") return [...text(`You said: ${said}`), finish("stop")];
  return [
    { type: "tool-call", toolCallId: `call-${prompt.length}`, toolName: said, input: '{"order":17}' },
    finish("tool-calls"),
  ];
}

/** Returns the argument of `serve`. */
export function application(services: Services): Respond<ToolSet> {
  return async ({ id, messages, abortSignal, once }) => {
    async function* answer(prompt: Prompt): AsyncGenerator<ModelPart> {
      yield { type: "response-metadata" };
      await services.model(id, prompt);
      yield* reply(prompt);
    }
    const inputSchema = z.object({ order: z.number() });
    const refund = tool({
      inputSchema,
      async execute(_, { toolCallId }) {
        const result = await once(toolCallId, () => services.pay(id));
        await services.paid?.(id);
        return result;
      },
    });
    return streamText<ToolSet>({
      model: new MockLanguageModelV4({
        async doStream({ prompt }) {
          services.request?.(prompt);
          return { stream: streamOf(answer(prompt)) };
        },
      }),
      messages: await convertToModelMessages(messages),
      abortSignal,
      stopWhen: isStepCount(5),
      tools: { refund, track: tool({ inputSchema, execute: () => "shipped" }) },
      toolApproval: { refund: "user-approval" },
    });
  };
}
