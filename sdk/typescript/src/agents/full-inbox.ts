// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The wait of a served agent's save for a recipient whose inbox is full.

import { HawserError } from "../base/errors.js";
import type { Owned } from "../store/agent.js";
import { sleep } from "../tasks/waits.js";
import type { Slot } from "../workers/due.js";

/** The times of the wait, in ms. Tests change them. */
export const inboxTiming = {
  minBackoff: 100,
  maxBackoff: 4000,
  /** A save that blocks a slot which its recipient may need gives up after one to three times this long. */
  minBlocking: 1000,
};
const placeInterval = 100; // ms between two checks for a place among the waiting handlers
const maxLogged = 1000; // recipients; further ones are not logged

/** Thrown if a save has stopped waiting for an inbox. The step is repeated later, and has not failed. */
export class InboxStillFull extends Error {}

/** A save of a served agent. */
export interface ServedSave {
  own: Owned;
  slot: Slot;
  /** The names of the agents to which the save sends messages. */
  recipients: string[];
  /** Tries the save once, without waiting for an inbox. */
  attempt(): Promise<void>;
}

/** Retries the saves of one call of `serve` that meet a full inbox. */
export class FullInboxes {
  readonly #prefix: string;
  readonly #stop: AbortSignal | undefined;
  readonly #waits = new Set<Wait>();
  readonly #log: (message: string) => void;
  readonly #logged = new Set<string>();

  constructor(prefix: string, stop: AbortSignal | undefined, log: (message: string) => void) {
    this.#prefix = prefix;
    this.#stop = stop;
    this.#log = log;
    stop?.addEventListener("abort", () => {
      for (const wait of this.#waits) wait.stop();
    });
  }

  /**
   * Saves, and waits without a slot while an inbox is full. If too many handlers wait, the save keeps its slot. It
   * then throws `InboxStillFull` after a while if this worker serves the recipient, which needs a slot to drain
   * its inbox. It also throws that error if the worker stops.
   */
  async save(save: ServedSave): Promise<void> {
    let refusal = await tryOnce(save);
    if (!refusal) return;
    const wait = new Wait(save);
    this.#waits.add(wait);
    if (this.#stop?.aborted) wait.stop();
    try {
      for (; refusal; refusal = await tryOnce(save)) {
        // A node before 0.9.0 does not name the recipient.
        const full = refusal.agent ? [refusal.agent] : save.recipients;
        if (full.includes(save.own.name)) throw refusal; // only the agent's next step could drain this inbox
        const isServed = full.some((name) => `${name.normalize()}/`.startsWith(`${this.#prefix}/`));
        this.#logOnce([...new Set(full)].join(" or "));
        await wait.pause(refusal, isServed);
      }
    } finally {
      this.#waits.delete(wait);
      wait.end();
    }
  }

  #logOnce(recipient: string): void {
    if (this.#logged.has(recipient) || this.#logged.size === maxLogged) return;
    this.#logged.add(recipient);
    this.#log(`the inbox of ${recipient} is full; the agents that send to it wait until it has consumed messages`);
  }
}

/** Tries a save, and returns the error if an inbox is full. */
async function tryOnce({ attempt }: ServedSave): Promise<HawserError | undefined> {
  try {
    await attempt();
    return undefined;
  } catch (error) {
    if (!(error instanceof HawserError) || error.reasonCode !== "inbox_full") throw error;
    return error;
  }
}

/** The pauses of one save. */
class Wait {
  readonly #slot: Slot;
  readonly #own: Owned;
  readonly #stopped = new AbortController();
  readonly #signal: AbortSignal;
  readonly #blockingEnd = performance.now() + inboxTiming.minBlocking * (1 + 2 * Math.random());
  #backoff = inboxTiming.minBackoff;
  /** Whether an attempt may have been executed. */
  #isUnknown = false;
  /** Takes the slot again. It is set while the save has a place among the waiting handlers. */
  #leave: (() => void) | undefined;

  constructor({ own, slot }: ServedSave) {
    this.#own = own;
    this.#slot = slot;
    this.#signal = AbortSignal.any([own.signal, this.#stopped.signal]);
  }

  /** Waits until the next attempt, or throws if there should be none. `isServed` refers to the recipient. */
  async pause(refusal: HawserError, isServed: boolean): Promise<void> {
    this.#isUnknown ||= refusal.code === "outcome_unknown";
    const mayGiveUp = isServed && !this.#isUnknown;
    const end = performance.now() + this.#backoff * (0.5 + Math.random() / 2);
    this.#backoff = Math.min(2 * this.#backoff, inboxTiming.maxBackoff);
    while (!this.#takePlace() && performance.now() < end) {
      if (mayGiveUp && performance.now() >= this.#blockingEnd) throw new InboxStillFull(refusal.message);
      await this.#sleep(Math.min(placeInterval, end - performance.now()), refusal);
    }
    await this.#sleep(end - performance.now(), refusal);
  }

  /** Frees the slot if another handler may wait, and reports whether the slot is free. */
  #takePlace(): boolean {
    if (!this.#leave && this.#slot.mayWait()) this.#leave = this.#slot.beginWait();
    return this.#leave !== undefined;
  }

  async #sleep(ms: number, refusal: HawserError): Promise<void> {
    try {
      await sleep(Math.max(ms, 0), this.#signal);
    } catch {
      this.#own.check();
      throw new InboxStillFull(refusal.message);
    }
  }

  /** Makes the current pause and all later ones throw. */
  stop(): void {
    this.#stopped.abort();
  }

  end(): void {
    this.#leave?.();
  }
}
