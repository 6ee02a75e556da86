// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Labels for threads that wait for a person's answer.

import { INTERRUPT, type PendingWrite, RESUME } from "@langchain/langgraph-checkpoint";
import { refused } from "./labels.js";
import type { Record } from "./record.js";

const maxLength = 100; // max characters of a question that are stored in a label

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

/** Returns the first line of the first interrupt's question, truncated to fit a label. */
function lineOf(interrupts: unknown): string {
  const value = (interrupts as { value?: unknown }[] | undefined)?.[0]?.value;
  const text = typeof value === "string" ? value : textOf(value);
  const first = (text.trim().split("\n", 1)[0] as string).trimEnd();
  const line = [...first.slice(0, 2 * maxLength + 2).replace(refused, " ")];
  return line.length <= maxLength ? line.join("") : `${line.slice(0, maxLength - 1).join("")}…`;
}

function textOf(value: unknown): string {
  try {
    return JSON.stringify(value) ?? "";
  } catch {
    return ""; // the value cannot be serialized, as with a bigint or a circular reference
  }
}
