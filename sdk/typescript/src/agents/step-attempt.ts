// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Gives each transaction of a step an identity that is the same in every repeat. The node keeps the commit under
// that identity until the runner saves the step, and so commits it only once.

import type { AsyncLocalStorage } from "node:async_hooks";
import { invalid } from "../base/errors.js";
import { builtin } from "../base/runtime.js";
import type { Owned } from "../store/agent.js";
import type { Message } from "../store/message.js";
import type { EffectStream, TurnStream } from "../store/turn-stream.js";
import type { Connection } from "../transport/connection.js";
import { type Conflicts, isProgress, type StepCall, type StepSave } from "./conflicts.js";
import { Occurrences } from "./occurrences.js";
import type { StepCommits } from "./step-commits.js";
import { type Commit, clusterStatus, type Initiator, type TxnCall } from "./transact.js";

/** The attempt in which the caller runs. It is undefined in a runtime without `node:async_hooks`. */
const current: AsyncLocalStorage<StepAttempt | undefined> | undefined =
  builtin && new (builtin("node:async_hooks").AsyncLocalStorage)();

/** Returns the attempt that has begun the calling code, if there is one. It may have ended. */
export function currentAttempt(): StepAttempt | undefined {
  return current?.getStore();
}

/** Runs `work` as a part of no step. */
export function outsideSteps<T>(work: () => T): T {
  return current ? current.run(undefined, work) : work();
}

/** The members of a `Turn` that its attempt uses. */
interface StepTurn {
  readonly agent: Owned;
  readonly consumed: Message[];
  readonly output: TurnStream;
  readonly voter: { expectRequest(call: Promise<unknown>): void } | undefined;
  checkConflict(): void;
}

/** The knowledge that the attempts of a step share. */
export interface StepHistory {
  commits: StepCommits;
  conflicts: Conflicts;
}

/** One attempt of a step. */
export class StepAttempt implements Initiator {
  status: "running" | "returned" | "failed" = "running";
  readonly commits: StepCommits;
  /** Whether this attempt has made a new commit. */
  hasCommitted = false;
  /** Whether this attempt has begun a transaction. */
  #hasTransacted = false;
  readonly #conflicts: Conflicts;
  readonly #turn: StepTurn;
  readonly #ensureVersion: () => Promise<void>;
  /** The numbers of the transactions since the last save, apart from those in effects. */
  #occurrences = new Occurrences();
  readonly #inEffects = new WeakMap<EffectStream, Occurrences>();
  /** The step's saves in progress. These promises never reject. */
  readonly #saves = new Set<Promise<unknown>>();

  /** `ensureVersion` saves the agent's first version, if it has none. */
  constructor(turn: StepTurn, { commits, conflicts }: StepHistory, ensureVersion: () => Promise<void>) {
    this.#turn = turn;
    this.commits = commits;
    this.#conflicts = conflicts;
    this.#ensureVersion = ensureVersion;
  }

  /** Set while the attempt withholds its votes: see `Agent.beginWait`. */
  get beginWait(): (() => () => void) | undefined {
    return this.#turn.agent.beginWait;
  }

  /** The number of the first message that the step has taken since its last save, if any. */
  get firstMessage(): number | undefined {
    return this.#turn.consumed[0]?.number;
  }

  /** Calls the step's function. */
  async run<T>(step: () => Promise<T> | T): Promise<T> {
    this.commits.beginAttempt();
    this.#conflicts.beginAttempt();
    try {
      const result = await (current ? current.run(this, step) : step());
      this.status = "returned";
      return result;
    } catch (error) {
      this.status = "failed";
      throw error;
    }
  }

  /** Delays new transactions until a save has ended, because the save changes their identity. */
  async during(save: Promise<void>): Promise<void> {
    const ended = save.catch(() => {});
    this.#saves.add(ended);
    await save.finally(() => this.#saves.delete(ended));
  }

  /** Calls `work` when no save is in progress, and synchronously if none is. */
  async afterSaves<T>(work: () => Promise<T>): Promise<T> {
    while (this.#saves.size > 0) await Promise.all(this.#saves);
    return work();
  }

  /**
   * Reports whether a save in the middle of the step may only repeat a save of an earlier attempt, perhaps in another
   * process. It must then keep the commits that followed, or the step would pay again.
   */
  mayRepeat(save: StepSave): boolean {
    if (this.status !== "running" || isProgress(save)) return false;
    return !this.#hasTransacted || this.#conflicts.hasCommitsAhead;
  }

  /** Waits for a commit: see `Conflicts.awaitCommit`. */
  awaitCommit(wait: () => Promise<void>): Promise<void> {
    return this.#conflicts.awaitCommit(wait);
  }

  /** Records that a save has made the node forget the step's commits. */
  saved(): void {
    this.#occurrences = new Occurrences();
    this.commits.saved();
  }

  /** Runs a transaction that the step has begun. */
  transact(call: TxnCall): Promise<Commit> {
    return this.afterSaves(async () => {
      if (this.status === "returned") return call.send();
      const { agent, voter, output } = this.#turn;
      const effect = output.effect();
      this.#turn.checkConflict();
      this.#hasTransacted = true;
      const sent = call.id ? this.#sendWithId(call, call.id, effect) : this.#sendOnce(call, effect);
      if (!call.id) this.commits.track(sent, agent.signal);
      if (call.db.namespace === agent.db.namespace && call.participants.some((each) => each.agent === agent.name))
        voter?.expectRequest(sent);
      const commit = await sent;
      if (!commit.repeated) this.hasCommitted = true;
      return commit;
    });
  }

  #sendWithId(call: TxnCall, id: string, effect: EffectStream | undefined): Promise<Commit> {
    const send = () => this.commits.recording(id, call.send);
    return effect || this.status === "failed" ? send() : this.#conflicts.guard(describe(call, this.firstMessage), send);
  }

  /** Sends a transaction with its identity. */
  async #sendOnce(call: TxnCall, effect: EffectStream | undefined): Promise<Commit> {
    const { db, send } = call;
    const own = this.#turn.agent;
    const hasFailed = this.status === "failed";
    const scope = effect ? this.#scopeOf(effect) : `messages/${this.#turn.consumed.map(({ number }) => number).join(",")}`;
    const described = describe(call, this.firstMessage);
    const occurrences = effect ? (this.#inEffects.get(effect) ?? new Occurrences()) : this.#occurrences;
    if (effect) this.#inEffects.set(effect, occurrences);
    if (!(await isSameCluster(db, own.db))) return send();
    if (hasFailed && !effect) {
      throw invalid(
        `a failed step of agent ${own.name} began this transaction, and its repeat could commit it again; ` +
          "nothing was sent; pass an id to a transaction that does not belong to the step",
      );
    }
    await this.#ensureVersion();
    const order = JSON.stringify([scope, described.payloads]);
    const [occurrence, free] = occurrences.take(order);
    const namespace = db.namespace === own.db.namespace ? undefined : own.db.namespace;
    const step = { namespace, agent: own.name, fence: own.hold.fence, after: own.head, scope, occurrence };
    try {
      if (effect) return await send(step); // a repeat skips a finished effect, and need not reach its commits
      const identity = JSON.stringify([scope, described.payloads, occurrence]);
      return await this.#conflicts.guard({ ...described, order, identity }, () => send(step));
    } catch (error) {
      free(); // the program's own retry then finds a commit whose response was lost
      throw error;
    }
  }

  #scopeOf({ agent, id }: EffectStream): string {
    const own = this.#turn.agent;
    const isOwn = agent.name === own.name && agent.db.namespace === own.db.namespace;
    return isOwn ? `effect/${id}` : `effect-of/${JSON.stringify([agent.db.namespace, agent.name, id])}`;
  }
}

/** Describes a transaction independently of the order of its participants. */
function describe({ db, id, participants }: TxnCall, firstMessage: number | undefined): StepCall {
  const sorted = participants.toSorted((a, b) => (a.agent < b.agent ? -1 : 1));
  const agents = JSON.stringify([db.namespace, sorted.map(({ agent }) => agent)]);
  return { id, identity: undefined, agents, payloads: JSON.stringify([db.namespace, sorted]), firstMessage };
}

/** Reports whether a client belongs to the same cluster as the client `known`, which has had a response. */
async function isSameCluster(db: Connection, known: Connection): Promise<boolean> {
  if (db === known) return true;
  if (db.cluster !== known.cluster) await clusterStatus(db); // a client learns its cluster from a response
  return db.cluster.split(".")[0] === known.cluster.split(".")[0];
}
