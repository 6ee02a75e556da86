// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A receipt is a client's in-memory record of an effect. It holds the effect's progress and outcome
// until the cluster's journal has recorded them.

/** The time in ms that a call waits for a concurrent call of the same effect. */
const waitTimeout = 30_000;
const maxReceipts = 10_000;
const maxCharacters = 64 << 20;
/** The size assumed for a result without a JSON form, whose real size is unknown. */
const valueCharacters = 1 << 20;

/**
 * The stages that an effect's local record can be in, ordered by how costly it is to lose the
 * record. The last stage is the most costly.
 */
const stages = [
  "nothing",
  "not kept", // the journal has recorded the effect, but could not store its result
  "not called", // the journal may have recorded the effect's start, but the effect's function has not run
  "not recorded", // the function has run, and the journal may lack the outcome
] as const;

/** The local state of one effect. */
export interface Receipt {
  stage: (typeof stages)[number];
  /** The idempotency key of the request that began the effect. */
  nonce: string;
  /**
   * The reason for the failure, or the result as JSON, or the result itself if it has no JSON form.
   */
  outcome?: { failed?: string; text?: string; value?: unknown };
}

const rank = (receipt: Receipt) => stages.indexOf(receipt.stage);
const size = ({ outcome }: Receipt) => (outcome?.value === undefined ? (outcome?.text?.length ?? 0) : valueCharacters);

/**
 * One client's local records of effects. The records are kept after a claim ends, because the same
 * client may become the agent's next owner.
 */
export class Receipts {
  readonly #kept = new Map<string, Receipt>(); // in order of insertion, oldest first
  readonly #running = new Map<string, { receipt: Receipt; ended: Promise<unknown> }>();
  #characters = 0;

  /**
   * Calls `work` with the local record of an effect, after waiting for any concurrent call of the
   * same effect. While the other call runs the effect's function, the wait has a timeout. While the
   * other call records its outcome, the wait has no timeout.
   */
  async use<T>(effect: string, work: (receipt: Receipt) => Promise<T>): Promise<T> {
    const end = performance.now() + waitTimeout;
    for (let other = this.#running.get(effect); other; other = this.#running.get(effect)) {
      if (other.receipt.stage === "not recorded") await other.ended;
      else if (performance.now() < end) await within(other.ended, end - performance.now());
      else break;
    }
    const receipt = this.#take(effect) ?? { stage: "nothing", nonce: "" };
    const result = work(receipt).finally(() => {
      if (this.#running.get(effect)?.receipt === receipt) this.#running.delete(effect);
      if (receipt.stage !== "nothing") this.#keep(effect, receipt);
    });
    this.#running.set(effect, { receipt, ended: result.catch(() => {}) });
    return result;
  }

  /** Reports whether the client has a local record of an effect. */
  has(effect: string): boolean {
    return this.#kept.has(effect) || this.#running.has(effect);
  }

  #take(effect: string): Receipt | undefined {
    const receipt = this.#kept.get(effect);
    this.#kept.delete(effect);
    if (receipt) this.#characters -= size(receipt);
    return receipt;
  }

  /**
   * Stores the local record of an effect. If there are too many records or they are too large, it
   * evicts the oldest of those that are least costly to lose. For an evicted effect, the
   * `onUnknown` policy applies as after a crash.
   */
  #keep(effect: string, receipt: Receipt): void {
    const other = this.#take(effect);
    const better = other && rank(other) > rank(receipt) ? other : receipt;
    this.#kept.set(effect, better);
    this.#characters += size(better);
    while (this.#kept.size > maxReceipts || (this.#characters > maxCharacters && this.#kept.size > 1)) {
      this.#take([...this.#kept].reduce((a, b) => (rank(b[1]) < rank(a[1]) ? b : a))[0]);
    }
  }
}

/** Waits for a promise for at most `ms`. */
function within(promise: Promise<unknown>, ms: number): Promise<unknown> {
  let timer: ReturnType<typeof setTimeout>;
  const over = new Promise((resolve) => {
    timer = setTimeout(resolve, ms);
  });
  return Promise.race([promise, over]).finally(() => clearTimeout(timer));
}
