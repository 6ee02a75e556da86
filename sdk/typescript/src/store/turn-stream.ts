// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Assigns the values that a step streams to its turn, or to one of its effects.

import type { AsyncLocalStorage } from "node:async_hooks";
import { random } from "../base/bytes.js";
import { hasCode } from "../base/errors.js";
import { builtin } from "../base/runtime.js";
import type { Handle, OwnedHandle } from "./handle.js";
import { encodeChunk, Halves, StreamWriter } from "./stream-writer.js";

const streamedLabel = "hawser.streamed"; // a save with this label commits the chunks of the attempt that the label names

/** The effect in whose function the caller runs. It is undefined in a runtime without `node:async_hooks`. */
const currentEffect: AsyncLocalStorage<EffectStream> | undefined =
  builtin && new (builtin("node:async_hooks").AsyncLocalStorage)();
/** Maps each agent handle to its effects in flight. It is used only if `currentEffect` is undefined. */
const runningEffects = new WeakMap<object, Set<EffectStream>>();
/** Maps each claim to the writer that its turns share. */
const writers = new WeakMap<OwnedHandle, StreamWriter>();

/**
 * The chunks that an effect's function streams during one call. They form a separate step of the
 * output stream, so that they stay valid when the agent's step is repeated, which does not repeat
 * the effect.
 */
export class EffectStream {
  /** Whether the effect's function is running. */
  isRunning = false;
  /** Joins the surrogate pairs in the effect's strings. */
  readonly halves = new Halves();
  /** The handle whose journal has the effect. */
  readonly agent: Handle;
  readonly id: string;
  /**
   * Maps each stream writer that has chunks from this call of the effect to the attempt id of those
   * chunks.
   */
  readonly #attempts = new Map<StreamWriter, string>();

  constructor(agent: Handle, id: string) {
    this.agent = agent;
    this.id = id;
  }

  /** Queues an encoded value. */
  add(writer: StreamWriter, value: string): void {
    const known = this.#attempts.get(writer);
    const attempt = known ?? random(8);
    this.#attempts.set(writer, attempt);
    writer.add({ step: this.id, attempt, value });
    if (!known) writer.hurry();
  }

  /**
   * Calls the effect's function, and waits until the node has stored the chunks that it streamed,
   * before the caller records the outcome. A streaming error fails the step, but not the effect,
   * because the external call has already happened.
   */
  async call(work: () => unknown): Promise<unknown> {
    const { agent } = this;
    const running = currentEffect ? undefined : (runningEffects.get(agent) ?? new Set());
    if (running) runningEffects.set(agent, running.add(this));
    this.isRunning = true;
    try {
      const result = await (currentEffect ? currentEffect.run(this, work) : work());
      const [rest, writer] = [this.halves.end(), [...this.#attempts.keys()].at(-1)];
      if (rest && writer) this.add(writer, encodeChunk(rest));
      return result;
    } catch (error) {
      for (const writer of this.#attempts.keys()) writer.add({ step: this.id, reset: true });
      throw error;
    } finally {
      this.isRunning = false;
      running?.delete(this);
      for (const writer of this.#attempts.keys()) await writer.flush().catch(() => {});
    }
  }

  /** Notifies readers that the effect is recorded. */
  commit(): void {
    for (const writer of this.#attempts.keys()) writer.add({ step: this.id, commit: true });
  }
}

/** The chunks of one turn. */
export class TurnStream {
  /**
   * Whether the turn continues without its chunks if the stream is full. Otherwise the step fails. `serve` sets it,
   * because `serve` would repeat the step, with all of its calls, until the stream's events expire.
   */
  dropsIfFull = false;
  /** Whether the turn has found the stream full, and streams nothing more. */
  #isDropping = false;
  readonly #own: OwnedHandle;
  readonly #warn: (message: string) => void;
  /**
   * The effect, if any, from whose function this agent's run was started. The chunks of the agent's
   * turns do not belong to that effect.
   */
  readonly #outerEffect = currentEffect?.getStore();
  /** The writer of the output stream. It is undefined until this turn streams its first value. */
  #writer: StreamWriter | undefined;
  /**
   * The attempt id of the chunks that were streamed since the last save. It is empty if there are
   * none.
   */
  #attempt = "";
  /**
   * The save in flight, and the values that were streamed while it runs. They are held back until
   * it ends, so that this save does not commit them.
   */
  #saving: { done: Promise<unknown>; values: string[] } | undefined;
  readonly #halves = new Halves();
  #isClosed = false;

  constructor(own: OwnedHandle, warn: (message: string) => void) {
    this.#own = own;
    this.#warn = warn;
  }

  /**
   * Queues a value for the output stream synchronously. The returned promise stays pending while
   * too many bytes are unsent.
   */
  async add(given: unknown): Promise<void> {
    const effect = this.effect();
    const value = encodeChunk((effect?.halves ?? this.#halves).feed(given));
    if (this.#isClosed && !effect) return; // drop a value that leftover work streams after its step has ended
    this.#own.check();
    if (this.#isDropping) return;
    this.#writer ??= this.#usableWriter();
    const writer = this.#writer;
    try {
      writer.check();
      if (effect) effect.add(writer, value);
      else if (this.#saving) {
        this.#saving.values.push(value);
        await this.#saving.done;
      } else this.#addToTurn(value);
      await writer.drain();
    } catch (error) {
      await this.#drop(error);
    }
  }

  /** Waits until the node has stored the chunks so far, or the turn has dropped them. */
  async #flush(): Promise<void> {
    await this.#writer?.flush().catch((error) => this.#drop(error));
  }

  /** Withdraws the unsaved chunks if the error reports a full stream that the turn tolerates. It throws any other error. */
  async #drop(error: unknown): Promise<void> {
    if (!this.dropsIfFull || !hasCode(error, "storage_full")) throw error;
    if (!this.#isDropping) this.#warn(`the step continues without streaming: ${error.detail}`);
    this.#isDropping = true;
    await this.discard();
  }

  #addToTurn(value: string): void {
    if (this.#isDropping) return;
    const isFirst = !this.#attempt;
    this.#attempt ||= random(8);
    this.#writer?.add({ attempt: this.#attempt, value });
    if (isFirst) this.#writer?.hurry();
  }

  /** Returns the effect of this turn in whose function the caller runs, or `undefined` if the caller is the step itself. */
  effect(): EffectStream | undefined {
    const effect = currentEffect ? currentEffect.getStore() : [...(runningEffects.get(this.#own) ?? [])].at(-1);
    return effect?.isRunning && effect !== this.#outerEffect ? effect : undefined;
  }

  /** Returns the writer that the turns of the claim share, and replaces it if it has failed. */
  #usableWriter(): StreamWriter {
    const known = writers.get(this.#own);
    const writer = known && !known.hasFailed ? known : new StreamWriter(this.#own, this.#warn);
    writers.set(this.#own, writer);
    return writer;
  }

  /**
   * Waits until the node has stored the chunks streamed so far, and then calls `save` with the
   * labels that make the save commit those chunks.
   */
  async commit(save: (labels: Record<string, string>) => Promise<void>): Promise<void> {
    const values: string[] = [];
    const saved = (async () => {
      if (this.#writer) await this.#flush();
      await save(this.#attempt ? { [streamedLabel]: this.#attempt } : {});
      this.#attempt = "";
    })().finally(() => {
      this.#saving = undefined;
      for (const value of values) this.#addToTurn(value);
    });
    this.#saving = { done: saved.catch(() => {}), values };
    return saved;
  }

  /** Ends the output of a step that has succeeded. It throws if the node has rejected a chunk. */
  async close(): Promise<void> {
    const rest = this.#halves.end();
    if (rest && !this.#isClosed) this.#addToTurn(encodeChunk(rest));
    this.#isClosed = true;
    await this.#flush();
  }

  /** Ends the output of a step that has failed, and makes readers discard the chunks since the last save. */
  async reset(): Promise<void> {
    this.#isClosed = true;
    await this.close().catch(() => {});
    await this.discard();
  }

  /**
   * Makes readers discard the chunks since the last save. It ignores errors, because the node also
   * resets the chunks when the claim ends or another attempt streams.
   */
  async discard(): Promise<void> {
    if (!this.#attempt) return;
    this.#attempt = "";
    const writer = this.#usableWriter();
    writer.add({ reset: true });
    await writer.flush().catch(() => {});
  }
}
