// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The application that follows a plan. The plain AI SDK and the worker run the same code.

import { APICallError, convertToModelMessages, streamText, type ToolSet, tool } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { NotDone } from "hawserdb";
import { z } from "zod";
import { type ChatContext, savedSteps } from "../../src/index.js";
import { finish, type ModelPart, type Prompt, streamOf, text } from "../model.js";
import { abandoned, type Call, type ChatPlan, results, type Step } from "./plan.js";

type StreamResult = ReturnType<typeof streamText<ToolSet>>;

const maxSteps = 4;
/** The start of the text of a response that fails. */
export const unfinished = "unfinished";

/** Something that the application does. `at` names a step of the model, or a tool call. */
export type Event =
  | { type: "prompt"; at: string; prompt: unknown }
  | { type: "output" | "paid"; at: string }
  | { type: "payment"; at: string; key: string };

/** Reports an event, and returns whether a planned hiccup or lost response applies to it. */
export type Report = (event: Event) => Promise<boolean>;

const unavailable = () => new APICallError({ message: "injected", url: "", requestBodyValues: {}, statusCode: 503 });

/** Returns the planned call with an id of the form TURN.STEP.CALL. */
export function callOf(plan: ChatPlan, id: string): Call {
  const [turn = 0, step = 0, index = 0] = id.split(".").map(Number);
  return stepOf(plan, turn, step).calls[index] as Call;
}

function stepOf(plan: ChatPlan, turn: number, step: number): Step {
  if (turn === abandoned.turn) return abandoned.step;
  const steps = plan.turns[turn]?.steps ?? [{ parts: ["text"], calls: [] }];
  return steps[Math.min(step, steps.length - 1)] as Step;
}

/** Returns the planned result of a call, or throws its error. */
export function resultOf({ result }: Call): unknown {
  if (result === "error") throw new NotDone("declined");
  return results[result]();
}

function* partsOf({ parts, calls }: Step, at: string): Generator<ModelPart> {
  for (const part of parts) {
    if (part === "text") yield* text("Step ", at);
    if (part === "source") yield { type: "source", sourceType: "url", id: at, url: "https://example.com/" };
    if (part === "image") yield { type: "file", mediaType: "image/png", data: { type: "data", data: "AAAA".repeat(6000) } };
    if (part !== "reasoning") continue;
    yield { type: "reasoning-start", id: "r" };
    yield { type: "reasoning-delta", id: "r", delta: "Thinking" };
    yield { type: "reasoning-end", id: "r" };
  }
  for (const [index, call] of calls.entries()) {
    const [id, input] = [`${at}.${index}`, JSON.stringify({ order: index })];
    yield { type: "tool-input-start", id, toolName: call.tool };
    yield { type: "tool-input-delta", id, delta: input };
    yield { type: "tool-input-end", id };
    yield { type: "tool-call", toolCallId: id, toolName: call.tool, input };
  }
  yield finish(calls.length > 0 ? "tool-calls" : "stop");
}

/** Returns a model that finds its place in the plan from the prompt. Each user message is the number of its turn. */
function modelOf(plan: ChatPlan, report: Report, timeout: AbortController) {
  async function* respond(step: Step, at: string, isBroken: boolean): AsyncGenerator<ModelPart> {
    const parts = isBroken || step.failure ? text(unfinished).slice(0, -1) : [...partsOf(step, at)];
    yield* parts.slice(0, 2);
    await report({ type: "output", at });
    yield* parts.slice(2);
    if (isBroken) yield { type: "error", error: unavailable() };
    else if (step.failure) timeout.abort(new DOMException("the caller's timeout", "TimeoutError"));
  }
  async function doStream({ prompt, abortSignal }: { prompt: Prompt; abortSignal?: AbortSignal }) {
    abortSignal?.throwIfAborted(); // as fetch does
    const asked = prompt.findLastIndex(({ role }) => role === "user");
    const turn = Number(Object(prompt[asked]?.content[0]).text);
    const number = prompt.slice(asked).filter(({ role }) => role === "assistant").length;
    const [step, at] = [stepOf(plan, turn, number), `${turn}.${number}`];
    const isFirst = await report({ type: "prompt", at, prompt: JSON.parse(JSON.stringify(prompt)) });
    const hiccup = isFirst && number < (plan.turns[turn]?.steps.length ?? 0) && step.hiccup;
    if (hiccup === "refused") throw unavailable();
    if (step.failure === "rejected")
      throw new APICallError({ message: "injected", url: "", requestBodyValues: {}, statusCode: 400 });
    return { stream: streamOf(respond(step, at, hiccup === "broken" || step.failure === "broken")) };
  }
  return new MockLanguageModelV4({ doStream });
}

/** Calls `streamText` for one request. */
export async function respond(plan: ChatPlan, report: Report, context: ChatContext): Promise<StreamResult> {
  const { messages, abortSignal, once } = context;
  const inputSchema = z.object({ order: z.number() });
  const pay = async (at: string, key: string) => {
    const isFirst = await report({ type: "payment", at, key });
    if (isFirst && callOf(plan, at).isLost) throw unavailable();
    return resultOf(callOf(plan, at));
  };
  const tools: ToolSet = {
    lookup: tool({ inputSchema, execute: async (_, { toolCallId }) => resultOf(callOf(plan, toolCallId)) }),
    progress: tool({
      inputSchema,
      async *execute(_, { toolCallId }) {
        yield "working";
        yield resultOf(callOf(plan, toolCallId));
      },
    }),
    pay: tool({
      inputSchema,
      async execute(_, { toolCallId }) {
        const result = await once(toolCallId, (key) => pay(toolCallId, key), { onUnknown: plan.onUnknown });
        await report({ type: "paid", at: toolCallId });
        return result instanceof Set ? [...result] : result;
      },
    }),
  };
  const timeout = new AbortController();
  return streamText({
    model: modelOf(plan, report, timeout),
    messages: await convertToModelMessages(messages),
    abortSignal: AbortSignal.any([abortSignal, timeout.signal]),
    maxRetries: 0,
    onError: () => {},
    stopWhen: ({ steps }) => savedSteps(messages) + steps.length >= maxSteps,
    tools,
    toolApproval: { pay: "user-approval" },
  });
}
