// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs a step whenever an agent gets a message or reaches its wake time.

import { HawserError, hasCode, invalid } from "../base/errors.js";
import { scrub } from "../base/scrub.js";
import { isTransient, retryAfterMs } from "../base/transient.js";
import { finished, isFinished } from "../base/version.js";
import { checkedPrefix, millis, queueLabel, wakeLabel } from "../base/wake.js";
import { encode } from "../codec/state.js";
import { logLoss, logTakeover } from "../leases/takeover.js";
import { Agent, type Owned, type ReceiveOptions } from "../store/agent.js";
import type { Saving } from "../store/batch.js";
import type { StoreConnection } from "../store/handle.js";
import { answers, type Message } from "../store/message.js";
import { unlessAborted } from "../tasks/waits.js";
import { claimDue, type DueOptions, type Grant, type Slot } from "../workers/due.js";
import { HealthMonitor } from "../workers/health.js";
import { reportStepError } from "../workers/step-error.js";
import { keepVoting } from "./claimed-votes.js";
import type { Conflicts } from "./conflicts.js";
import { DueAgent, firstPage } from "./due-agent.js";
import { FullInboxes, InboxStillFull } from "./full-inbox.js";
import { KeptStates, keptLimits } from "./kept-states.js";
import { StepConflict } from "./overlap.js";
import { failureText, VoteNo } from "./prepare.js";
import { maxConsumed } from "./question.js";
import { type Done, done, Runner, type RunOptions, type Step, Turn } from "./run.js";
import { type Line, voteForPrefix } from "./served-votes.js";
import { StoredVotes } from "./stored-votes.js";

/** The context of one step of `Hawser.serve`: a `Turn` with a wake time. */
export interface ServeTurn<S> extends Omit<Turn<S>, "receive"> {
  /** Whether the agent's wake time has come. The save after this step clears that wake time. */
  readonly woke: boolean;
  /**
   * Returns the agent's next message, which the save after this step consumes. It returns
   * `undefined` if the inbox is empty, or if the step has taken the 100 messages that one save can
   * consume. Without a `timeout` it does not wait, and also returns `undefined` if the message arrived
   * after the wake time, whose step comes first.
   */
  receive(options?: ReceiveOptions): Promise<Message | undefined>;
  /**
   * Sets the time of the agent's next step, as a date or in ms since 1970, and returns at once. The
   * time is saved with this step, and replaces any earlier wake time. `null` cancels it. Messages
   * still cause steps before that time.
   */
  sleepUntil(time: Date | number | null): void;
  /** Sets the wake time to `ms` after `now()`. */
  sleepFor(ms: number): void;
}

/** One step of a served agent. It changes `turn.state`, and may return `done` to finish the agent. */
export type ServeStep<S> = (turn: ServeTurn<S>) => ReturnType<Step<S>>;

/** Options for `Hawser.serve`. */
export interface ServeOptions<S>
  extends Pick<RunOptions<S>, "start" | "parse" | "check" | "schema" | "migrations" | "ttl" | "prepare" | "storedVotes"> {
  /** The number of agents that this call runs at a time. With `prepare`, as many more may vote. Default: 100. */
  concurrency?: number;
  /**
   * The time in ms that a step may show no progress before it loses the agent and is repeated.
   * Default: 600,000.
   */
  stepLimit?: number;
  /** Called with a message when a step fails or the cluster is unavailable. Default: `console.warn`. */
  log?: (message: string) => void;
  /** Stops serving. The call returns when the running steps have finished. */
  signal?: AbortSignal;
  /** The time in ms that running steps get to finish after a stop. Default: 30,000. */
  grace?: number;
}

const minDelay = 500; // ms before a step is retried
const maxDelay = 60_000;
const timeSlice = 1000; // ms after which a claim starts no further step, so that a busy agent does not starve the others
const maxConflicted = 1000; // agents whose conflicts a worker remembers between two claims
const listenLabel = "hawser.listen";
const keptLabels = [queueLabel, "hawser.topic", listenLabel, "hawser.limit", "hawser.concurrency", "hawser.rate"];
/**
 * A save in the middle of a step keeps the agent due with the wake time 0. This label then holds the
 * real wake time, or "none".
 */
const unfinishedLabel = "hawser.unfinished";
/** Marks an unfinished step that a message has caused. The step is repeated before the wake time is handled. */
const unfinishedMessageLabel = "hawser.unfinished-message";
/** The number of consecutive claims that saved without finishing any work. Saves reset the cluster's own count of failures. */
const retriesLabel = "hawser.retries";
/** The labels that a stored vote copies from the previous version. */
const votedLabels = [...keptLabels, wakeLabel, unfinishedLabel, unfinishedMessageLabel, retriesLabel];
/** The topic of the agents that transactions wait for. */
const votesTopic = "hawser.votes";

/** Serves the agents below a prefix until the signal aborts. */
export async function serve<S>(db: StoreConnection, given: string, step: ServeStep<S>, options: ServeOptions<S>): Promise<void> {
  const { concurrency = 100, ttl = 3000, grace = 30_000, stepLimit = 600_000 } = options;
  const { signal, log = (message) => console.warn(`hawserdb: ${message}`) } = options;
  const prefix = checkedPrefix(given);
  if (typeof step !== "function") throw new TypeError("the step must be a function");
  if (options.check && typeof options.check !== "function") throw new TypeError("check must be a single function");
  if (options.prepare && typeof options.prepare !== "function") throw new TypeError("prepare must be a single function");
  if (!(concurrency >= 1)) throw invalid(`concurrency must be at least 1, not ${concurrency}`);
  if (!(stepLimit > 0 && grace >= 0))
    throw invalid(`stepLimit must be above 0 and grace at least 0, not ${stepLimit} and ${grace}`);
  if (!(ttl >= 500)) throw invalid(`ttl must be at least 500 ms, not ${ttl}`);
  encode(options.start);
  let logged = "";
  const onError = (error: unknown) => {
    const isPassing = hasCode(error, "storage_full", "busy", "lease_expired");
    if (!(error instanceof HawserError) || (error.retry === "never" && !isPassing)) throw error;
    if (logged !== error.code) log(`cannot claim work under ${prefix}, retrying: ${error.message}`);
    logged = error.code;
  };
  const onDeclined = (error: unknown) => log(`postponing an agent: ${error instanceof Error ? error.message : error}`);
  // Disable failover, because no standby process waits for a served agent. Only stepLimit ends a
  // step that hangs.
  const runOptions = { ...options, stepLimit, log, failover: false, isTransient: () => false };
  let graceEnd: number | undefined; // the loops for steps and for votes share one deadline
  const graceLeft = () => {
    graceEnd ??= performance.now() + grace;
    return Math.max(graceEnd - performance.now(), 0);
  };
  const inboxes = new FullInboxes(prefix, () => (signal?.aborted ? graceLeft() : Number.POSITIVE_INFINITY), log);
  const states = new KeptStates<Line>();
  const worker = { inboxes, states, conflicted: new Map() };
  const handle: DueOptions["handle"] = (grant, slot) => {
    logged = "";
    return new DueRunner(new DueAgent(db, grant, states.get(grant.hold.name)), grant, step, runOptions, slot, worker).serve();
  };
  // This monitor lets the readiness probe pass while the worker runs no agent.
  const idle = new HealthMonitor(new Agent(db, prefix), { failover: false });
  const granted = { maxState: keptLimits.maxGranted, maxMessages: firstPage };
  const due = { prefix, ttl, concurrency, ...granted, signal, graceLeft, onError, onDeclined, handle };
  const { prepare, storedVotes } = options;
  if (!prepare) return idle.running(() => claimDue(db, due));
  const vote = (stop: AbortSignal) => {
    const claim = (until: AbortSignal) => claimVotes(db, due, until, stop);
    return storedVotes ? claim(stop) : voteForPrefix(db, { ...runOptions, prepare, ttl }, due, states, stop, claim);
  };
  await idle.running(() => claimAndVote(db, due, vote));
}

/** Like `claimDue`, and also runs `vote` until the last step has ended. If one loop fails, both end. */
async function claimAndVote(db: StoreConnection, options: DueOptions, vote: (stop: AbortSignal) => Promise<void>): Promise<void> {
  const [stepping, voting] = [new AbortController(), new AbortController()];
  const stop = () => stepping.abort();
  if (options.signal?.aborted) return;
  options.signal?.addEventListener("abort", stop);
  const loops = [
    claimDue(db, { ...options, signal: stepping.signal }).finally(() => voting.abort()), // the last step may wait for a vote
    vote(voting.signal).finally(stop),
  ];
  await Promise.allSettled(loops);
  options.signal?.removeEventListener("abort", stop);
  await Promise.all(loops);
}

/** Claims agents for their stored votes, with separate slots, until `signal` aborts. `stop` begins the grace period. */
function claimVotes(db: StoreConnection, options: DueOptions, signal: AbortSignal, stop: AbortSignal): Promise<void> {
  // A grant has another reason if the agent's own label names the topic.
  const handle: DueOptions["handle"] = async (grant, slot) => (grant.reason === "vote" ? options.handle(grant, slot) : maxDelay);
  const isSwitching = () => signal.aborted && !stop.aborted;
  const graceLeft = () => (isSwitching() ? undefined : options.graceLeft?.()) ?? Number.POSITIVE_INFINITY;
  return claimDue(db, { ...options, signal, topic: votesTopic, handle, graceLeft });
}

function pick(labels: Record<string, string>, names: string[]): Record<string, string> {
  return Object.fromEntries(Object.entries(labels).filter(([name]) => names.includes(name)));
}

function refuseAsFinished(): never {
  throw new VoteNo("the agent has finished");
}

function retryDelay(failures: number): number {
  return Math.min(minDelay * 2 ** failures, maxDelay) * (0.5 + Math.random() / 2);
}

/** Parses a numeric label. Like the cluster, it ignores a malformed one. */
function numberOf(label: string | undefined): number | null {
  return label && Number.isFinite(Number(label)) ? Number(label) : null;
}

/** Reports whether a message arrived before a wake time. Both times are on the cluster's clock. */
function precedes(message: Message, wake: number): boolean {
  return Date.parse(message.sent_at) < wake;
}

/** The data that the claims of one call of `serve` share. */
interface Worker {
  inboxes: FullInboxes;
  states: KeptStates<Line>;
  /** The conflicts of the steps that have given up their claim, by agent, oldest first. `step` identifies the step. */
  conflicted: Map<string, { step: string; conflicts: Conflicts }>;
}

/** Runs steps under one claim from the queue. */
class DueRunner<S> extends Runner<S> {
  readonly #own: DueAgent;
  readonly #grant: Grant;
  readonly #step: ServeStep<S>;
  readonly #kept: Record<string, string>;
  /** The labels of the newest save. The following fields have their values from before the running step. */
  #savedLabels: Record<string, string>;
  #wake: number | null = null;
  #isUnfinished = false;
  /** Whether a message has caused the unfinished step. */
  #isMessageUnfinished = false;
  #retries = 0;
  readonly #slot: Slot;
  readonly #worker: Worker;
  /** The last wake time that a step has handled under this claim. */
  #handled = Number.NEGATIVE_INFINITY;
  /** No message that `unread` lacks is older than this time. */
  #readUntil: number;

  constructor(own: DueAgent, grant: Grant, step: ServeStep<S>, options: RunOptions<S>, slot: Slot, worker: Worker) {
    super(own, () => {}, options);
    const { labels } = grant.version;
    this.#own = own;
    this.#grant = grant;
    this.#step = step;
    this.#kept = pick(labels, keptLabels);
    this.#savedLabels = labels;
    this.#readLabels();
    this.#slot = slot;
    this.#worker = worker;
    // Such a grant shows that the inbox was empty after the wake time.
    const isEmpty = grant.reason === "wake" && !(grant.failures || grant.hasMoreMessages || this.#isUnfinished);
    this.#readUntil = (isEmpty ? this.#wake : null) ?? Number.NEGATIVE_INFINITY;
  }

  #readLabels(): void {
    const labels = this.#savedLabels;
    this.#wake = numberOf(labels[unfinishedLabel] ?? labels[wakeLabel]);
    this.#isUnfinished = unfinishedLabel in labels;
    this.#isMessageUnfinished = this.#isUnfinished && unfinishedMessageLabel in labels;
    this.#retries = Math.max(numberOf(labels[retriesLabel]) ?? 0, 0);
  }

  /**
   * Runs steps or votes while the agent has work, and returns the ms to postpone the agent. It returns at
   * the loss of the claim, because a step that hangs may never end.
   */
  async serve(): Promise<number | undefined> {
    const own = this.#own;
    const { reason, failures } = this.#grant;
    // Postpone an agent whose claims keep expiring, so that a step that hangs or crashes does not
    // stay at the front of the queue.
    if (reason === "expired" && failures > 1) return retryDelay(failures - 2);
    this.onHold(own.hold);
    logLoss(own, this.warn);
    try {
      const work = () => (reason === "vote" ? this.#vote(this.#slot.hasFreeSlot) : this.monitor.running(() => this.#work()));
      return await this.pinning(own, () => unlessAborted(work(), own.signal).finally(() => this.#keepState()));
    } catch (error) {
      this.#rememberConflicts();
      if (own.signal.aborted) return undefined;
      if (error instanceof InboxStillFull) {
        this.#grant.inbox = error.need;
        return 0;
      }
      const delay = Math.max(retryDelay(failures + this.#retries), retryAfterMs(error));
      const isConflict = error instanceof StepConflict;
      if (isConflict) this.#grant.isBlameless = true;
      const text = error instanceof Error && !isTransient(error) && !isConflict ? (error.stack ?? error) : error;
      this.warn(`will retry in ${(delay / 1000).toFixed(1)} s: ${scrub(String(text))}`);
      if (reason === "vote") this.#grant.voteFailure = failureText(error);
      else if (!isConflict) await reportStepError(own.db, own.hold, error);
      return delay;
    }
  }

  /** Moves the state of the claim's last save or load to the worker. */
  #keepState(): void {
    const { name, head, cache } = this.#own;
    if (cache.base) this.#worker.states.keep(name, { version: head, cache: cache.copy() });
    cache.evict();
  }

  /** Identifies the agent's next step. It changes with a save, and if an operator drops the first message. */
  get #stepId(): string {
    return `${this.#own.lastSave} ${this.#own.firstUnread?.number}`;
  }

  /** Keeps the step's conflicts for the agent's next claim in this worker, whose attempt must not pay again either. */
  #rememberConflicts(): void {
    const { conflicts } = this.history;
    const { conflicted } = this.#worker;
    if (conflicts.isEmpty) return;
    conflicted.set(this.#own.name, { step: this.#stepId, conflicts });
    const [oldest = ""] = conflicted.keys();
    if (conflicted.size > maxConflicted) conflicted.delete(oldest);
  }

  #recallConflicts(): void {
    const earlier = this.#worker.conflicted.get(this.#own.name);
    this.#worker.conflicted.delete(this.#own.name);
    if (earlier?.step === this.#stepId) this.history.conflicts = earlier.conflicts;
  }

  /** Runs one round of stored votes, and no step. */
  async #vote(mayWait: () => boolean): Promise<undefined> {
    const own = this.#own;
    const { version } = this.#grant;
    const { start, prepare, stepLimit } = this.options;
    own.hold.progress(stepLimit);
    const hasFinished = isFinished(version);
    this.saved = hasFinished ? encode(start) : await this.restore(own, version);
    this.voter = await this.newVoter(own, hasFinished ? refuseAsFinished : prepare);
    this.#keepInVotes(version.labels);
    if (this.voter) await new StoredVotes(this.voter).voteOnDemand(mayWait, stepLimit);
    return undefined;
  }

  #keepInVotes(labels: Record<string, string>): void {
    if (this.voter) this.voter.labels = pick(labels, votedLabels);
  }

  protected override async save(own: Owned, turn: Turn<S>, labels: Record<string, string> = {}): Promise<void> {
    await super.save(own, turn, labels);
    this.#savedLabels = labels;
    this.#keepInVotes(labels);
  }

  protected override write(own: Owned, saving: Saving & Required<Pick<Saving, "send">>): Promise<void> {
    if (saving.send.length === 0) return super.write(own, saving);
    const impatient = { ...saving, waitsForInbox: false };
    const recipients = saving.send.map(([to]) => own.db.nameOf(to));
    return this.#worker.inboxes.save({
      own,
      slot: this.#slot,
      recipients,
      isInStep: unfinishedLabel in (saving.labels ?? {}),
      voter: this.voter,
      attempt: () => super.write(own, impatient),
    });
  }

  async #work(): Promise<number | undefined> {
    const own = this.#own;
    const { reason, version, clock } = this.#grant;
    if (reason === "expired") await logTakeover(own, this.warn);
    own.hold.progress(this.options.stepLimit); // stepLimit also covers the program's `check` of the restored state
    this.saved = await this.restore(own, version);
    own.hold.progress();
    this.voter = await this.newVoter(own);
    this.#keepInVotes(version.labels);
    if (this.voter) void keepVoting(this.voter, { ...this.options, isServed: true });
    if (own.hasMoreMessages) await own.readFirst();
    this.#recallConflicts();
    for (
      const end = clock() + timeSlice;
      this.history.conflicts.hasOccurred || (!this.options.signal?.aborted && clock() < end);
    ) {
      if (own.hasMoreMessages) await own.readFirst();
      const woke = await this.#isWakeNext();
      const first = this.#firstMessage()?.number ?? 0;
      if (!(woke || first || this.#isUnfinished)) return this.#dropAnswers();
      if ((await this.#takeTurn(woke, woke || this.#isUnfinished ? 0 : first)) === done) break;
      if (this.#retries === 0 || this.history.conflicts.hasOccurred) continue;
      this.warn(`the step did not receive message ${first}, and will run again later`);
      return Math.min(retryDelay(this.#retries - 1), (this.#wake ?? Number.POSITIVE_INFINITY) - clock());
    }
    return undefined;
  }

  #firstMessage(): Message | undefined {
    return this.#kept[listenLabel] === "false" ? undefined : this.#own.firstUnread;
  }

  /** Reports whether the next step handles the wake time: it has come, and no message has arrived before it. */
  async #isWakeNext(): Promise<boolean> {
    const wake = this.#wake;
    let first = this.#firstMessage();
    if (wake === null || this.#isMessageUnfinished) return false;
    if (wake > this.#grant.clock() && (!first || precedes(first, wake))) return false;
    if (this.#retries > 0) return true; // the step for the wake time is unfinished, or the last step has left its message unread
    if (!first && wake > this.#readUntil && this.#kept[listenLabel] !== "false") {
      await this.#own.readFirst();
      first = this.#firstMessage();
      if (!first) this.#readUntil = wake;
    }
    return !first || (wake > this.#handled && !precedes(first, wake)); // a wake time that never advances yields
  }

  /**
   * Runs and saves a step. `cause` is the number of the message that was the step's only cause, or
   * 0. After a conflict, it returns without a save if the step is to be repeated at once.
   */
  async #takeTurn(woke: boolean, cause: number): Promise<Done | undefined> {
    const own = this.#own;
    await this.betweenSteps(own, async () => {});
    let wake = woke ? null : this.#wake;
    const handledBefore = this.#handled;
    if (woke && this.#wake !== null) {
      this.#handled = this.#wake;
      own.db.clock.observe(this.#wake, Number.NEGATIVE_INFINITY); // a later message can precede the estimate
    }
    // With a test clock, `sleepFor` reads the node's time, and the save uses this corrected wake time.
    let correctedWake: Promise<number> | undefined;
    // Saves in the middle of a step, and keeps the agent due. The save may consume the message that
    // caused the step, and the step must still be repeated if it then fails.
    const saveUnfinished = async (turn: Turn<S>) => {
      if (correctedWake) wake = await correctedWake;
      const pending = wake ?? (woke ? this.#wake : null);
      const labels = { [unfinishedLabel]: String(pending ?? "none"), ...(!woke && { [unfinishedMessageLabel]: "true" }) };
      return this.save(own, turn, { ...this.#labels(0, this.#retries + 1), ...labels });
    };
    const turn = new Turn(own, this.stateForStep(own), saveUnfinished, this.options.stepLimit, this.warn, this.history);
    turn.isServed = true;
    turn.output.dropsIfFull = true;
    turn.questions.beginWait = this.#slot.beginWait;
    const receive = turn.receive.bind(turn);
    const served: ServeTurn<S> = Object.assign(turn, {
      woke,
      receive: async ({ timeout = 0, ...options }: ReceiveOptions = {}) => {
        if (turn.consumed.length >= maxConsumed) return undefined;
        const message = await receive({ ...options, timeout });
        if (timeout || !message || wake === null || wake !== this.#wake || wake <= this.#handled || precedes(message, wake))
          return message;
        turn.consumed.splice(turn.consumed.indexOf(message), 1);
        own.rewindInbox(message.number - 1);
        return undefined;
      },
      sleepUntil: (time: Date | number | null) => {
        wake = time === null ? null : millis(time);
        correctedWake = undefined;
      },
      sleepFor: (ms: number) => {
        served.sleepUntil(this.#grant.clock() + millis(ms));
        correctedWake = this.#grant.readTestClock?.().then((time) => millis(time + millis(ms)));
      },
    });
    let isLast: boolean;
    try {
      isLast = await this.attempt(turn, false, () => this.#step(served));
    } catch (error) {
      await turn.output.reset();
      const conflict = this.voter?.conflict;
      if (!conflict) throw error;
      if (!this.history.conflicts.record(conflict, turn.attempt)) throw conflict;
      this.#handled = handledBefore;
      this.#readLabels(); // the step may have saved in its middle
      return undefined;
    } finally {
      turn.hasFailed = true; // an effect that the step has left running must not set a deadline
      own.hold.progress();
      own.rewindInbox();
    }
    await turn.output.close();
    if (correctedWake) wake = await correctedWake;
    const isIgnored = cause > 0 && cause === own.firstUnread?.number && !turn.consumed.some(({ number }) => number === cause);
    const retries = isIgnored ? this.#retries + 1 : 0;
    await this.save(own, turn, { ...this.#labels(wake, retries), ...(isLast && { [finished]: "true" }) });
    this.history.commits.warnOfSkipped();
    this.#readLabels();
    return isLast ? done : undefined;
  }

  #labels(wake: number | null, retries: number): Record<string, string> {
    return {
      ...this.#kept,
      ...(wake !== null && { [wakeLabel]: String(wake) }),
      ...(retries > 0 && { [retriesLabel]: String(retries) }),
    };
  }

  /**
   * Consumes answers that arrived after their question timed out. No step receives them, so they
   * would keep the agent due.
   */
  async #dropAnswers(): Promise<undefined> {
    const consume = this.#own.unread.flatMap(({ number, labels }) => (answers in labels ? [number] : [])).slice(0, maxConsumed);
    if (consume.length > 0)
      await this.write(this.#own, { ...this.saved, labels: this.#labels(this.#wake, 0), consume, send: [] });
    return undefined;
  }

  protected override backOff(error: unknown): Promise<void> {
    throw error; // wait for the retry in the cluster's queue, so that another agent can run here meanwhile
  }
}
