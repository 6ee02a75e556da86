// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The handling of one message.
//
// The runtime creates one World for its route and another World for all other calls, and a bundler
// may load this module twice. The current delivery is therefore stored in a global variable.

import { AsyncLocalStorage } from "node:async_hooks";

const pollTimeout = 5000; // ms after the last read of a run at which the message no longer counts as polling that run

const globals = globalThis as Record<symbol, AsyncLocalStorage<Delivery> | undefined>;
const contextKey = Symbol.for("@hawserdb/workflow/delivery");
globals[contextKey] ??= new AsyncLocalStorage();
const context = globals[contextKey];

/** Returns the delivery to which the calling code belongs, unless that delivery has ended. */
export function currentDelivery(): Delivery | undefined {
  const delivery = context.getStore();
  return delivery?.hasEnded ? undefined : delivery;
}

/** The state of a message while a handler runs it. */
export class Delivery {
  /** The id of the message's run. A health check has none. */
  runId: string | undefined;
  /** The id of the run's secret, if the run is encrypted. */
  keyId: string | undefined;
  /** The number of steps that have started and not ended. */
  runningSteps = 0;
  /** Aborts when the job's lock is lost, as after a stall. */
  lost: AbortSignal | undefined;
  /** Whether the World has interrupted the runtime between two steps, so that another delivery continues the run. */
  isHandedOver = false;
  hasEnded = false;
  /** Resolves after the message has been deleted or queued again. */
  readonly ended: Promise<void>;
  #end = () => {};
  readonly #onAwaited: (runIds: string[]) => void;
  readonly #waits = new Set<{ runId: string }>();
  readonly #polls = new Map<string, () => void>();
  #reported = "";

  /** `onAwaited` is called whenever the set of runs for which the message waits changes. */
  constructor(onAwaited: (runIds: string[]) => void) {
    this.#onAwaited = onAwaited;
    this.ended = new Promise((resolve) => {
      this.#end = resolve;
    });
  }

  /** Calls `work` with this object as the current delivery. The delivery ends when `work` ends. */
  async run(work: () => Promise<void>): Promise<void> {
    try {
      await context.run(this, work);
    } finally {
      this.hasEnded = true;
      this.#end();
    }
  }

  /** Marks the message as waiting for another run, until the returned function is called. */
  beginWait(runId: string): () => void {
    if (runId === this.runId) return () => {};
    const wait = { runId };
    this.#waits.add(wait);
    this.#report();
    return () => {
      this.#waits.delete(wait);
      this.#report();
    };
  }

  /**
   * Records that the message has read the status of a run. The runtime polls a run after ten long
   * waits, and so may a step. The message counts as waiting from the second read of an unfinished run
   * on, and at once if the read followed a long wait.
   */
  noteStatus(runId: string, isOver: boolean, hasWaited: boolean): void {
    const endPrevious = this.#polls.get(runId);
    const endWait = !isOver && (endPrevious || hasWaited) ? this.beginWait(runId) : undefined;
    endPrevious?.();
    if (isOver) return;
    const end = () => {
      clearTimeout(timer);
      this.#polls.delete(runId);
      endWait?.();
    };
    const timer = setTimeout(end, pollTimeout).unref();
    this.#polls.set(runId, end);
  }

  #report(): void {
    const runIds = [...new Set(Array.from(this.#waits, ({ runId }) => runId))].sort();
    if (this.hasEnded || runIds.join() === this.#reported) return;
    this.#reported = runIds.join();
    this.#onAwaited(runIds);
  }
}
