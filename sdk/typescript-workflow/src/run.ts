// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// One run, which is stored in an agent with one line per event.

import {
  type AnyEventRequest,
  type CreateEventParams,
  type Event,
  type EventResult,
  type EventsResolveData,
  getMaxEventsPerRun,
  type Hook,
  requireEventSlot,
  SPEC_VERSION_CURRENT,
  slotToEventId,
  stripEventDataRefs,
} from "@workflow/world";
import type { Hawser } from "hawserdb";
import { decodeRow, encodeRow } from "hawserdb/records";
import { AppendedLines } from "./appends.js";
import { Log } from "./log.js";
import { metadataOf } from "./metadata.js";

/** The runtime's parameters for a new event, and those of this World. */
export interface RecordParams extends CreateEventParams {
  /** Whether a `step_started` continues an interrupted wait. It then adds no event if the step is running. */
  continuesWait?: boolean;
  /** The id of a message that has left the queue without ending its step. */
  endedOwner?: string;
}

/** The events of one run. */
export class Run extends AppendedLines {
  readonly #prefix: string;
  #log = new Log();
  #added: readonly string[] = [];

  /** `prefix` is the World's prefix, and `name` is the name of the run's agent. */
  constructor(hawser: Hawser, prefix: string, name: string) {
    super(hawser, name);
    this.#prefix = prefix;
  }

  /**
   * Returns the run's state as derived from the events in `lines`. The result is valid until the
   * next call. It decodes only the events that were added since the previous call.
   */
  #logOf(runId: string, lines: readonly string[]): Log {
    if (this.#added.at(-1) !== lines[this.#added.length - 1]) [this.#log, this.#added] = [new Log(), []];
    for (const line of lines.slice(this.#added.length)) this.#log.add(decodeEvent(runId, line));
    this.#added = lines;
    return this.#log;
  }

  /** Loads the run's current event log, calls `pick` with it, and returns a deep copy of the result. */
  async withLog<T>(runId: string, pick: (log: Log) => T): Promise<T> {
    const lines = await this.read();
    return structuredClone(pick(this.#logOf(runId, lines)));
  }

  /**
   * Appends the events of a request. `conflictingRun` is the run, if any, that already holds the token of
   * the hook to create.
   */
  async record(runId: string, request: AnyEventRequest, params: RecordParams, conflictingRun?: string) {
    let result: EventResult = {};
    let freed: Hook[] = [];
    await this.append((before) => {
      const log = this.#logOf(runId, before);
      const resumeId = request.eventType === "hook_received" ? params.resumeId : undefined;
      const repeated = log.resumes.get(resumeId ?? "");
      const isContinued = params.continuesWait && !log.isOver && log.steps.get(request.correlationId ?? "")?.status === "running";
      const accepted: object[] = repeated || isContinued ? [] : log.accept(runId, request, params.endedOwner);
      if (conflictingRun && request.eventType === "hook_created") {
        accepted[0] = {
          ...request,
          eventType: "hook_conflict",
          eventData: { token: request.eventData.token, conflictingRunId: conflictingRun },
        };
      }
      const stamp = { runId, resumeId, createdAt: new Date(), specVersion: request.specVersion ?? SPEC_VERSION_CURRENT };
      const added = accepted.map((event, i) => encodeRow({ ...event, ...stamp, eventId: slotToEventId(before.length + i + 1) }));
      const [open, lines, id] = [[...log.hooks.values()], [...before, ...added], request.correlationId ?? ""];
      const after = this.#logOf(runId, lines);
      const { run, steps, hooks } = after;
      freed = open.filter(({ hookId }) => !hooks.has(hookId));
      const line = repeated ? lines[requireEventSlot(repeated) - 1] : added.at(-1);
      const entities = /^(run|attr)_/.test(request.eventType) ? { run } : { step: steps.get(id), hook: hooks.get(id) };
      result = {
        ...structuredClone(entities),
        ...(entities.run && { maxEvents: getMaxEventsPerRun() }),
        ...(line && { event: eventOf(runId, line, params) }),
        ...(request.eventType === "step_started" && added.length > 1 && { stepCreated: true }),
        ...(added.length > 0 && unseen(runId, lines, params)),
      } as EventResult;
      return added.length > 0 ? { lines: added, ...metadataOf(this.#prefix, after) } : undefined;
    });
    return { result, freed };
  }

  /** Saves the same events with current labels and tags. */
  retag(runId: string): Promise<void> {
    return this.append((lines) => {
      const log = this.#logOf(runId, lines);
      return log.run && { lines: [], ...metadataOf(this.#prefix, log) };
    });
  }
}

/**
 * Returns the events that the caller of an append has not seen yet. With `sinceCursor`, these are
 * all events after that cursor. Otherwise they are the events after the first `eventCount`,
 * excluding the event just appended.
 */
function unseen(runId: string, lines: readonly string[], params: CreateEventParams) {
  const { sinceCursor, eventCount = lines.length } = params;
  const events = sinceCursor ? lines.slice(requireEventSlot(sinceCursor)) : lines.slice(eventCount, -1);
  const cursor = sinceCursor ? slotToEventId(lines.length) : null;
  return events.length > 0 && { events: events.map((line) => eventOf(runId, line, params)), cursor, hasMore: false };
}

/** Parses an event of a run. In a copied run the stored `runId` names the original, so it is replaced. */
const decodeEvent = (runId: string, line: string): Event => ({ ...decodeRow<Event>(line), runId });

/** Parses an event of a run, with or without its payloads. */
export const eventOf = (runId: string, line: string, params: { resolveData?: EventsResolveData | undefined }) =>
  stripEventDataRefs(decodeEvent(runId, line), params.resolveData ?? "all");
