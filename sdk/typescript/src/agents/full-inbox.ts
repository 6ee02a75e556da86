// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The wait of a served agent's save for a recipient whose inbox is full.

import { HawserError, type InboxNeed } from "../base/errors.js";
import { normalize } from "../base/spelling.js";
import type { Owned } from "../store/agent.js";
import type { Slot } from "../workers/due.js";
import type { Voter } from "./votes.js";

/** The times of the wait, in ms. Tests change them. */
export const inboxTiming = {
  minBackoff: 200,
  maxBackoff: 2000,
  /** A save that blocks a slot or a limit which its recipient may need gives up after one to three times this long. */
  minBlocking: 1000,
  /** The max wait of a save that has a slot, if this worker serves the recipient and if it does not. */
  maxServedWait: 10_000,
  maxOutsideWait: 120_000,
  /** The max time for which a waiting save delays a transaction. */
  maxVoteDelay: 2000,
};
const placeInterval = 100; // ms between two checks for a place among the waiting handlers
const stopInterval = 500; // ms between two checks for a stop or a transaction, once the save has such a place
const stopMargin = 1000; // ms before the end of the grace period at which a save gives up, so that its claim is released
const growthInterval = 4; // successful retries after which one more may be in flight
const maxLogged = 1000; // recipients; further ones are not logged

/** Thrown if a save has stopped waiting for an inbox. The step is repeated later, and has not failed. */
export class InboxStillFull extends Error {
  /** The room for which the agent waits in the node. It is undefined if the save may have been executed. */
  readonly need: InboxNeed | undefined;

  constructor(recipient: string, need: InboxNeed | undefined) {
    super(`the inbox of ${recipient} is full; the step will run again`);
    this.need = need;
  }
}

/** A save of a served agent. */
export interface ServedSave {
  own: Owned;
  slot: Slot;
  /** The names of the agents to which the save sends messages. */
  recipients: string[];
  /** Whether the step continues after the save. */
  isInStep: boolean;
  voter: Pick<Voter, "isWanted" | "setSaveWaiting"> | undefined;
  /** Tries the save once, without waiting for an inbox. */
  attempt(): Promise<void>;
}

/** The reason why a save waits. */
interface Refusal {
  /** The agent whose inbox is full. */
  recipient: string;
  /** The node's error. It is missing if the save has only queued behind others. */
  error?: HawserError;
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
   * Saves, and retries while an inbox is full. The save frees its slot if it can. It throws `InboxStillFull` once its
   * wait blocks other work: see `Wait.#mustGiveUp`.
   */
  async save(save: ServedSave): Promise<void> {
    // A save does not overtake those that wait, so it spares the nodes a request that they would probably refuse.
    const full = save.recipients.find((name) => name !== save.own.name && this.#queues.has(name));
    let refusal: Refusal | undefined = full === undefined ? await tryOnce(save) : { recipient: full };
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
    return { recipient: error.agent, error };
  }
}

/**
 * Gives the saves that wait for one inbox their turns to retry. They share one backoff, because the
 * retries of hundreds of saves would slow the recipient down.
 */
class RetryQueue {
  /** The number of saves that wait in this queue, or have their turn. */
  saves = 0;
  /** The time of the queue's start, or of its last advance. */
  fullSince = performance.now();
  /** The functions that begin the turn of each waiting save, oldest first. */
  readonly #waiting = new Set<() => void>();
  #backoff = inboxTiming.minBackoff;
  #advances = 0; // since the last backoff
  #timer: ReturnType<typeof setTimeout> | undefined;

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
    this.fullSince = performance.now();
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
  readonly #start = performance.now();
  readonly #maxBlocking = inboxTiming.minBlocking * (1 + 2 * Math.random());
  /** The time since which a transaction waits for the agent's vote. */
  #wantedSince: number | undefined;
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
    save.voter?.setSaveWaiting(true);
  }

  /**
   * Waits for the save's next turn in a queue. If the save must give up, it gets a last turn at once, and only
   * a refusal of that attempt makes `pause` throw.
   */
  async pause(queue: RetryQueue, refusal: Refusal): Promise<void> {
    const { recipient, error } = refusal;
    this.#isUnknown ||= error?.code === "outcome_unknown";
    this.#leaveSlot(recipient);
    if (error && this.#mustGiveUp(queue, refusal)) throw new InboxStillFull(recipient, this.#isUnknown ? undefined : error.inbox);
    let hasTurn = false;
    const beginTurn = () => {
      hasTurn = true;
      this.#wake();
    };
    queue.add(beginTurn);
    try {
      while (!hasTurn && !this.#mustGiveUp(queue, refusal)) {
        this.#save.own.check();
        await this.#sleep(this.#leave ? stopInterval : placeInterval);
        this.#leaveSlot(recipient);
      }
    } finally {
      queue.remove(beginTurn);
    }
  }

  /** Reports whether the wait blocks a stop, a transaction, or a limit or a slot that other agents need. */
  #mustGiveUp(queue: RetryQueue, { recipient, error }: Refusal): boolean {
    const now = performance.now();
    const waited = now - this.#start;
    if (this.#timeLeft() <= stopMargin) return true;
    if (this.#isUnknown) return false;
    this.#wantedSince = this.#save.voter?.isWanted ? (this.#wantedSince ?? now) : undefined;
    if (now - (this.#wantedSince ?? now) >= inboxTiming.maxVoteDelay) return true;
    if (error?.holdsLimit && waited >= this.#maxBlocking) return true;
    if (this.#leave) return false;
    if (!this.#isServed(recipient)) return waited >= inboxTiming.maxOutsideWait;
    // A recipient that consumes messages has a slot, and lets the waiting saves free theirs.
    const stalled = Math.min(waited, now - queue.fullSince);
    return stalled >= this.#maxBlocking || waited >= inboxTiming.maxServedWait;
  }

  /** Reports whether this worker serves an agent. */
  #isServed(agent: string): boolean {
    return `${normalize(agent)}/`.startsWith(`${this.#prefix}/`);
  }

  /**
   * Frees the slot if another handler may wait. A step that continues after its save would then exceed the
   * concurrency, so it frees its slot only if the recipient may need it.
   */
  #leaveSlot(recipient: string): void {
    const isServed = this.#isServed(recipient);
    if (this.#save.isInStep && !isServed) return;
    const isOverdue = performance.now() - this.#start >= this.#maxBlocking;
    this.#leave ??= this.#save.slot.beginSaveWait(isServed && isOverdue && this.#isUnknown);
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
    this.#save.voter?.setSaveWaiting(false);
  }
}
