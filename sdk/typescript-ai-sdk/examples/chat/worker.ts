// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Answers the chats. Start any number of workers.

import { createOpenAI } from "@ai-sdk/openai";
import { HawserChats, savedSteps } from "@hawserdb/ai-sdk";
import { convertToModelMessages, streamText, tool } from "ai";
import { z } from "zod";

const services = process.env.SERVICES_URL;
const model = createOpenAI({ baseURL: services, apiKey: "none" }).chat("mock");

async function pay(order: number, key: string): Promise<string> {
  const response = await fetch(`${services}/refunds`, { method: "POST", body: JSON.stringify({ order, key }) });
  if (!response.ok) throw new Error(`the bank responded with status ${response.status}`);
  return response.text();
}

await new HawserChats().serve(async ({ messages, abortSignal, once }) =>
  streamText({
    model,
    messages: await convertToModelMessages(messages),
    abortSignal,
    maxRetries: 0, // Hawser retries
    onError: () => {}, // Hawser logs
    stopWhen: ({ steps }) => savedSteps(messages) + steps.length >= 5,
    toolApproval: { refund: "user-approval" },
    tools: {
      track: tool({ inputSchema: z.object({ order: z.number() }), execute: ({ order }) => `order ${order} has shipped` }),
      refund: tool({
        inputSchema: z.object({ order: z.number() }),
        // The bank recognizes a repeated key, so a payment with an unknown outcome may be retried.
        execute: ({ order }, { toolCallId }) => once(toolCallId, (key) => pay(order, key), { onUnknown: "retry" }),
      }),
    },
  }),
);
