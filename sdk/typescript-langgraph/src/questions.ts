// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Labels for threads that wait for a person's answer.

import { INTERRUPT, type PendingWrite, RESUME } from "@langchain/langgraph-checkpoint";
import { refused } from "./labels.js";
import type { Record } from "./record.js";

const maxLength = 100; // max characters of a question that are stored in a label
const questionFields = ["question", "message", "prompt", "title", "description"]; // fields that may contain the question

/** The label that marks an agent as waiting for a person. Its value is the question. */
export const asksLabel = "hawser.asks";

/** The label of a version in which the cluster has stored an answer. */
export const answeredLabel = "answered";

/**
 * Updates a checkpoint's question after new writes: an interrupt sets it, and a resume clears it.
 */
export function withQuestion(record: Record, writes: PendingWrite[], isSecret: boolean): Record {
  const interrupt = writes.find(([channel]) => channel === INTERRUPT);
  const before = record.labels[asksLabel];
  let question = before;
  if (interrupt) question = isSecret ? "" : lineOf(interrupt[1]);
  else if (writes.some(([channel]) => channel === RESUME)) question = undefined;
  return question === before ? record : { ...record, labels: labelled(record.labels, question) };
}

/**
 * Returns a copy of the labels in which `asksLabel` is set to `question`. If `question` is
 * `undefined`, that label is removed.
 */
export function labelled({ [asksLabel]: _, ...labels }: Record["labels"], question: string | undefined): Record["labels"] {
  return question === undefined ? labels : { ...labels, [asksLabel]: question };
}

/** Returns the first line of the first interrupt's question, truncated to fit a label. "…" marks that more follows. */
function lineOf(interrupts: unknown): string {
  const value = (interrupts as { value?: unknown }[] | undefined)?.[0]?.value;
  const [start = "", next] = headline(value).trim().split("\n", 2);
  const first = start.trimEnd() + (next === undefined ? "" : "…");
  const line = [...first.slice(0, 2 * maxLength + 2).replace(refused, " ")];
  return line.length <= maxLength ? line.join("") : `${line.slice(0, maxLength - 1).join("")}…`;
}

/** Describes an interrupt's value for a person. The Python package uses the same rules. */
function headline(value: unknown): string {
  const calls = toolCalls(value);
  if (calls.length > 1) return `Approve ${calls.length} tool calls: ${calls.map(({ name }) => name).join(", ")}?`;
  if (calls[0]) return `Approve ${calls[0].name}? ${isFields(calls[0].args) ? fieldsOf(calls[0].args) : ""}`;
  if (!isFields(value)) return textOf(value);
  const question = questionFields.map((key) => value[key]).find((text) => typeof text === "string" && text.trim());
  if (question) return textOf(question);
  const whole = textOf(value);
  return whole.length <= maxLength ? whole : fieldsOf(value);
}

/** Returns the tool calls in a request of LangChain's approval middleware, or in HumanInterrupt values. */
function toolCalls(value: unknown): { name: unknown; args: unknown }[] {
  const requests = Object(value).action_requests ?? Object(value).actionRequests;
  const calls = Array.isArray(requests)
    ? requests.map((request) => ({ name: request?.name, args: request?.args }))
    : [value].flat().map((item) => ({ name: Object(item).action_request?.action, args: Object(item).action_request?.args }));
  return calls.every(({ name }) => typeof name === "string") ? calls : [];
}

function isFields(value: unknown): value is { [name: string]: unknown } {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function fieldsOf(fields: object): string {
  return Object.entries(fields)
    .map(([name, value]) => `${name}: ${textOf(value)}`)
    .join(", ");
}

function textOf(value: unknown): string {
  try {
    return typeof value === "string" ? value : (JSON.stringify(value) ?? "");
  } catch {
    return ""; // the value cannot be serialized, as with a bigint or a circular reference
  }
}
