// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs an agent in steps, in one process at a time.

import { random } from "../base/bytes.js";
import { HawserError, hasCode, invalid } from "../base/errors.js";
import { scrub } from "../base/scrub.js";
import { type CreateOptions, checkedCreation } from "../base/tags.js";
import { causes, isAbsent, isTransient, retryAfterMs } from "../base/transient.js";
import { finished, isFinished, type Version } from "../base/version.js";
import type { IfChanged, Recorded } from "../codec/recorded.js";
import { decodeState, isBlank, restore } from "../codec/schema.js";
import { type Encoded, encode } from "../codec/state.js";
import type { UnknownFields } from "../codec/unknown.js";
import type { Hold } from "../leases/lease.js";
import { logLoss, logTakeover } from "../leases/takeover.js";
import { Agent, type Owned, type ReceiveOptions } from "../store/agent.js";
import type { Saving, Sending, Withdrawal } from "../store/batch.js";
import type { AnyEffectOptions, EffectOptions, ParsedEffectOptions } from "../store/effect.js";
import { answers, type Message } from "../store/message.js";
import { poll, type UnknownEffect, unknownEffect } from "../store/resolution.js";
import { TurnStream } from "../store/turn-stream.js";
import { Gate } from "../tasks/gate.js";
import { sleep, unlessAborted } from "../tasks/waits.js";
import { HealthMonitor, type HealthOptions } from "../workers/health.js";
import { checkQuarantine } from "../workers/quarantine.js";
import { reportRetriedError, reportStepError } from "../workers/step-error.js";
import { keepVoting } from "./claimed-votes.js";
import { Conflicts, type StepSave } from "./conflicts.js";
import { preparer, type TxnRequest } from "./prepare.js";
import { answerTo, Questions } from "./question.js";
import { StepAttempt, type StepHistory } from "./step-attempt.js";
import { StepCommits } from "./step-commits.js";
import { StepWarnings, skippedCommit } from "./step-warnings.js";
import { type NewVersions, type TransactOnceOptions, type TransactOptions, type TransactResult, transact } from "./transact.js";
import { overtaken, Voter } from "./votes.js";

export { isTransient };

/**
 * The max number of a client's agents that start at once. Each start opens a connection, and a
 * thousand handshakes at once would delay the renewals of the running agents.
 */
const maxStarting = 64;
const startGates = new WeakMap<object, Gate>();

/** Waits until another agent of a client may start, and returns the function that ends that start. */
function beginStart(db: object, signal: AbortSignal | undefined): Promise<() => void> {
  const gate = startGates.get(db) ?? new Gate(maxStarting);
  startGates.set(db, gate);
  return gate.enter(signal);
}

/**
 * The max number of requests with which a client's retried steps read messages, begin effects or save at once.
 * After a model's outage, each of a thousand agents would otherwise open a connection, and the handshakes would
 * make their calls fail again. No place is held while the program's own code runs.
 */
const maxRetryRequests = 64;
const retryGates = new WeakMap<object, Gate>();

/** Waits until a retried step may send a request, and returns the function that frees its place. */
function admitRetry(own: Owned, cancel: AbortSignal | undefined): Promise<() => void> {
  const gate = retryGates.get(own.db) ?? new Gate(maxRetryRequests);
  retryGates.set(own.db, gate);
  // Each wait has its own signal, because Node.js warns about more than 10 listeners on one.
  return gate.enter(AbortSignal.any(cancel ? [own.signal, cancel] : [own.signal]));
}

/** The type of `done`. */
export interface Done {
  /** Marks the agent as done. */
  readonly done: true;
}

/** The value that a step returns to finish the agent. */
export const done: Done = { done: true }; // not a unique symbol, which would lose its type in async functions

/** One step of an agent: it changes `turn.state`, and returns `done` after the last one. */
// biome-ignore lint/suspicious/noConfusingVoidType: a step returns nothing if the agent should continue
export type Step<S> = (turn: Turn<S>) => Promise<Done | void> | Done | void;

/** Options for `Hawser.run`. */
export interface RunOptions<S> extends HealthOptions {
  /** The initial state of a new agent. */
  start: S;
  /**
   * Validates a loaded state, for example with a schema's `parse`. If it throws, the agent is left
   * unchanged for another build. Stored fields that it drops are kept in the saved state.
   */
  parse?: (state: unknown) => S;
  /**
   * Validates a restored state. If it throws or returns false, the agent rolls back to the newest
   * version that passes.
   */
  check?: (state: NoInfer<S>) => unknown;
  /**
   * Votes in transactions (`Hawser.transact`), between steps and while a step waits. It changes a copy of the state
   * or returns the next state, or throws `VoteNo`. It may be called more than once, also on a state that never
   * commits, and must change nothing else.
   */
  // biome-ignore lint/suspicious/noConfusingVoidType: `prepare` returns nothing if it changes the state in place
  prepare?: (state: NoInfer<S>, request: TxnRequest) => Promise<NoInfer<S> | void> | NoInfer<S> | void;
  /**
   * Stores each vote, for a `prepare` that calls a service. `prepare` then sees no state of an undecided transaction,
   * and a yes binds the agent's next owner. The agent votes in one transaction at a time, which is much slower.
   */
  storedVotes?: boolean;
  /**
   * The format of the states that the steps produce, such as `research/2`. A state with another
   * schema is rejected unless `migrations` converts it.
   */
  schema?: string;
  /** Functions that convert states from older formats, keyed by the old schema. */
  migrations?: Record<string, (state: unknown) => unknown>;
  /**
   * The time in ms after a process's last renewal until another process takes over. Default: 3000.
   */
  ttl?: number;
  /**
   * If true, a finished agent stays finished: later calls return its state without running a step.
   */
  once?: boolean;
  /**
   * The time in ms that a step may show no progress before another process takes over. By default
   * the limit adapts to the agent's earlier steps, and is at least 10 minutes during an effect.
   * Saves, messages, the start and end of an effect, and `turn.progress()` count as progress.
   */
  stepLimit?: number;
  /**
   * Reports whether a step that failed with an error may succeed later. Such a step is retried with
   * a backoff of at most 3 s, or after the service's `Retry-After`. The default accepts network
   * errors, timeouts, retryable HTTP statuses, errors with `transient: true`, and a message to an
   * agent that has not started yet.
   */
  isTransient?: (error: unknown) => boolean;
  /**
   * Waits when a step throws `effect_unknown`, and repeats the step after the effect is resolved. By default that error
   * ends `run`, in the owner and then in each standby.
   */
  waitForResolution?: boolean;
  /**
   * Called with a message when `run` waits or retries. Without it, only takeovers, waits for a
   * resolution, retries of the output stream, errors of `prepare` and commits that a repeated
   * step has skipped are logged, with `console.warn`.
   */
  log?: (message: string) => void;
  /** Stops the run after the current step, and interrupts a wait for a message. */
  signal?: AbortSignal;
}

const minBackoff = 50;
const maxBackoff = 3000;
const pollEvery = 1000; // ms between two polls of an unknown effect
const maxReason = 80; // max characters of an error message in a health report

/** Thrown when this process may no longer own the agent. */
class OwnershipMoved extends Error {}

/** Thrown to release the claim, so that an effect that began under the claim can be resolved. */
class Reclaim extends Error {}

/** The context of one step. It is valid until the step returns. */
export class Turn<S> {
  /** The agent, under this process's claim. */
  readonly agent: Owned;
  /** Aborts when the agent belongs to another process. Pass it to whatever the step calls. */
  readonly signal: AbortSignal;
  /** @internal Votes while the step waits. */
  voter: Voter | undefined;
  /** @internal Whether the step runs under `serve`. */
  isServed = false;
  /**
   * @internal Whether the step has failed. After a failure, an effect that is still running must
   *   not set a new progress deadline, because the deadline could expire during the pause before
   *   the retry.
   */
  hasFailed = false;
  /** @internal The messages that the next save consumes. */
  readonly consumed: Message[] = [];
  /** @internal The chunks that the step has streamed. */
  readonly output: TurnStream;
  /** @internal The questions that the step has asked since its last save. */
  readonly questions: Questions;
  /** @internal The transactions of this attempt of the step. */
  readonly attempt: StepAttempt;
  /** @internal The labels that an adapter adds to the saves of the step. */
  labels: Record<string, string> = {};
  /** @internal Whether the step's saves record its progress. An adapter clears it for a save that only counts attempts. */
  savesProgress = true;
  /** Whether the step has done nothing yet that a runner can observe, except waiting for its first message. */
  #isOpening = true;
  #announced = 0;
  #state: S;
  readonly #save: (turn: Turn<S>) => Promise<void>;
  readonly #limit: number | undefined;
  readonly #sent: Sending[] = [];
  readonly #withdrawn: Withdrawal[] = [];

  /** @internal */
  constructor(
    own: Owned,
    state: S,
    save: (turn: Turn<S>) => Promise<void>,
    limit: number | undefined,
    warn: (message: string) => void,
    history: StepHistory,
    ensureVersion: () => Promise<void> = async () => {},
  ) {
    this.agent = own;
    this.#state = state;
    this.signal = own.signal;
    this.#save = save;
    this.#limit = limit;
    this.output = new TurnStream(own, warn);
    this.questions = new Questions(own, ensureVersion);
    this.attempt = new StepAttempt(this, history, ensureVersion);
    this.progress();
  }

  /**
   * The state that the step changes. It is saved when the step returns, and unsaved changes are
   * discarded if the step fails.
   */
  get state(): S {
    if (this.voter) this.voter.isExposed = true;
    return this.checkedState;
  }

  /** Replaces the state. */
  set state(state: S) {
    if (this.voter) this.voter.isExposed = true;
    this.checkedState = state;
  }

  /** @internal The state. An access throws if the step has certainly overwritten a transaction. */
  get checkedState(): S {
    this.voter?.read(this.#state);
    return this.#state;
  }

  /** @internal */
  set checkedState(state: S) {
    this.voter?.assign();
    this.#state = state;
  }

  /**
   * Returns the cluster's time in ms since 1970, without a request. Use it for deadlines that the state keeps. A
   * repeated step gets a later time. If a test clock advances while the step's own code runs, the result follows
   * at the step's next wait or request.
   */
  now(): number {
    return Math.floor(this.agent.db.clock.now());
  }

  /** Reports progress, and allows `ms` until the next report. The default is `stepLimit`. */
  progress(ms?: number): void {
    if (this.hasFailed) return;
    this.#announced = ms ?? 0;
    this.agent.hold.detector.progress(ms);
    this.agent.hold.progress(ms ?? this.#limit);
  }

  /**
   * Throws if another process may own the agent by now. Call it in long steps that make no other
   * calls.
   */
  check(): void {
    this.agent.check();
  }

  /**
   * Makes a call that must not happen twice: see `Agent.effect`. Unless `run` has a `stepLimit`, an effect in flight
   * counts as a hang only after 10 minutes or more.
   */
  effect<T, R>(id: string, call: (key: string) => Promise<T> | T, options: ParsedEffectOptions<T, R>): Promise<R>;
  /** Makes a call whose result changes in JSON: a `Date` comes back as a string, and an instance without its methods. */
  effect<T>(
    id: string,
    call: (key: string) => Promise<T> | T,
    options?: EffectOptions,
    ...none: IfChanged<T>
  ): Promise<Recorded<T>>;
  /** Makes a call whose result is plain data. */
  effect<T>(id: string, call: (key: string) => Promise<T> | T, options?: EffectOptions): Promise<T>;
  async effect(id: string, call: (key: string) => unknown, options?: AnyEffectOptions): Promise<unknown> {
    this.checkConflict();
    this.#renew();
    try {
      return await this.agent.effect(id, call, options);
    } finally {
      if (this.agent.hold.detector.hasEffects) this.#renew();
      else this.progress();
    }
  }

  /**
   * Records progress, and restarts the step's time limit. If the step has requested a limit longer
   * than `stepLimit` through `progress`, the longer limit applies.
   */
  #renew(): void {
    if (!this.hasFailed) this.agent.hold.progress(this.#limit && Math.max(this.#limit, this.#announced));
  }

  /**
   * Waits for the agent's next message. The save after this step consumes it. If the step fails,
   * its retry receives the message again.
   */
  receive(options?: { signal?: AbortSignal }): Promise<Message>;
  /** Waits for the next message, and returns `undefined` after `timeout`. */
  receive(options: ReceiveOptions): Promise<Message | undefined>;
  async receive(options: ReceiveOptions = {}): Promise<Message | undefined> {
    const message = await this.#allowTransactions(() => this.#wait("a message", () => this.agent.receive(options)), true);
    if (!message) return undefined;
    this.#isOpening = false;
    this.consumed.push(message);
    return message;
  }

  /**
   * Asks another agent, and waits for the answer. The question is sent once: a retry of the step,
   * in any process, waits for the same answer. The step's save withdraws a question without an answer.
   * If the other agent is not running, the step is retried after a delay. An agent with `prepare` cannot
   * vote meanwhile, unless it asks inside `wait`. For a long wait, use `sendQuestion`.
   */
  ask(agent: string, question: unknown, options?: { signal?: AbortSignal }): Promise<Message>;
  /**
   * Asks another agent, and returns `undefined` after `timeout`. The timeout continues if another process takes over.
   * After it has expired, an equal call starts a new one.
   */
  ask(agent: string, question: unknown, options: ReceiveOptions): Promise<Message | undefined>;
  async ask(agent: string, question: unknown, options: ReceiveOptions = {}): Promise<Message | undefined> {
    this.checkConflict();
    this.voter?.warnIfClosed();
    return this.#wait("an answer", () => this.#followingClock(() => this.questions.ask(agent, question, options)));
  }

  /**
   * Answers a question from `receive`. The answer is sent with the save after this step. For a
   * message that is not a question, or for a withdrawn question, nothing is delivered.
   */
  answer(question: Message, payload: unknown): void {
    const asker = question.labels[answerTo];
    if (asker !== undefined) this.#sent.push([asker, encode(payload).data, { [answers]: question.id }]);
  }

  /**
   * Lets transactions change the state during a long call, and returns the call's result. Nothing of the step is
   * saved. The call must not use the state. A reference to a part of the state follows that part.
   *
   * The first committer wins: if the step later changes a field that a commit has changed meanwhile, or writes to a
   * part that a commit has removed, nothing is saved, and the step is repeated. Commits before the step's first access
   * to the state are no conflict.
   */
  wait<T>(call: () => Promise<T> | T): Promise<T>;
  /** Waits until a transaction has changed the state. */
  wait(): Promise<void>;
  async wait(call?: () => unknown): Promise<unknown> {
    const { voter } = this;
    if (call) return this.#allowTransactions(call);
    if (this.isServed) throw invalid("a step of serve() cannot wait for a transaction: pass a function to wait()");
    if (!voter) throw invalid("no transaction can change this agent: pass prepare to run(), or pass a function to wait()");
    const change = () => this.attempt.awaitCommit(() => voter.change());
    return this.#allowTransactions(() => this.#wait("a transaction", change));
  }

  /**
   * Starts a transaction in which this agent may take part: see `Hawser.transact`. A committed
   * transaction is not undone if the step fails, and the repeated step starts from its result.
   */
  transact<Id extends string | undefined>(
    payloads: Record<string, unknown>,
    options: TransactOnceOptions<Id>,
  ): Promise<TransactResult<Id>>;
  /**
   * Starts a transaction that commits once, however often the step is repeated. A repeat that passes the same payloads
   * gets the first commit, marked as `repeated`. Equal calls within one step commit one transaction each. If the
   * payload or the decision to pay can differ in a repeat, see "Save the order first" in the manual.
   */
  transact(payloads: Record<string, unknown>, options?: TransactOptions): Promise<NewVersions>;
  async transact(payloads: Record<string, unknown>, options?: TransactOptions): Promise<unknown> {
    const decision = () => {
      const call = transact(this.agent.db, payloads, options ?? {}, this.attempt, this.signal);
      // After the loss of its claim, this process can vote only once the step has ended.
      return this.voter ? unlessAborted(call, this.signal) : call;
    };
    const isParticipant = Object.hasOwn(payloads ?? {}, this.agent.name);
    if (this.voter && this.isServed && isParticipant) this.agent.cache.encode(this.checkedState); // throws if the agent could not vote
    return this.attempt.afterSaves(() => this.#allowTransactions(() => this.#wait("a transaction", decision)));
  }

  /**
   * @internal Throws if the attempt has a conflict, so that it does nothing more outside. It never throws inside an
   *   effect, whose outcome would become unknown. After this call, no wait counts as the step's opening wait.
   */
  checkConflict(): void {
    this.#isOpening = false;
    const conflict = this.voter?.findOverwrite(this.#state);
    if (conflict && !this.output.effect()) throw conflict;
  }

  /** Lets transactions change the agent's state while `work` runs. */
  async #allowTransactions<T>(work: () => Promise<T> | T, isReceive = false): Promise<T> {
    if (!isReceive || !this.#isOpening) this.checkConflict();
    try {
      this.voter?.open(this.checkedState, this.#isOpening);
    } catch (error) {
      // A served step may wait with a state that is not JSON. Such a wait allows no transaction.
      if (!this.isServed || !hasCode(error, "invalid")) throw error;
    }
    try {
      return await this.#followingClock(work);
    } finally {
      await this.resume();
    }
  }

  /**
   * @internal Prepares a save. It waits for the step's transactions in flight, whose commits the save makes the node
   *   forget, and ends any wait that the step has left pending. It throws if the attempt has a conflict.
   */
  async settle(): Promise<void> {
    const pending = this.attempt.commits.pending();
    if (pending) await this.#allowTransactions(() => this.#wait("a transaction", () => pending));
    await this.resume();
    this.voter?.checkSave(this.#state);
  }

  /**
   * @internal Waits until any pending transaction is decided, and then lets the step use the state
   *   again.
   */
  async resume(): Promise<void> {
    const { voter } = this;
    if (voter) await this.#wait("a transaction", () => voter.resume(this));
  }

  /** Suspends hang detection while the step waits. */
  async #wait<T>(what: string, work: () => Promise<T>): Promise<T> {
    const { hold } = this.agent;
    hold.progress();
    hold.waitsFor = what;
    try {
      return await hold.detector.during("wait", work);
    } finally {
      hold.waitsFor = "";
      this.progress();
    }
  }

  /** Reads a test clock after a wait, because the response to a long poll has the time of its request. */
  async #followingClock<T>(work: () => Promise<T> | T): Promise<T> {
    const result = await work();
    const { clock } = this.agent.db;
    if (clock.isTest) await clock.read();
    return result;
  }

  /**
   * Sends a message to another agent, atomically with the save after this step. If the other agent
   * has not started yet, the save waits for it, or creates it with the options `create` and `tags`.
   */
  send(agent: string, payload: unknown, options: CreateOptions = {}): void {
    const { create, tags } = checkedCreation(options);
    this.#sent.push([agent, encode(payload).data, undefined, create, tags]);
  }

  /**
   * Sends a question with the save after this step, as `send` does, and returns its id at once. The answer arrives as a
   * message, for which `answers(id)` is true. The question has no timeout. It is withdrawn when this agent finishes or
   * is deleted.
   *
   * Keep the id in the state. A repeated step gets another id, so do not pass it to an effect or a transaction before
   * the save.
   */
  sendQuestion(agent: string, question: unknown, options: CreateOptions = {}): string {
    const { db, name } = this.agent;
    if (db.nameOf(agent) === name) throw invalid(`agent ${name} cannot ask itself; send a message instead`);
    const { create, tags } = checkedCreation(options);
    const id = random(16);
    this.#sent.push([agent, encode(question).data, undefined, create, tags, id]);
    return id;
  }

  /**
   * Withdraws a question of `sendQuestion`, atomically with the save after this step. The question leaves the list of
   * questions that wait for a person, and later answers are not delivered. An answer that was sent before the save still
   * arrives. For an empty id or an answered question, the call has no effect.
   */
  withdrawQuestion(agent: string, id: string | null | undefined): void {
    if (id) this.#withdrawn.push([agent, id]);
  }

  /**
   * Appends a JSON value of up to 64 KiB to the agent's output stream. The first chunk is sent at
   * once, and later chunks are batched. The call waits only during a `save`, or while more than 1 MiB
   * is unsent. If the cluster rejects a chunk, a later call throws, and the step fails. If the stream
   * is full, a step of `serve` logs a warning instead, and is saved without its chunks.
   *
   * Readers get a `commit` event when the step is saved. If the step fails or its process dies, they
   * get a `reset`. Values that are streamed inside an effect belong to that effect: they stay if the
   * step is repeated, because the effect does not run again.
   */
  stream(value: unknown): Promise<void> {
    return this.output.add(value);
  }

  /**
   * Saves the state in the middle of the step, and commits the streamed chunks. If the step fails
   * later, its retry starts from this state.
   */
  async save(): Promise<void> {
    if (this.attempt.status === "failed")
      throw invalid(`a failed step of agent ${this.agent.name} cannot save; nothing was saved`);
    this.#isOpening = false;
    const save = async () => {
      if (this.voter || this.attempt.commits.pending()) await this.settle();
      await this.#wait("", () => this.#save(this));
    };
    await this.attempt.during(save());
  }

  /**
   * @internal Calls `save` with the messages that the step has consumed and sent. If `save` fails,
   *   the messages are kept for the next save.
   */
  async carry(save: (messages: Required<Pick<Saving, "consume" | "send" | "withdraw">>) => Promise<void>): Promise<void> {
    const consumed = this.consumed.splice(0);
    const sent = this.#sent.splice(0);
    const withdraw = this.#withdrawn.splice(0);
    try {
      await save({ consume: this.questions.settle(consumed.map((message) => message.number)), send: sent, withdraw });
    } catch (error) {
      this.consumed.unshift(...consumed);
      this.#sent.unshift(...sent);
      this.#withdrawn.unshift(...withdraw);
      throw error;
    }
    await this.questions.close();
  }
}

/** One call of `Hawser.run`. */
export class Runner<S> {
  readonly #agent: Agent;
  readonly #step: Step<S>;
  protected readonly options: RunOptions<S>;
  protected readonly monitor: HealthMonitor;
  /** The last saved state. */
  protected saved: Encoded;
  /** Tracks the unknown fields of the step's state, if the restored state had any. */
  #unknown: UnknownFields | undefined;
  /** The restored state and its decoded form, until a step gets it. */
  #restored: [Encoded, S] | undefined;
  #pause = minBackoff;
  #steps = 0;
  #lastFailure = "";
  protected voter: Voter | undefined;
  readonly #warnings = new StepWarnings((message) => this.warn(message));
  protected readonly history: StepHistory = { commits: new StepCommits(this.#warnings), conflicts: new Conflicts() };
  #lastOwned: Owned | undefined;
  /** The AbortError of the last failed step. */
  #aborted: unknown;
  /** The generation of the cluster, once it is known. */
  #generation: string | undefined;
  /** Follows the option `signal` during `run`. */
  #stop: AbortSignal | undefined;

  constructor(agent: Agent, step: Step<S>, options: RunOptions<S>) {
    for (const name of ["check", "prepare"] as const) {
      // Validate these options now. Otherwise a `check` that is not a function would go unnoticed
      // until the next restart, and would then reject every version.
      if (options[name] && typeof options[name] !== "function") throw new TypeError(`${name} must be a single function`);
    }
    this.#agent = agent;
    this.#step = step;
    this.options = options;
    this.monitor = new HealthMonitor(agent, options);
    this.saved = encode(options.start);
  }

  /** Runs steps, or stands by while another process runs them, until the agent is done. */
  run(): Promise<S> {
    return this.monitor.running(() => this.#run());
  }

  /**
   * Sets up the agent's health reports for a claim. The reports are also sent while this process
   * waits for the claim.
   */
  protected readonly onHold = (held: Hold): void => {
    this.monitor.monitor(held);
    held.report = () => {
      const waitsFor = held.waitsFor || this.#lastFailure;
      const steps = { steps: this.#steps, ...(waitsFor && { waiting: true, waits_for: waitsFor }), ...this.#warnings.report() };
      return { namespace: this.#agent.db.namespace, agent: this.#agent.name, ...steps, ...this.monitor.report() };
    };
  };

  async #run(): Promise<S> {
    // Many calls may share a signal, and adding a listener takes longer with each one that it has.
    const signal = this.options.signal && AbortSignal.any([this.options.signal]);
    this.#stop = signal;
    const endBegin = await beginStart(this.#agent.db, signal);
    const before = await this.#begin().finally(endBegin);
    for (;;) {
      const endStart = await beginStart(this.#agent.db, signal);
      const onHold = (held: Hold) => {
        endStart(); // the wait for the claim may be long
        this.onHold(held);
      };
      try {
        const work = (own: Owned) => this.pinning(own, () => this.#work(own, before));
        const agent = new Agent(this.#agent.db, this.#agent.name); // the claim of a new handle starts at the newest version
        return await agent.claim(work, { ...this.options, ...(signal && { signal }), onHold }).finally(endStart);
      } catch (error) {
        signal?.throwIfAborted();
        if (error instanceof Reclaim) this.#log("claiming the agent again so that its effect can be resolved");
        else if (error instanceof OwnershipMoved) this.#log(`waiting to claim the agent again: ${error.message}`);
        else if (error instanceof HawserError && this.#isTransient(error)) await this.backOff(error);
        else throw error;
      }
    }
  }

  /** Keeps the base of the agent's next delta while `work` runs, however many agents the process has. */
  protected async pinning<T>(own: Owned, work: () => Promise<T>): Promise<T> {
    own.cache.pin(true);
    try {
      return await work();
    } finally {
      own.cache.pin(false);
    }
  }

  /** Records the cluster's generation, and returns the number of the agent's newest version. */
  async #begin(): Promise<number> {
    try {
      const answer = await this.#agent.db.call("GET", `agents/${this.#agent.name}`);
      this.#generation = answer.headers.get("Hawser-Seen")?.split(".")[0];
      return (answer.json() as { version?: Version }).version?.version ?? 0;
    } catch (error) {
      if (hasCode(error, "not_found")) return 0;
      throw error;
    }
  }

  /**
   * Throws if the local cluster was replaced, so that the agent does not silently restart from its
   * initial state.
   */
  #checkCluster({ db, hold, name }: Owned): void {
    const generation = hold.seen?.split(".")[0];
    if (generation && this.#generation && generation !== this.#generation && !hold.version && db.isLocal) {
      const detail = `agent ${name}: the cluster was replaced (\`hawser dev\` keeps no data without --data-dir); restart the program to use the new cluster`;
      throw new HawserError({ code: "wrong_cluster", retry: "never", detail });
    }
    this.#generation = generation;
  }

  /**
   * Runs steps while this process owns the agent. `before` is the number of the agent's newest
   * version when `run` was called.
   */
  async #work(own: Owned, before: number): Promise<S> {
    this.#checkCluster(own);
    await checkQuarantine(own.db, own.hold);
    if (this.options.signal) own.stop = AbortSignal.any([own.signal, this.options.signal]);
    logLoss(own, this.warn);
    await logTakeover(own, this.warn);
    await own.db.clock.learn(); // the claim of `hawser agent run` reports no time
    if (this.#lastOwned?.lastSave !== own.lastSave) {
      // Another owner may have completed the step.
      this.history.commits = new StepCommits(this.#warnings);
      this.history.conflicts.clear();
    }
    this.#lastOwned = own;
    const newest = own.hold.version;
    this.#unknown = undefined;
    this.saved = newest ? await this.restore(own, newest) : encode(this.options.start);
    if (newest && this.#isFinished(newest, before)) return this.state();
    const { detector } = this.monitor;
    detector.own(...own.hold.epochs);
    this.voter = await this.newVoter(own);
    if (this.voter) void keepVoting(this.voter, this.options);
    for (;;) {
      await this.betweenSteps(own, async () => {});
      this.options.signal?.throwIfAborted();
      let firstSave: Promise<void> | undefined; // saves the agent's first version at most once, however many calls need it
      const found = () => (firstSave ??= this.#ensureVersion(own));
      const save = (turn: Turn<S>) => this.save(own, turn);
      const turn = new Turn(own, this.stateForStep(own), save, this.options.stepLimit, this.warn, this.history, found);
      let isLast: boolean;
      try {
        isLast = await this.attempt(turn, this.#lastFailure !== "", () => this.#step(turn));
        own.hold.progress(); // stepLimit does not apply to the wait for the cluster
        await turn.output.close();
      } catch (error) {
        turn.attempt.status = "failed";
        this.#check(own); // throw if the claim was lost, which may be what caused the error
        if (hasCode(error, "fenced", "wrong_generation") && !(await isConfirmed(own))) throw new OwnershipMoved(error.detail);
        turn.hasFailed = true;
        own.hold.progress(); // clear the progress deadline, because stepLimit does not apply to the pause before the retry
        await turn.output.reset();
        const conflict = this.voter?.conflict;
        if (conflict) {
          if (this.history.conflicts.record(conflict, turn.attempt)) this.#log(`repeating the step: ${conflict.message}`);
          else await this.betweenSteps(own, () => this.backOff(conflict, own));
          continue;
        }
        const unknown = this.options.waitForResolution ? unknownEffect(error) : undefined;
        const isFinal = !unknown && (!this.#isTransient(error) || this.#isCancelled(error));
        const report = isFinal ? reportStepError : reportRetriedError;
        // An effect with an unknown outcome is listed by itself.
        if (!unknownEffect(error) && !this.options.signal?.aborted) await report(own.db, own.hold, error);
        if (isFinal) {
          if (!this.options.signal?.aborted) this.history.commits.warnOfSkipped();
          throw error;
        }
        await this.betweenSteps(own, () => (unknown ? this.#awaitResolution(own, unknown) : this.backOff(error, own)));
        continue;
      } finally {
        own.hold.progress();
        own.rewindInbox(); // redeliver the messages that no save has consumed
      }
      this.history.commits.warnOfSkipped();
      try {
        await this.save(own, turn, isLast ? { [finished]: "true" } : {});
      } catch (error) {
        if (!this.options.signal?.aborted) await reportStepError(own.db, own.hold, error);
        throw error;
      }
      detector.saved();
      if (isLast) return this.state();
    }
  }

  /** Runs one attempt of a step up to its save, and reports whether the step has finished the agent. */
  protected async attempt(turn: Turn<S>, isRetry: boolean, step: () => ReturnType<Step<S>>): Promise<boolean> {
    turn.voter = this.voter;
    if (this.history.conflicts.hasOccurred) this.voter?.withhold();
    try {
      const result = await this.monitor.detector.stepping(isRetry, () => turn.attempt.run(step));
      await turn.settle();
      for (const txn of this.history.conflicts.skipped(() => this.#saveOf(turn))) this.#warnings.warn(skippedCommit, txn);
      this.history.conflicts.clear();
      return result === done;
    } catch (error) {
      turn.attempt.status = "failed";
      throw error;
    } finally {
      turn.voter = undefined;
      this.voter?.endAttempt();
    }
  }

  /** Returns a voter for the saved state, if there is a `prepare` function. */
  protected async newVoter(own: Owned, prepare: RunOptions<S>["prepare"] = this.options.prepare): Promise<Voter | undefined> {
    const { schema } = this.options;
    if (!prepare) return undefined;
    await this.#ensureVersion(own);
    return new Voter(own, this.saved, {
      prepare: preparer(prepare, this.options, this.#unknown !== undefined),
      decode: (state) => this.#decode(state),
      unknown: this.#unknown,
      log: (text) => this.#log(text),
      warn: this.warn,
      schema,
    });
  }

  /** Runs a pause between steps, during which transactions may change the saved state. */
  protected async betweenSteps(own: Owned, rest: () => Promise<void>): Promise<void> {
    if (!this.voter) return rest();
    own.hold.progress();
    try {
      this.saved = await this.voter.betweenSteps(rest);
    } catch (error) {
      this.#check(own);
      throw error;
    }
  }

  /** Returns the newest state. If it is damaged or fails the check, it rolls back to the newest usable version. */
  protected async restore(own: Owned, newest: Version): Promise<Encoded> {
    if (isBlank(newest)) return encode(this.options.start);
    const unusable = (error: unknown) => {
      if (!hasCode(error, "corrupt", "invalid", "version_gone")) throw error;
      return error;
    };
    const found = await this.#load(own, newest).catch(unusable);
    if (!(found instanceof Error)) return found;
    for await (const version of own.versions()) {
      if (version.version === newest.version || isBlank(version)) continue;
      const older = await this.#load(own, version).catch(unusable);
      if (older instanceof Error) continue;
      this.#log(`rolling back from version ${newest.version} to ${version.version}: ${scrub(found.message)}`);
      await own.pin(newest.version); // keep the rejected version for inspection
      await own.rollback(version.version);
      if (version.schema === (this.options.schema ?? "")) own.keepBase(older.data); // a migrated state is not the stored one
      return older;
    }
    const detail = `agent ${own.name} has no usable version; nothing was written`;
    throw new HawserError({ code: "corrupt", retry: "never", detail }, { cause: found });
  }

  /** Loads a version, and returns its migrated state. It throws the errors of `restore`. */
  async #load(own: Owned, version: Version): Promise<Encoded> {
    const stored = await own.read(version.version === own.head ? {} : { version: version.version });
    const { encoded, state, unknown } = await restore(own.name, version, stored, this.options, own.cache);
    this.#unknown = unknown;
    this.#restored = this.options.check ? undefined : [encoded, state];
    return encoded;
  }

  /** Returns the saved state, as any other process would restore it. */
  protected state(): S {
    return this.#decode(this.saved);
  }

  /** Returns the saved state for a step. It shares no object with the state of an earlier step. */
  protected stateForStep(own: Owned): S {
    const restored = this.#restored;
    this.#restored = undefined;
    if (restored?.[0] === this.saved) return restored[1];
    const state = decodeState(this.saved, this.options, own.cache);
    this.#unknown?.find(this.saved, state);
    return state;
  }

  #decode(encoded: Encoded): S {
    return decodeState(encoded, this.options);
  }

  /**
   * Reports whether the agent has finished since this process began to wait. With the option
   * `once`, an earlier finish also counts.
   */
  #isFinished(newest: Version, before: number): boolean {
    return isFinished(newest) && (this.options.once || (newest.resumes ?? newest.version) > before);
  }

  /**
   * Saves the initial state as the first version, if there is none. An agent without a version
   * disappears with its process, and answers to it would be dropped.
   */
  async #ensureVersion(own: Owned): Promise<void> {
    if (!own.head) await this.write(own, { ...this.saved, send: [] });
  }

  /** Encodes the step's state, and returns the change that a save would make. */
  #saveOf(turn: Turn<S>): StepSave {
    const known = turn.agent.cache.encodeForSave(turn.checkedState);
    const after = this.#unknown?.add(known, turn.checkedState) ?? known;
    return { before: this.voter?.saved ?? this.saved, after, hasConsumed: turn.consumed.length > 0 };
  }

  /** Saves the step's state and messages. If the save fails, `turn` keeps the messages for the next save. */
  protected async save(own: Owned, turn: Turn<S>, labels: Record<string, string> = {}): Promise<void> {
    const save = this.#saveOf(turn);
    const state = save.after;
    const endsStep = turn.savesProgress && !turn.attempt.mayRepeat(save);
    await turn.carry((messages) =>
      turn.output.commit((streamed) =>
        this.write(own, { ...state, ...messages, endsStep, labels: { ...turn.labels, ...labels, ...streamed } }),
      ),
    );
    this.saved = state;
    if (endsStep) {
      turn.attempt.saved();
      this.history.conflicts.saved(save);
    }
    if (this.voter) this.voter.saved = state;
    this.#pause = minBackoff;
    this.#steps++;
    this.#lastFailure = "";
    own.admit = undefined;
  }

  /** Saves, and retries transient errors until the claim is lost. */
  protected async write(own: Owned, saving: Saving & Required<Pick<Saving, "send">>): Promise<void> {
    for (;;) {
      try {
        await own.write({ ...saving, schema: this.options.schema });
        return;
      } catch (error) {
        if (hasCode(error, "conflict") && error.version?.txn) own.hold.lose(overtaken(error.head));
        this.#check(own);
        if (hasCode(error, "fenced", "wrong_generation")) throw new OwnershipMoved(error.detail);
        if (hasCode(error, "not_found")) {
          const others = saving.send.filter(([to, , labels]) => !(labels && answers in labels && to === error.agent));
          const isAnswer = others.length < saving.send.length;
          saving.send = others;
          if (isAnswer) continue; // the recipient of an answer no longer exists, so save again without that answer
        }
        const isRetryable = isAbsent(error) ? this.#isTransient(error) : error instanceof HawserError && error.retry !== "never";
        if (!isRetryable && !hasCode(error, "txn_locked")) throw error;
        await this.backOff(error);
      }
    }
  }

  #check(own: Owned): void {
    try {
      own.check();
    } catch (lost) {
      throw new OwnershipMoved((lost as HawserError).detail);
    }
  }

  /**
   * Reports whether an AbortError comes from a cancellation by the program rather than from a
   * timeout. A cancellation is recognized by repetition: a signal that stays aborted throws the
   * same error object on every retry.
   */
  #isCancelled(error: unknown): boolean {
    const before = this.#aborted;
    this.#aborted = causes(error).findLast((cause) => cause.name === "AbortError");
    return !this.options.isTransient && before !== undefined && before === this.#aborted;
  }

  #isTransient(error: unknown): boolean {
    return (this.options.isTransient ?? isTransient)(error);
  }

  /**
   * Waits before a retry, with exponential backoff, and at least as long as the service requests.
   */
  protected async backOff(error: unknown, own?: Owned): Promise<void> {
    // Remove secrets from the reason. It goes into the health report, which the cluster may
    // forward, for example to a webhook.
    const reason = scrub(error instanceof Error ? String(error.message || error.name) : String(error));
    const requested = retryAfterMs(error);
    this.#log(`will retry ${requested > maxBackoff ? `in ${Math.round(requested / 1000)} s` : "shortly"}: ${reason}`);
    this.#lastFailure = shorten(isAbsent(error) ? `no agent ${error.agent}` : reason);
    await this.#sleep(Math.max(this.#nextPause(), requested), own);
    if (own) own.admit = (cancel) => admitRetry(own, cancel);
  }

  #nextPause(): number {
    const pause = this.#pause;
    this.#pause = Math.min(2 * pause, maxBackoff);
    return pause * (0.5 + Math.random() / 2);
  }

  /** Sleeps, and throws if the run is stopped or the claim is lost. */
  async #sleep(ms: number, own?: Owned): Promise<void> {
    try {
      await sleep(ms, own?.stop ?? this.#stop);
    } finally {
      if (own) this.#check(own);
    }
  }

  /** Waits until an effect with an unknown outcome is resolved. */
  async #awaitResolution(own: Owned, effect: UnknownEffect): Promise<void> {
    const awaited = `the resolution of effect ${JSON.stringify(effect.id)}`;
    this.warn(`waiting for ${awaited}, whose outcome is unknown; record the outcome with \`hawser effect resolve\``);
    this.#lastFailure = shorten(awaited);
    for (let pause = this.#nextPause(); ; pause = pollEvery) {
      await this.#sleep(pause, own);
      const next = await poll(own, effect);
      this.#check(own);
      if (next === "release") throw new Reclaim();
      if (next === "repeat") return;
    }
  }

  #log(message: string): void {
    this.options.log?.(`agent ${this.#agent.name}: ${message}`);
  }

  /** Logs a message that the user needs even without the option `log`. */
  protected readonly warn = (message: string): void => {
    if (this.options.log) this.#log(message);
    else console.warn(`hawserdb: agent ${this.#agent.name}: ${message}`);
  };
}

/** Asks the cluster whether a claim is valid. A write can be fenced before the next renewal reports the end of the claim. */
async function isConfirmed({ db, hold, name }: Owned): Promise<boolean> {
  const { holders } = (await db.call("GET", `claims/${name}`)).json() as { holders: { fence: string; ending: boolean }[] };
  return holders.some(({ fence, ending }) => fence === hold.fence && !ending);
}

/** Returns a text for a health report. A shortened text ends with "…". */
function shorten(text: string): string {
  return text.length <= maxReason ? text : `${text.slice(0, maxReason - 1).toWellFormed()}…`;
}
