// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// An agent and a workflow that print what they do.

import { Agent } from "@mastra/core/agent";
import { createStep, createWorkflow } from "@mastra/core/workflows";
import { Memory } from "@mastra/memory";
import { z } from "zod";

/** A model that replies with all user messages in the prompt. */
const model = {
  specificationVersion: "v2" as const,
  provider: "test",
  modelId: "echo",
  supportedUrls: {},
  doStream: () => Promise.reject(new Error("this model does not stream")),
  async doGenerate({ prompt }: { prompt: { role: string; content: unknown }[] }) {
    const said = prompt.flatMap(({ role, content }) => (role === "user" ? (content as { text: string }[]) : []));
    const content = [{ type: "text" as const, text: said.map(({ text }) => text).join(" | ") }];
    return { content, finishReason: "stop" as const, usage: { inputTokens: 1, outputTokens: 1, totalTokens: 2 }, warnings: [] };
  },
};

export const guide = new Agent({ id: "guide", name: "guide", instructions: "Explain ropes.", model, memory: new Memory() });

const nothing = { inputSchema: z.object({}), outputSchema: z.object({}) };

/** Returns a step, which hangs forever if $HANG is the step's id. */
const step = (id: string) =>
  createStep({
    id,
    ...nothing,
    async execute() {
      console.log(`did ${id}`);
      if (process.env.HANG === id) await new Promise(() => setInterval(() => {}, 1000));
      return {};
    },
  });

const approve = createStep({
  id: "approve",
  ...nothing,
  resumeSchema: z.object({ approved: z.boolean() }),
  execute: async ({ resumeData, suspend }) => (resumeData ? {} : suspend({})),
});

const delivery = createWorkflow({ id: "delivery", ...nothing })
  .then(approve)
  .then(step("ship"))
  .commit();
export const order = createWorkflow({ id: "order", ...nothing })
  .then(step("reserve"))
  .then(step("charge"))
  .then(delivery)
  .commit();
