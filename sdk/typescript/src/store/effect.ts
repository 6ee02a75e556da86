// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Effects: external calls that must not happen twice.

import { random } from "../base/bytes.js";
import { HawserError, hasCode, invalid, NotDone } from "../base/errors.js";
import { upgradeAdvice } from "../base/old-node.js";
import type { Recorded } from "../codec/recorded.js";
import { decodeResult, encodeResult, readResult } from "../codec/result.js";
import { stringify } from "../codec/state.js";
import { sleep } from "../tasks/waits.js";
import type { Handle } from "./handle.js";
import { payloadOf } from "./message.js";
import { type Receipt, Receipts } from "./receipt.js";
import { EffectStream } from "./turn-stream.js";

/** How long to retry recording an outcome while the cluster is unavailable, in ms. */
const recordTimeout = 300_000;
const maxResult = 16 << 20;
const maxReason = 256;
/** The marker that the journal stores in place of a result that cannot be kept. */
const notKept = "hawser: this effect has happened, and its result is not kept";
/** Maps each client to its local records of the effects that it has attempted. */
const receipts = new WeakMap<object, Receipts>();

/** Options for an effect. */
export interface EffectOptions {
  /**
   * What to do if a process died during the call. `retry` calls again with the same key, `skip`
   * continues without the call, and `ask`, the default, throws until the effect is resolved.
   */
  onUnknown?: "ask" | "retry" | "skip";
  /** A human-readable description. */
  description?: string;
  /** The input of the call. A different input under the same id is rejected. */
  input?: unknown;
}

/** The options of an effect whose result is converted. */
export interface ParsedEffectOptions<T, R = unknown> extends EffectOptions {
  /** Converts or checks the recorded result, such as the `parse` of a schema. If it throws, the effect stays recorded. */
  parse: (recorded: Recorded<T>) => R;
}

/** The options of any overload of `effect`. */
export type AnyEffectOptions = EffectOptions & { parse?: (recorded: never) => unknown };

/** Maps each error with the code `effect_unknown` to its effect. */
export const unknownEffects = new WeakMap<object, { agent: Handle; id: string }>();

/** The outcome of an effect, as determined by an operator or a program. */
export interface Resolution {
  /** How you determined the outcome. */
  reason: string;
  /** The result of an effect that is done. */
  result?: unknown;
  /** Resolves the effect although the process that began it still owns the agent. */
  force?: boolean;
  /**
   * The attempt whose outcome you determined, counted from 1. By default, the call first reads the current
   * attempt. The call throws `refused` if another attempt has begun.
   */
  attempt?: number;
}

/** Returns the number of an effect's current attempt. */
export async function currentAttempt(agent: Handle, id: string): Promise<number | undefined> {
  const answer = await agent.db.call("GET", `effects/${agent.name}`, { query: { id } });
  return (answer.json() as { effects: { attempts: number }[] }).effects[0]?.attempts;
}

/** Converts a resolution to its request body. */
export function resolutionOf(state: string, { reason, result, force }: Resolution): object {
  if (result === undefined) return { reason, force };
  if (state !== "done") throw invalid(`a result is allowed only if the effect is "done", not ${JSON.stringify(state)}`);
  const text = encodeResult(result);
  if (text === undefined) throw invalid("cannot store the result; pass a JSON serializable value");
  return { reason, force, result: text };
}

/** The journal entry of an effect. */
interface Effect {
  /** Whether the caller should now run the effect's function. */
  run: boolean;
  key: string;
  state: "open" | "done" | "failed" | "retry";
  reason: string;
  begun_at: string;
  result?: string;
  result_base64?: string;
}

/** Returns an effect's recorded result, and makes the call first if the journal has none. */
export async function runOnce(
  agent: Handle,
  id: string,
  call: (key: string) => unknown,
  options: AnyEffectOptions,
): Promise<unknown> {
  if (typeof call !== "function") {
    throw new TypeError(
      `effect ${JSON.stringify(id)} requires a function: write effect(id, () => pay(order)), not effect(id, pay(order))`,
    );
  }
  const own = receipts.get(agent.db) ?? new Receipts();
  receipts.set(agent.db, own);
  const result = await own.use(JSON.stringify([agent.name, id]), (receipt) => new Attempt(agent, id, options, receipt).run(call));
  try {
    return options.parse ? await options.parse(result as never) : result;
  } catch (cause) {
    throw invalid(`effect ${JSON.stringify(id)} of ${agent.name} was executed, but parse rejected its result: ${cause}`, cause);
  }
}

/**
 * The progress of an effect. `open` means that its outcome is not recorded, and that another attempt can continue it.
 * `unknown` means that its outcome is not recorded, and that it waits for a resolution.
 */
export type EffectStatus = "not begun" | "open" | "unknown" | "done" | "failed";

/** Returns the progress of an effect that is not in flight, without beginning it. */
export async function effectStatus(agent: Handle, id: string): Promise<EffectStatus> {
  const answer = await agent.db.call("GET", `effects/${agent.name}`, { query: { id } }).catch((error) => {
    if (!hasCode(error, "not_found")) throw error;
  });
  const [effect] = (answer?.json() as { effects: (Effect & { policy: string })[] } | undefined)?.effects ?? [];
  if (!effect || effect.state === "retry") return "not begun";
  if (effect.state !== "open") return effect.state;
  const canContinue = effect.policy !== "ask" || receipts.get(agent.db)?.has(JSON.stringify([agent.name, id]));
  return canContinue ? "open" : "unknown";
}

/** One attempt at an effect. */
class Attempt {
  readonly #agent: Handle;
  readonly #id: string;
  readonly #options: EffectOptions;
  readonly #receipt: Receipt;
  /**
   * The fence that the agent had when this attempt began. The effect's outcome is recorded with it,
   * even if the claim has ended by then.
   */
  readonly #fence: Record<string, string>;

  constructor(agent: Handle, id: string, options: EffectOptions, receipt: Receipt) {
    this.#agent = agent;
    this.#id = id;
    this.#options = options;
    this.#receipt = receipt;
    this.#fence = agent.fence();
  }

  async run(call: (key: string) => unknown): Promise<unknown> {
    const receipt = this.#receipt;
    let known: Effect;
    try {
      known = await this.#begin();
      if (!known.run) return this.#recall(known);
    } catch (error) {
      if (!hasCode(error, "effect_result_gone")) throw error;
      if (receipt.stage === "not kept") return this.#result();
      receipt.stage = "nothing";
      throw error;
    }
    this.#agent.fence(); // throws if this process has stalled and lost its claim since it began the effect
    receipt.stage = "nothing";
    const output = new EffectStream(this.#agent, this.#id);
    let value: unknown;
    try {
      value = await output.call(() => call(known.key));
    } catch (error) {
      if (error instanceof NotDone) await this.#record({ failed: reasonOf(error) });
      throw error;
    }
    const text = encodeResult(value);
    await this.#record(text === undefined ? { value } : { text });
    output.commit();
    return this.#result();
  }

  /** Begins the effect, after recording any outcome that an earlier attempt failed to record. */
  async #begin(): Promise<Effect> {
    const receipt = this.#receipt;
    const { onUnknown, description, input } = this.#options;
    const body = input === undefined ? "" : stringify(input, "input");
    if (receipt.stage === "not recorded") {
      await this.#finish().catch((error) => {
        if (!hasCode(error, "request_mismatch", "not_found", "invalid")) throw error;
        receipt.stage = "nothing"; // discard the local outcome: the journal has a different one, or will never accept this one
      });
    }
    if (receipt.stage !== "not called") receipt.nonce = random(16); // a retry before the function has run keeps its nonce, so that the journal recognizes the earlier request
    if (receipt.stage === "nothing") Object.assign(receipt, { stage: "not called", outcome: {} });
    const headers = { ...this.#headers(), "Hawser-Instance": this.#agent.db.instance };
    const query = { id: this.#id, policy: onUnknown, description };
    const { db, name, admit } = this.#agent;
    const known = (await db.call("POST", `effects/${name}`, { query, headers, body, write: true, admit })).json() as Effect;
    if (known.run) Object.assign(receipt, { stage: "not called", outcome: {} });
    else if (receipt.stage === "not called") receipt.stage = "nothing";
    return known;
  }

  /**
   * Returns the recorded result of an effect, or throws an error that explains why there is none.
   */
  #recall(effect: Effect): unknown {
    if (effect.result === notKept) {
      // Old journals store the placeholder as a result.
      throw this.#error(
        "effect_result_gone",
        "was executed and will not run again, but its result could not be stored; continue without the result",
      );
    }
    if (effect.state === "done") return readResult(payloadOf(effect.result, effect.result_base64));
    if (effect.state === "failed")
      throw this.#error("effect_failed", `is recorded as failed and will not run again: ${effect.reason}`, effect.reason);
    const code = this.#options.onUnknown === "skip" ? "effect_skipped" : "effect_unknown";
    const error = this.#error(code, `began at ${effect.begun_at}, and its outcome is unknown`);
    if (code === "effect_unknown") unknownEffects.set(error, { agent: this.#agent, id: this.#id });
    throw error;
  }

  /**
   * Returns the result of this process's call, in the form in which other processes would get it.
   */
  #result(): unknown {
    const { text, value } = this.#receipt.outcome ?? {};
    if (isStream(value)) this.#receipt.stage = "nothing"; // do not keep a stream for a retry of the step, which would find it already consumed
    return text === undefined ? value : decodeResult(text);
  }

  /** Records an outcome, and retries while the cluster is unavailable. */
  async #record(outcome: Receipt["outcome"]): Promise<void> {
    Object.assign(this.#receipt, { stage: "not recorded", outcome });
    const end = performance.now() + recordTimeout;
    for (;;) {
      try {
        return await this.#finish();
      } catch (error) {
        const passes = error instanceof HawserError && (error.retry !== "never" || hasCode(error, "deadline", "canceled"));
        if (!passes || performance.now() >= end) throw error;
        await sleep(100);
      }
    }
  }

  /**
   * Sends the outcome to the journal. A result that is too long or has no JSON form is recorded as not kept. For one
   * that is too long, this method then throws the error that later attempts get.
   */
  async #finish(): Promise<void> {
    const { failed, text } = this.#receipt.outcome ?? {};
    const put = (body: string) =>
      this.#agent.db.call("PUT", `effects/${this.#agent.name}`, {
        query: { id: this.#id, failed },
        headers: this.#headers(),
        body,
      });
    const size = text === undefined ? 0 : new TextEncoder().encode(text).length;
    let remedy = `the limit is ${maxResult}; store it elsewhere and return its location`;
    if (failed || (text !== undefined && size <= maxResult)) {
      try {
        await put(text ?? "");
        this.#receipt.stage = "nothing";
        return;
      } catch (error) {
        if (!hasCode(error, "too_large")) throw error; // the limit is lower below feature level 11
        remedy = `the cluster refused it: ${error.message}. ${upgradeAdvice}`;
      }
    }
    await put(notKept);
    this.#receipt.stage = text === undefined ? "not kept" : "nothing";
    if (text === undefined) return;
    throw this.#error(
      "effect_result_gone",
      `was executed and will not run again, but its result has ${size} bytes, and ${remedy}`,
    );
  }

  #error(code: string, detail: string, reason = ""): HawserError {
    return new HawserError({
      code,
      retry: "never",
      reason,
      detail: `effect ${JSON.stringify(this.#id)} of ${this.#agent.name} ${detail}`,
    });
  }

  #headers(): Record<string, string> {
    return { ...this.#fence, "Idempotency-Key": this.#receipt.nonce };
  }
}

/** Reports whether a value can be read only once. */
function isStream(value: unknown): boolean {
  const object = Object(value);
  return Symbol.asyncIterator in object || (Symbol.iterator in object && typeof object.next === "function");
}

/**
 * Returns an error's message, truncated and without control characters, so that a node accepts it.
 */
function reasonOf(error: Error): string {
  const text = error.message.replace(/\p{C}/gu, " ");
  const { read } = new TextEncoder().encodeInto(text, new Uint8Array(maxReason));
  return text.slice(0, read).trim() || "it did not happen";
}
