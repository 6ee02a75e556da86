// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The orderly end of a World.

import { setMaxListeners } from "node:events";
import { WorkflowWorldError } from "@workflow/errors";
import type { AnyEventRequest, CreateEventParams, EventResult, Storage } from "@workflow/world";
import { currentDelivery, type Delivery } from "./delivery.js";
import { pause, throughOutages } from "./errors.js";
import type { RecordParams } from "./run.js";

const maxTimer = 2 ** 31 - 1;

/** Tracks the work that `close` waits for. */
export class Shutdown {
  readonly #closing = new AbortController();
  readonly #closed = new AbortController();
  readonly #running = new Set<Promise<unknown>>();
  /** Aborts when `close` is called. */
  readonly closing = this.#closing.signal;
  /** Aborts when the work has finished, or the grace period has ended. */
  readonly closed = this.#closed.signal;

  constructor() {
    setMaxListeners(0, this.closing, this.closed); // remove the listener limit, because each message adds listeners
  }

  /** Makes `close` wait for a promise. */
  track(work: Promise<unknown>): void {
    if (this.#running.has(work)) return;
    this.#running.add(work);
    const remove = () => this.#running.delete(work);
    work.then(remove, remove);
  }

  /** Aborts `closing`, waits up to `grace` ms for the tracked work, and aborts `closed`. */
  async close(grace: number): Promise<void> {
    this.#closing.abort();
    const drain = async () => {
      while (this.#running.size > 0) await Promise.allSettled(this.#running);
    };
    await Promise.race([drain(), pause(Math.min(grace, maxTimer), this.closed)]);
    this.#closed.abort();
  }
}

/**
 * Returns events that protect the running steps of messages. `close` waits for each message that
 * uses them, and a step's result is saved even after an outage.
 *
 * The runtime runs a workflow's steps in one message for minutes, so the end of the grace period would
 * interrupt one of them. A closing World therefore ends the message between two steps, when the runtime
 * reads the log. Refusing `step_started` would be too late, because the runtime may run a step before that call.
 * A message that has lost its lock ends in the same way, or two servers would run all further steps.
 *
 * The runtime fails a step whose log has too many starts. A wait for another run may outlast any number of
 * restarts, so the start that continues an interrupted wait is not recorded.
 */
export function protectingSteps(events: Storage["events"], shutdown: Shutdown): Storage["events"] {
  const record = events.create as (runId: string | null, request: AnyEventRequest, params?: RecordParams) => Promise<EventResult>;
  const deliveryOf = (runId: string | null) => {
    const delivery = currentDelivery();
    if (delivery) shutdown.track(delivery.ended);
    return delivery?.runId === runId ? delivery : undefined;
  };
  const mustEnd = (delivery: Delivery) => shutdown.closing.aborted || delivery.lost?.aborted;

  async function create(runId: string | null, request: AnyEventRequest, params?: CreateEventParams): Promise<EventResult> {
    const delivery = deliveryOf(runId);
    const save = () => record(runId, request, params);
    if (!delivery) return save();
    const { eventType, correlationId: stepId = "" } = request;
    if (eventType === "step_started") {
      // A step may begin to wait before its first start is recorded, but that start has an input.
      const continuesWait = delivery.waitingSteps.has(stepId) && request.eventData?.input === undefined;
      const result = await record(runId, request, { ...params, continuesWait });
      delivery.runningSteps.add(stepId);
      if (continuesWait) await delivery.forgetWait(stepId);
      return result;
    }
    if (!["step_completed", "step_failed", "step_retrying"].includes(eventType)) return save();
    try {
      await delivery.flushWrites();
      // The end of the grace period fails the readers of streams, which is no error of the step.
      if (eventType !== "step_completed" && shutdown.closed.aborted && delivery.waitingSteps.has(stepId)) handOver(delivery);
      const result = await (eventType === "step_retrying" ? save() : throughOutages(save, shutdown.closed));
      if (eventType !== "step_retrying") delivery.endedSteps.add(stepId);
      await delivery.forgetWait(stepId);
      const { events: _events, cursor: _cursor, hasMore: _hasMore, ...withoutLog } = result;
      return mustEnd(delivery) ? withoutLog : result; // without the new events, the runtime calls `list`
    } finally {
      delivery.runningSteps.delete(stepId);
    }
  }

  const list: Storage["events"]["list"] = async (params) => {
    const delivery = deliveryOf(params.runId);
    if (delivery?.runningSteps.size === 0 && mustEnd(delivery)) handOver(delivery);
    return events.list(params);
  };
  return { ...events, create, list } as Storage["events"];
}

/** Throws the error with which the runtime ends a message, so that another delivery continues it. */
function handOver(delivery: Delivery): never {
  delivery.isHandedOver = true;
  throw new WorkflowWorldError("this server is closing or has stalled, so it hands the run over", { status: 503 });
}
