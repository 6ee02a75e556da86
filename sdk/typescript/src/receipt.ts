// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// What a process knows of its effects beyond the journal, until the journal knows it too.

/** ms that a call waits for the function of another call of the same effect. */
const patience = 30_000;
const mostReceipts = 10_000;
const mostCharacters = 64 << 20;
/** Counted for a result without a JSON form, which may hold anything. */
const valueCharacters = 1 << 20;

/** What a receipt knows. Later stages cost more to lose. */
const stages = [
  "nothing",
  "not kept", // the effect is recorded without its result
  "not called", // the effect may be begun, and its function has not run
  "not recorded", // the function has run, and the journal may not know
] as const;

/** One effect. */
export interface Receipt {
  stage: (typeof stages)[number];
  /** Began the effect. */
  nonce: string;
  /** Why it did not happen, or the result as JSON, or the result itself if it has no such form. */
  outcome?: { failed?: string; text?: string; value?: unknown };
}

const rank = (receipt: Receipt) => stages.indexOf(receipt.stage);
const size = ({ outcome }: Receipt) => (outcome?.value === undefined ? (outcome?.text?.length ?? 0) : valueCharacters);

/** The receipts of one client. They outlive claims: the next owner may be this client again. */
export class Receipts {
  readonly #kept = new Map<string, Receipt>(); // the oldest first
  readonly #running = new Map<string, { receipt: Receipt; ended: Promise<unknown> }>();
  #characters = 0;

  /** Lends the receipt of an effect. Waits for a call that records the effect, and for some time for one that runs it. */
  async use<T>(effect: string, work: (receipt: Receipt) => Promise<T>): Promise<T> {
    const end = performance.now() + patience;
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

  #take(effect: string): Receipt | undefined {
    const receipt = this.#kept.get(effect);
    this.#kept.delete(effect);
    if (receipt) this.#characters -= size(receipt);
    return receipt;
  }

  /** Keeps a receipt. At the bounds the oldest of the lowest stage goes; its policy then decides, as after a crash. */
  #keep(effect: string, receipt: Receipt): void {
    const other = this.#take(effect);
    const better = other && rank(other) > rank(receipt) ? other : receipt;
    this.#kept.set(effect, better);
    this.#characters += size(better);
    while (this.#kept.size > mostReceipts || (this.#characters > mostCharacters && this.#kept.size > 1)) {
      this.#take([...this.#kept].reduce((a, b) => (rank(b[1]) < rank(a[1]) ? b : a))[0]);
    }
  }
}

/** Waits for a promise, but only for some ms. */
function within(promise: Promise<unknown>, ms: number): Promise<unknown> {
  let timer: ReturnType<typeof setTimeout>;
  const over = new Promise((resolve) => {
    timer = setTimeout(resolve, ms);
  });
  return Promise.race([promise, over]).finally(() => clearTimeout(timer));
}
