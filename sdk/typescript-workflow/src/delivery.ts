// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The handling of one message.
//
// The runtime creates one World for its route and another World for all other calls, and a bundler
// may load this module twice. The current delivery is therefore stored in a global variable.

import { AsyncLocalStorage } from "node:async_hooks";
import { setImmediate } from "node:timers/promises";

const maxBufferedBatches = 16; // the runtime buffers 8 MiB of a stream, and writes up to 1 MiB at a time
const pollTimeout = 5000; // ms after the last read of a run at which the message no longer counts as polling that run

/** The message and the step to which some code belongs. */
interface Scope {
  delivery: Delivery;
  stepId?: string;
}

const globals = globalThis as Record<symbol, AsyncLocalStorage<Scope> | undefined>;
const contextKey = Symbol.for("@hawserdb/workflow/delivery");
globals[contextKey] ??= new AsyncLocalStorage();
const context = globals[contextKey];

/** Returns the delivery to which the calling code belongs, unless that delivery has ended. */
export function currentDelivery(): Delivery | undefined {
  const delivery = context.getStore()?.delivery;
  return delivery?.hasEnded ? undefined : delivery;
}

/** Returns the id of the step to which the calling code belongs. */
export const currentStepId = () => context.getStore()?.stepId;

/** Assigns the calling code, and all code that it starts, to a step. The runtime calls it just before the step's function. */
export function enterStep(stepId: string): void {
  const delivery = currentDelivery();
  if (delivery) context.enterWith({ delivery, stepId });
}

/** The state of a message while a handler runs it. */
export class Delivery {
  /** The id of the message's run. A health check has none. */
  runId: string | undefined;
  /** The id of the run's secret, if the run is encrypted. */
  keyId: string | undefined;
  /** The ids of the steps that have started and not ended. */
  readonly runningSteps = new Set<string>();
  /** The ids of the steps that have completed or failed in this delivery. */
  readonly endedSteps = new Set<string>();
  /** The ids of the unfinished steps that have waited for another run, in this delivery or in an interrupted one. */
  waitingSteps = new Set<string>();
  /** Saves the ids in `waitingSteps` with the job. It never rejects. */
  saveWaitingSteps: (stepIds: string[]) => Promise<void> = async () => {};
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
  readonly #writes = new Set<Promise<unknown>>();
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
      await context.run({ delivery: this }, work);
    } finally {
      this.hasEnded = true;
      this.#end();
    }
  }

  /** Records a write to a stream that ends with its run. */
  trackWrite(write: Promise<unknown>): void {
    const forget = () => this.#writes.delete(write);
    this.#writes.add(write);
    write.then(forget, forget);
  }

  /**
   * Waits for the writes in flight, and for the batches that the runtime has buffered behind them. If a step
   * keeps the lock of its writer, the runtime waits only 500 ms, and the stream could end before these chunks.
   */
  async flushWrites(): Promise<void> {
    for (let batch = 0; batch < maxBufferedBatches && this.#writes.size > 0; batch++) {
      await Promise.allSettled(this.#writes);
      await setImmediate();
    }
  }

  /** Marks the message as waiting for another run, until the returned function is called. */
  beginWait(runId: string, stepId = currentStepId()): () => void {
    if (runId === this.runId) return () => {};
    if (stepId && !this.waitingSteps.has(stepId)) void this.saveWaitingSteps([...this.waitingSteps.add(stepId)]);
    const wait = { runId };
    this.#waits.add(wait);
    this.#report();
    return () => {
      this.#waits.delete(wait);
      this.#report();
    };
  }

  /** Makes the next interruption of a step count as an attempt, unless the step waits again. */
  async forgetWait(stepId: string): Promise<void> {
    if (this.waitingSteps.delete(stepId)) await this.saveWaitingSteps([...this.waitingSteps]);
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
