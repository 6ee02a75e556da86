// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Derives the time axis of a run of the Workflow SDK from its events, which have their own times.

import { isFields, word } from "./decode";
import { close, type Lane, queueLanes, type Schedule, type Span } from "./spans";

/** The events that open a span. */
const openers = new Map<string, Span["kind"]>([
  ["step_started", "attempt"],
  ["step_retrying", "backoff"],
  ["wait_created", "sleep"],
  ["hook_created", "message"],
]);

/** The events that close a span, with its outcome. */
const closers = new Map<string, Span["outcome"]>([
  ["step_completed", undefined],
  ["step_retrying", "failed"],
  ["step_failed", "failed"],
  ["wait_completed", undefined],
  ["hook_received", undefined],
  ["hook_disposed", undefined],
]);

/** Returns the lanes of a run's events, which may be malformed. */
export function workflowScheduleOf(events: unknown): Schedule {
  const lanes = new Map<string, Lane>();
  const queued: Span[] = [];
  const times: number[] = [];
  for (const event of [events].flat().filter(isFields)) {
    const at = Date.parse(word(event.createdAt).replace(/^~D/, "")); // "~D" marks a date
    if (Number.isNaN(at)) continue;
    times.push(at);
    const [type, id] = [word(event.eventType), word(event.correlationId)];
    if (type === "run_created") queued.push({ kind: "queue", from: at });
    else if (queued[0]) queued[0].to ??= at;
    if (/^run_(completed|failed|cancelled)$/.test(type)) for (const lane of lanes.values()) close(lane, at, "cancelled");
    if (!id) continue;
    const { stepName, token } = Object(event.eventData);
    const name = word(stepName).split("//").at(-1) || (type.startsWith("hook_") ? `(hook ${word(token)})` : "(sleep)");
    const lane = lanes.get(id) ?? { id, name, spans: [] };
    lanes.set(id, lane);
    if (closers.has(type)) close(lane, at, closers.get(type));
    const kind = openers.get(type);
    if (!kind) continue;
    close(lane, at, lane.spans.at(-1)?.kind === "attempt" ? "lost" : undefined);
    lane.spans.push({ kind, from: at });
  }
  const started = [...lanes.values()].filter(({ spans }) => spans.length > 0);
  return { lanes: [...queueLanes(queued), ...started], takeovers: [], from: times[0] ?? 0, to: times.at(-1) ?? 0 };
}
