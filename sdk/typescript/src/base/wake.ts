// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Wake times, and the labels that store them.

import { invalid } from "./errors.js";
import { normalize } from "./spelling.js";
import { finished } from "./version.js";

export const queueLabel = "hawser.queue";
export const wakeLabel = "hawser.wake";

/** A wake time, for `Agent.save`. */
export interface Wake {
  /** The prefix that `Hawser.serve` serves. It must be a prefix of the agent's name. */
  queue: string;
  /** The time, as a date or in ms since 1970. 0 means now. */
  at: Date | number;
}

/** Converts a time to the unit of the wake label. */
export function millis(time: Date | number): number {
  const ms = time?.valueOf();
  if (!Number.isFinite(ms)) throw invalid(`a wake time must be a valid date or a finite number of ms, not ${time}`);
  return Math.max(Math.ceil(ms), 0);
}

/** These labels determine when an agent is due, in which queue, and under which limit. */
const schedule = new Set([
  wakeLabel,
  "hawser.unfinished",
  "hawser.unfinished-message",
  queueLabel,
  "hawser.topic",
  "hawser.listen",
  "hawser.limit",
  "hawser.concurrency",
  "hawser.rate",
  "hawser.limit-definition",
]);

/** Returns the labels with which a save keeps the wake time of a version, if it has one. */
export function wakeOf(labels: Record<string, string> = {}): Record<string, string> | undefined {
  if (!labels[wakeLabel] || labels[finished] || labels["hawser.lease"]) return undefined;
  return Object.fromEntries(Object.entries(labels).filter(([key]) => schedule.has(key)));
}

/** Returns the prefix of a queue as the cluster stores it. */
export function checkedPrefix(prefix: string): string {
  const trimmed = typeof prefix === "string" && normalize(prefix.replace(/\/$/, ""));
  if (trimmed) return trimmed;
  throw invalid(`the prefix must be the first segments of the agents' names, such as "chat", not ${JSON.stringify(prefix)}`);
}

/** Returns the labels for the option `wake` of a save. */
export function wakeLabels(agent: string, { queue, at }: Wake): Record<string, string> {
  const prefix = checkedPrefix(queue);
  if (!`${normalize(agent)}/`.startsWith(`${prefix}/`)) {
    throw invalid(`cannot wake agent ${agent} in the queue ${prefix}: the queue must be a prefix of the agent's name`);
  }
  return { [queueLabel]: prefix, [wakeLabel]: String(millis(at)) };
}
