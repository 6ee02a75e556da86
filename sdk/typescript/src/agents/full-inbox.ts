// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The wait of a served agent's save for a recipient whose inbox is full.

import { HawserError } from "../base/errors.js";
import { normalize } from "../base/spelling.js";
import type { Owned } from "../store/agent.js";
import type { Slot } from "../workers/due.js";

/** The times of the wait, in ms. Tests change them. */
export const inboxTiming = {
  minBackoff: 200,
  maxBackoff: 2000,
  /** A save that blocks a slot which its recipient may need gives up after one to three times this long. */
  minBlocking: 1000,
};
const placeInterval = 100; // ms between two checks for a place among the waiting handlers
const stopInterval = 500; // ms between two checks for a stop, once the save has such a place
const stopMargin = 1000; // ms before the end of the grace period at which a save gives up, so that its claim is released
const growthInterval = 4; // successful retries after which one more may be in flight
const maxFutileWait = 120_000; // ms after which a save fails if it still has its slot, or may be waiting for its own inbox
const maxPostponement = 60; // seconds
const maxLogged = 1000; // recipients; further ones are not logged

/** Thrown if a save has stopped waiting for an inbox. The step is repeated later, and has not failed. */
export class InboxStillFull extends Error {
  /** The time in ms after which the step should be repeated. */
  readonly delay: number;

  constructor(recipient: string, delay: number) {
    super(`the inbox of ${recipient} is full; the step will run again`);
    this.delay = delay;
  }
}

/** A save of a served agent. */
export interface ServedSave {
  own: Owned;
  slot: Slot;
  /** The names of the agents to which the save sends messages. */
  recipients: string[];
  /** Tries the save once, without waiting for an inbox. */
  attempt(): Promise<void>;
}

/** The result of a save that has met a full inbox. */
interface Refusal {
  /** Whether an attempt may have been executed. */
  isUnknown: boolean;
  /** The agent whose inbox is full. */
  recipient: string;
  /** Whether the recipient waits for a limit under which the sender counts. */
  holdsLimit?: boolean;
}

/** Retries the saves of one call of `serve` that meet a full inbox. */
export class FullInboxes {
  readonly #prefix: string;
  readonly #timeLeft: () => number;
  readonly #log: (message: string) => void;
  /** The queues of waiting saves, by recipient. */
  readonly #queues = new Map<string, RetryQueue>();
  readonly #logged = new Set<string>();

  /** `timeLeft` returns the ms until the worker abandons its handlers, which is infinite before a stop. */
  constructor(prefix: string, timeLeft: () => number, log: (message: string) => void) {
    this.#prefix = prefix;
    this.#timeLeft = timeLeft;
    this.#log = log;
  }

  /**
   * Saves, and waits without a slot while an inbox is full. If too many handlers wait, the save keeps its slot. It
   * then throws `InboxStillFull` after a while if this worker serves the recipient, which needs a slot to drain
   * its inbox. It also throws that error if the recipient waits for the agent's limit, and shortly before the
   * grace period of a stop ends. A save that still has its slot after `maxFutileWait` fails.
   */
  async save(save: ServedSave): Promise<void> {
    // A save does not overtake those that wait, so it spares the nodes a request that they would probably refuse.
    const full = save.recipients.find((name) => name !== save.own.name && this.#queues.has(name));
    let refusal: Refusal | undefined = full === undefined ? await tryOnce(save) : { isUnknown: false, recipient: full };
    if (!refusal) return;
    const wait = new Wait(save, this.#prefix, this.#timeLeft);
    try {
      while (refusal) refusal = await this.#retry(save, wait, refusal);
    } finally {
      wait.end();
    }
  }

  /** Retries a save for as long as the same inbox refuses it. Returns the refusal of another inbox, if there is one. */
  async #retry(save: ServedSave, wait: Wait, first: Refusal): Promise<Refusal | undefined> {
    const { recipient } = first;
    this.#logOnce(recipient);
    const queue = this.#queues.get(recipient) ?? new RetryQueue();
    this.#queues.set(recipient, queue);
    queue.saves++;
    try {
      let refusal: Refusal | undefined = first;
      while (refusal?.recipient === recipient) {
        await wait.pause(queue, refusal);
        refusal = await tryOnce(save).catch((error) => {
          queue.advance(); // the recipient may be gone, and then the other saves should fail too
          throw error;
        });
      }
      queue.advance();
      return refusal;
    } finally {
      queue.saves--;
      if (queue.saves === 0) this.#queues.delete(recipient);
    }
  }

  #logOnce(recipient: string): void {
    if (this.#logged.has(recipient) || this.#logged.size === maxLogged) return;
    this.#logged.add(recipient);
    this.#log(`the inbox of ${recipient} is full; the agents that send to it wait until it has consumed messages`);
  }
}

/** Tries a save, and returns the refusal if an inbox is full. */
async function tryOnce({ own, attempt }: ServedSave): Promise<Refusal | undefined> {
  try {
    await attempt();
    return undefined;
  } catch (error) {
    if (!(error instanceof HawserError) || error.reasonCode !== "inbox_full") throw error;
    if (!error.agent || error.agent === own.name) throw error; // only the agent's next step could drain its inbox
    return { isUnknown: error.code === "outcome_unknown", recipient: error.agent, holdsLimit: error.holdsLimit === true };
  }
}

/**
 * Gives the saves that wait for one inbox their turns to retry. They share one backoff, because the
 * retries of hundreds of saves would slow the recipient down.
 */
class RetryQueue {
  /** The number of saves that wait in this queue, or have their turn. */
  saves = 0;
  /** The functions that begin the turn of each waiting save, oldest first. */
  readonly #waiting = new Set<() => void>();
  #backoff = inboxTiming.minBackoff;
  #advances = 0; // since the last backoff
  #timer: ReturnType<typeof setTimeout> | undefined;
  #fullSince = performance.now(); // the queue's start, or its last advance

  /**
   * Returns the time in ms until a step that was given up is repeated. It grows while no save succeeds, so that a
   * recipient that has stopped does not keep the slots busy with repeated steps.
   */
  postponement(): number {
    const seconds = Math.floor((performance.now() - this.#fullSince) / 1000);
    return 1000 * Math.min(seconds, maxPostponement);
  }

  add(beginTurn: () => void): void {
    this.#waiting.add(beginTurn);
    if (!this.#timer) this.#schedule();
  }

  remove(beginTurn: () => void): void {
    this.#waiting.delete(beginTurn);
    if (this.#waiting.size === 0) this.#schedule();
  }

  /** Records that the inbox has not refused a save. The next save follows at once, and sometimes a second one. */
  advance(): void {
    this.#backoff = inboxTiming.minBackoff;
    this.#fullSince = performance.now();
    this.#advances++;
    this.#beginTurns(this.#advances % growthInterval === 0 ? 2 : 1);
  }

  #beginTurns(count: number): void {
    for (let left = count; left > 0; left--) {
      const [oldest] = this.#waiting;
      if (!oldest) break;
      this.#waiting.delete(oldest);
      oldest();
    }
    this.#schedule();
  }

  /** Restarts the backoff, or ends it if no save waits. */
  #schedule(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#waiting.size === 0) return;
    const probe = () => {
      this.#advances = 0;
      this.#backoff = Math.min(2 * this.#backoff, inboxTiming.maxBackoff);
      this.#beginTurns(1);
    };
    this.#timer = setTimeout(probe, this.#backoff * (0.5 + Math.random() / 2));
  }
}

/** The pauses of one save. */
class Wait {
  readonly #save: ServedSave;
  readonly #prefix: string;
  readonly #timeLeft: () => number;
  readonly #futileAt = performance.now() + maxFutileWait;
  readonly #blockingEnd = performance.now() + inboxTiming.minBlocking * (1 + 2 * Math.random());
  /** Whether an attempt may have been executed. */
  #isUnknown = false;
  /** Takes the slot again. It is set while the save has a place among the waiting handlers. */
  #leave: (() => void) | undefined;
  /** Ends the current sleep. */
  #wake = () => {};

  constructor(save: ServedSave, prefix: string, timeLeft: () => number) {
    this.#save = save;
    this.#prefix = prefix;
    this.#timeLeft = timeLeft;
  }

  /** Waits for the save's next turn in a queue, or throws if there should be none. */
  async pause(queue: RetryQueue, refusal: Refusal): Promise<void> {
    this.#isUnknown ||= refusal.isUnknown;
    const mustFreeLimit = refusal.holdsLimit && !this.#isUnknown && performance.now() >= this.#blockingEnd;
    if (mustFreeLimit) throw new InboxStillFull(refusal.recipient, queue.postponement());
    let hasTurn = false;
    const beginTurn = () => {
      hasTurn = true;
      this.#wake();
    };
    queue.add(beginTurn);
    try {
      while (!hasTurn) {
        this.#save.own.check();
        const isOverdue = performance.now() >= this.#blockingEnd && this.#isServed(refusal);
        const hasPlace = this.#takePlace(isOverdue && this.#isUnknown);
        if (this.#timeLeft() <= stopMargin) throw new InboxStillFull(refusal.recipient, 0);
        if (isOverdue && !hasPlace && !this.#isUnknown) throw new InboxStillFull(refusal.recipient, queue.postponement());
        this.#checkFutile(refusal, hasPlace);
        await this.#sleep(hasPlace ? stopInterval : placeInterval);
      }
    } finally {
      queue.remove(beginTurn);
    }
  }

  /** Reports whether this worker serves the recipient. */
  #isServed({ recipient }: Refusal): boolean {
    return `${normalize(recipient)}/`.startsWith(`${this.#prefix}/`);
  }

  /** Fails the step if the save has kept its slot for too long. */
  #checkFutile({ recipient }: Refusal, hasPlace: boolean): void {
    if (performance.now() < this.#futileAt || hasPlace || this.#isUnknown) return;
    const detail = `the inbox of ${recipient} is still full after ${maxFutileWait / 1000} s; check that its messages are consumed`;
    throw new HawserError({ code: "overloaded", reason_code: "inbox_full", retry: "backoff", detail });
  }

  /** Frees the slot if another handler may wait, and reports whether the slot is free. */
  #takePlace(mayExceed: boolean): boolean {
    this.#leave ??= this.#save.slot.beginSaveWait(mayExceed);
    return this.#leave !== undefined;
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms);
      this.#wake = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  end(): void {
    this.#leave?.();
  }
}
