// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Calls to models, tools and services that survive failures on the other side.

import { NotDone } from "./effect.js";
import { HawserError, invalid } from "./errors.js";
import { waiting } from "./health.js";
import { sleep } from "./http.js";
import { causes, isBusy, notExecuted, retryAfterMs, statusOf, verdict } from "./transient.js";

/** How to call a target. */
export interface CallPolicyOptions {
  /** Says that a call may happen twice. Otherwise it is repeated only if the target says that nothing happened. */
  idempotent?: boolean;
  /** How often a call is made at most; 5. */
  attempts?: number;
  /** About so many ms lie before the second attempt, and up to three times as many before later ones; 1000. */
  pause?: number;
  /** ms for an attempt; 30,000. */
  timeout?: number;
  /** Attempts at a time, while others wait; 64. */
  concurrent?: number;
  /** Attempts that begin in a second, while others wait; without a limit by default. */
  perSecond?: number;
}

const failures = 5; // in a row, which open the breaker
const openFor = 3000;
const mostPauses = 3; // a pause grows to so many times the first
const mostAsked = 60_000; // ms of a Retry-After
const mostTimer = 2 ** 31 - 1;
const look = 20; // ms between two looks for a free place

/** Retries, a breaker, a timeout and limits for the calls to one target. Keep one for each target. */
export class CallPolicy {
  /** Names what is called, in errors. */
  readonly target: string;
  /** @internal */
  readonly options: Required<CallPolicyOptions>;
  #running = 0;
  #failures = 0;
  #next = 0;
  #openUntil = 0;
  /** The one attempt that decides about an open breaker is under way. */
  #isTrying = false;

  /** Makes a policy whose breaker is closed. */
  constructor(target: string, options: CallPolicyOptions = {}) {
    const { idempotent = false, attempts = 5, pause = 1000, timeout = 30_000, concurrent = 64 } = options;
    const limits = { attempts, timeout, concurrent, perSecond: options.perSecond ?? Number.POSITIVE_INFINITY };
    for (const [name, limit] of Object.entries(limits)) if (!(limit > 0)) throw invalid(`${name} must be above 0, not ${limit}`);
    if (!(pause >= 0)) throw invalid(`pause must be a number of ms from 0 on, not ${pause}`);
    this.target = target;
    this.options = { ...limits, idempotent, pause };
  }

  /**
   * Calls `work`, again if it fails or returns a `Response` that says "later". Pass the signal on: it aborts at
   * the timeout. Trouble of the target ends in the error `call_failed`, after which `Hawser.run` repeats the
   * step. Permanent errors are thrown as they are: `NotDone`, a status such as 401, a bug such as a
   * `TypeError`, and an error with `transient: false`.
   */
  async call<T>(work: (signal: AbortSignal) => Promise<T> | T, options: { signal?: AbortSignal } = {}): Promise<T> {
    const repeat = () => this.#repeat(work, options.signal);
    return Number.isFinite(this.options.timeout) ? waiting(repeat) : repeat();
  }

  async #repeat<T>(work: (signal: AbortSignal) => Promise<T> | T, signal: AbortSignal | undefined): Promise<T> {
    let last: unknown;
    for (let made = 1; ; made++) {
      const isTrial = await this.#enter(made - 1, last, signal);
      let isWell: boolean | undefined; // a cancelled attempt says nothing
      try {
        const result = await this.#attempt(work, signal);
        isWell = true;
        return result;
      } catch (error) {
        signal?.throwIfAborted();
        last = error;
        isWell = isPermanent(error);
        if (isWell) throw error;
      } finally {
        this.#leave(isTrial, isWell);
      }
      if (made >= this.options.attempts || !this.mayRepeat(last)) throw this.#failure(made, last);
      const backoff = this.options.pause * Math.min(made, mostPauses) * (0.5 + Math.random());
      await sleep(Math.max(backoff, Math.min(retryAfterMs(last), mostAsked)), signal);
    }
  }

  /** @internal */
  mayRepeat(error: unknown): boolean {
    return this.options.idempotent || causes(error).some((cause) => cause.transient || notExecuted.includes(statusOf(cause)));
  }

  /** Ends at the timeout, also if `work` ignores its signal. */
  async #attempt<T>(work: (signal: AbortSignal) => Promise<T> | T, outer: AbortSignal | undefined): Promise<T> {
    const { timeout } = this.options;
    const late = new AbortController();
    const reason = () => new DOMException(`no answer within the policy's timeout of ${timeout} ms`, "TimeoutError");
    const timer = setTimeout(() => late.abort(reason()), Math.min(timeout, mostTimer));
    const signal = outer ? AbortSignal.any([outer, late.signal]) : late.signal;
    try {
      return await unlessAborted(
        checked(() => work(signal)),
        signal,
      );
    } finally {
      clearTimeout(timer);
    }
  }

  #failure(attempts: number, last: unknown, why = ""): HawserError {
    const reasons = [attempts > 0 && String(last), why].filter(Boolean).join("; ");
    const detail = `call to ${this.target} (attempts: ${attempts}): ${reasons}`;
    return new HawserError({ code: "call_failed", retry: "backoff", detail, attempts }, { cause: last });
  }

  /** Waits for a place within the limits, and reports whether this attempt decides about the breaker. */
  async #enter(made: number, last: unknown, signal: AbortSignal | undefined): Promise<boolean> {
    for (;;) {
      signal?.throwIfAborted();
      const now = performance.now();
      const isOpen = this.#failures >= failures;
      if (isOpen && (now < this.#openUntil || this.#isTrying)) throw this.#failure(made, last, "the breaker is open");
      if (this.#running < this.options.concurrent && now >= this.#next) {
        this.#running++;
        this.#next = now + 1000 / this.options.perSecond;
        this.#isTrying ||= isOpen;
        return isOpen;
      }
      await sleep(now < this.#next ? this.#next - now : look, signal);
    }
  }

  #leave(isTrial: boolean, isWell: boolean | undefined): void {
    this.#running--;
    if (isTrial) this.#isTrying = false;
    if (isWell === undefined) return;
    this.#failures = isWell ? 0 : this.#failures + 1;
    this.#openUntil = performance.now() + openFor;
  }
}

/** Returns what `work` returns, except a response whose status says "later". */
export async function checked<T>(work: () => Promise<T> | T): Promise<T> {
  const result = await work();
  if (!(result instanceof Response && isBusy(result.status))) return result;
  result.body?.cancel().catch(() => {});
  throw Object.assign(new Error(`HTTP ${result.status}`), { response: result });
}

/** Waits for a promise, but no longer than until a signal aborts. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const stop = () => reject(signal.reason);
    signal.addEventListener("abort", stop, { once: true });
    if (signal.aborted) stop();
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", stop));
  });
}

/** Reports whether an error says that the target is well, and that another attempt would fail too. */
export function isPermanent(error: unknown): boolean {
  const isBug = error instanceof TypeError || error instanceof ReferenceError || error instanceof RangeError;
  return error instanceof NotDone || !(verdict(error) ?? !isBug);
}
