// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Compares the messages and the calls of a chat on Hawser with those in the plain AI SDK.

import assert from "node:assert/strict";
import type { UIMessage } from "ai";
import type { Event } from "./application.js";
import type { ChatPlan } from "./plan.js";

const maxAttempts = 5;

/** Returns a value as JSON data, after `change` has replaced its parts. Hawser replaces half a character with U+FFFD. */
function rewrite(value: unknown, change: (key: string, item: Record<string, unknown>) => unknown): unknown {
  return JSON.parse(JSON.stringify(value), (key, item) => {
    if (typeof item === "string") return item.toWellFormed();
    return typeof item === "object" && item !== null ? change(key, item) : item;
  });
}

/** Returns what a page shows: the messages without random ids, and without a last step or an answer that is empty. */
export function comparable(messages: UIMessage[]): unknown {
  const shown = messages
    .map(({ role, parts }) => ({ role, parts: parts.at(-1)?.type === "step-start" ? parts.slice(0, -1) : parts }))
    .filter(({ parts }) => parts.length > 0);
  return rewrite(shown, (key, item) => (key === "approval" || item.type === "reasoning" ? { ...item, id: "" } : item));
}

/**
 * Returns a prompt in one form. The SDK itself has two forms of a denial, of a file and of the order of parallel
 * results: one within a call of `streamText`, and one for saved messages, with which a retry begins.
 */
export function comparablePrompt(prompt: unknown): unknown {
  return rewrite(prompt, (key, item) => {
    if (key === "output" && item.type === "execution-denied") return { type: "error-text", value: "Tool call execution denied." };
    if (item.role !== "tool") return item;
    const content = item.content as { toolCallId: string }[];
    return { ...item, content: content.toSorted((a, b) => a.toolCallId.localeCompare(b.toolCallId)) };
  });
}

function select<T extends Event["type"]>(events: Event[], type: T): (Event & { type: T })[] {
  return events.filter((event): event is Event & { type: T } => event.type === type);
}

const places = (events: Event[]) => [...new Set(events.map(({ at }) => at))].sort();

/** Checks the prompts, the payments and the number of model calls that have produced output. */
export function assertCalls(plan: ChatPlan, events: Event[], plain: Event[], faults: number): void {
  const prompts = new Map(select(plain, "prompt").map(({ at, prompt }) => [at, comparablePrompt(prompt)]));
  assert.deepEqual(places(select(events, "prompt")), [...prompts.keys()].sort());
  for (const { at, prompt } of select(events, "prompt")) assert.deepEqual(comparablePrompt(prompt), prompts.get(at));

  const payments = select(events, "payment");
  assert.deepEqual(places(payments), places(select(plain, "payment")));
  const keys = new Set(payments.map(({ key }) => key));
  assert.equal(plan.onUnknown === "ask" ? payments.length : keys.size, places(payments).length, "a payment is repeated");

  // A fault repeats the step in flight, and the step before it if that step is not saved yet.
  const steps = plan.turns.flatMap(({ steps }) => steps);
  const hiccups = steps.filter(({ hiccup }) => hiccup === "broken").length;
  const retries = steps.some(({ failure }) => failure === "broken") ? maxAttempts - 1 : 0;
  const limit = select(plain, "output").length + hiccups + retries + 2 * faults;
  const paid = select(events, "output").length;
  assert.ok(paid <= limit, `${paid} model calls have produced output, and the limit is ${limit}`);
}
