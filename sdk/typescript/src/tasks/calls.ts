// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Retries, timeouts and circuit breakers for calls to models, tools and services.

import { HawserError, invalid, NotDone } from "../base/errors.js";
import { causes, isBusy, notExecuted, retryAfterMs, statusOf, verdict } from "../base/transient.js";
import { sleep, unlessAborted } from "./waits.js";
import { waiting } from "./watched.js";

/** Options for a `CallPolicy`. */
export interface CallPolicyOptions {
  /**
   * Whether a call may safely happen twice. If false, it is retried only if the target reports that
   * it did nothing.
   */
  idempotent?: boolean;
  /** The maximum number of attempts. Default: 5. */
  attempts?: number;
  /**
   * The approximate delay in ms before the second attempt. Later delays are up to three times as
   * long. Default: 1000.
   */
  pause?: number;
  /** The timeout of one attempt, in ms. Default: 30,000. */
  timeout?: number;
  /** The maximum number of concurrent attempts. Further attempts wait. Default: 64. */
  concurrent?: number;
  /**
   * The maximum number of attempts that start per second. Further attempts wait. Default: no limit.
   */
  perSecond?: number;
}

const breakerThreshold = 5; // consecutive failures that open the breaker
const openFor = 3000;
const maxBackoffFactor = 3; // maximum delay, as a multiple of the first
const maxRequestedDelay = 60_000; // longest Retry-After that is honored, in ms
const maxTimer = 2 ** 31 - 1;
const pollInterval = 20; // ms between checks for a free slot

/**
 * Retries, a circuit breaker, a timeout and rate limits for calls to one target. Reuse one policy
 * per target.
 */
export class CallPolicy {
  /** The name of the target, for error messages. */
  readonly target: string;
  /** @internal */
  readonly options: Required<CallPolicyOptions>;
  #running = 0;
  #failures = 0;
  #next = 0;
  #openUntil = 0;
  /** Whether the trial attempt of a half-open breaker is in flight. */
  #isTrialRunning = false;

  /** Creates a policy with a closed breaker. */
  constructor(target: string, options: CallPolicyOptions = {}) {
    const { idempotent = false, attempts = 5, pause = 1000, timeout = 30_000, concurrent = 64 } = options;
    const limits = { attempts, timeout, concurrent, perSecond: options.perSecond ?? Number.POSITIVE_INFINITY };
    for (const [name, limit] of Object.entries(limits))
      if (!(limit > 0)) throw invalid(`${name} must be greater than 0, not ${limit}`);
    if (!(pause >= 0)) throw invalid(`pause must be a non-negative number of ms, not ${pause}`);
    this.target = target;
    this.options = { ...limits, idempotent, pause };
  }

  /**
   * Calls `work`, and retries if it fails or returns a `Response` with a retryable status. Pass the
   * signal on: it aborts at the timeout. If the target keeps failing, `call` throws `call_failed`,
   * and `Hawser.run` then retries the step. Permanent errors are rethrown unchanged: `NotDone`, a
   * status such as 401, a bug such as a `TypeError`, and an error with `transient: false`.
   */
  async call<T>(work: (signal: AbortSignal) => Promise<T> | T, options: { signal?: AbortSignal } = {}): Promise<T> {
    const repeat = () => this.#repeat(work, options.signal);
    return Number.isFinite(this.options.timeout) ? waiting(repeat) : repeat();
  }

  async #repeat<T>(work: (signal: AbortSignal) => Promise<T> | T, signal: AbortSignal | undefined): Promise<T> {
    let last: unknown;
    for (let made = 1; ; made++) {
      const isTrial = await this.#enter(made - 1, last, signal);
      let isHealthy: boolean | undefined; // stays undefined for a cancelled attempt
      try {
        const result = await this.#attempt(work, signal);
        isHealthy = true;
        return result;
      } catch (error) {
        signal?.throwIfAborted();
        last = error;
        isHealthy = isPermanent(error);
        if (isHealthy) throw error;
      } finally {
        this.#leave(isTrial, isHealthy);
      }
      if (made >= this.options.attempts || !this.mayRepeat(last)) throw this.#failure(made, last);
      const backoff = this.options.pause * Math.min(made, maxBackoffFactor) * (0.5 + Math.random());
      await sleep(Math.max(backoff, Math.min(retryAfterMs(last), maxRequestedDelay)), signal);
    }
  }

  /** @internal */
  mayRepeat(error: unknown): boolean {
    return this.options.idempotent || causes(error).some((cause) => cause.transient || notExecuted.includes(statusOf(cause)));
  }

  /** Runs one attempt, and rejects at the timeout even if `work` ignores its signal. */
  async #attempt<T>(work: (signal: AbortSignal) => Promise<T> | T, outer: AbortSignal | undefined): Promise<T> {
    const { timeout } = this.options;
    const late = new AbortController();
    const reason = () => new DOMException(`no response within the policy's timeout of ${timeout} ms`, "TimeoutError");
    const timer = setTimeout(() => late.abort(reason()), Math.min(timeout, maxTimer));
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

  /**
   * Waits until the concurrency and rate limits allow another attempt. Reports whether the attempt
   * is the trial call of a half-open circuit breaker.
   */
  async #enter(made: number, last: unknown, signal: AbortSignal | undefined): Promise<boolean> {
    for (;;) {
      signal?.throwIfAborted();
      const now = performance.now();
      const isOpen = this.#failures >= breakerThreshold;
      if (isOpen && (now < this.#openUntil || this.#isTrialRunning))
        throw this.#failure(made, last, "the circuit breaker is open");
      if (this.#running < this.options.concurrent && now >= this.#next) {
        this.#running++;
        this.#next = now + 1000 / this.options.perSecond;
        this.#isTrialRunning ||= isOpen;
        return isOpen;
      }
      await sleep(now < this.#next ? this.#next - now : pollInterval, signal);
    }
  }

  #leave(isTrial: boolean, isHealthy: boolean | undefined): void {
    this.#running--;
    if (isTrial) this.#isTrialRunning = false;
    if (isHealthy === undefined) return;
    this.#failures = isHealthy ? 0 : this.#failures + 1;
    this.#openUntil = performance.now() + openFor;
  }
}

/** Returns the result of `work`, but throws if it is a response with a retryable status. */
export async function checked<T>(work: () => Promise<T> | T): Promise<T> {
  const result = await work();
  if (!(result instanceof Response && isBusy(result.status))) return result;
  result.body?.cancel().catch(() => {});
  throw Object.assign(new Error(`HTTP ${result.status}`), { response: result });
}

/** Reports whether an error means that the target is healthy and a retry would fail too. */
export function isPermanent(error: unknown): boolean {
  const isBug = error instanceof TypeError || error instanceof ReferenceError || error instanceof RangeError;
  return error instanceof NotDone || !(verdict(error) ?? !isBug);
}
