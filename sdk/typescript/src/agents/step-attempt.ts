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
import { Occurrences } from "./occurrences.js";
import type { StepConflict } from "./overlap.js";
import type { StepCommits } from "./step-commits.js";
import { type Commit, clusterStatus, type Initiator, type TxnCall } from "./transact.js";
import type { Voter } from "./votes.js";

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
  readonly voter: Voter | undefined;
  checkConflict(): void;
}

/** One attempt of a step. */
export class StepAttempt implements Initiator {
  status: "running" | "returned" | "failed" = "running";
  readonly commits: StepCommits;
  /** The ids of the transactions that this attempt has committed, without those that it got as repeated. */
  readonly made = new Set<string>();
  readonly #turn: StepTurn;
  readonly #ensureVersion: () => Promise<void>;
  /** The numbers of the transactions since the last save, apart from those in effects. */
  #occurrences = new Occurrences();
  readonly #inEffects = new WeakMap<EffectStream, Occurrences>();
  /** The step's saves in progress. These promises never reject. */
  readonly #saves = new Set<Promise<unknown>>();

  /** `ensureVersion` saves the agent's first version, if it has none. */
  constructor(turn: StepTurn, commits: StepCommits, ensureVersion: () => Promise<void>) {
    this.#turn = turn;
    this.commits = commits;
    this.#ensureVersion = ensureVersion;
  }

  /** Set while the attempt withholds its votes: see `Agent.beginWait`. */
  get beginWait(): (() => () => void) | undefined {
    return this.#turn.agent.beginWait;
  }

  /** Calls the step's function. */
  async run<T>(step: () => Promise<T> | T): Promise<T> {
    this.commits.beginAttempt();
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

  /** Records that a save has made the node forget the step's commits. */
  saved(): void {
    this.#occurrences = new Occurrences();
  }

  /** Reports whether a conflict is with a new commit of this attempt, although the attempt has skipped an earlier commit. */
  isDiverging({ txn }: StepConflict): boolean {
    return this.made.has(txn) && this.commits.hasSkipped;
  }

  /** Runs a transaction that the step has begun. */
  transact(call: TxnCall): Promise<Commit> {
    return this.afterSaves(async () => {
      if (this.status === "returned") return call.send();
      const { agent, voter, output } = this.#turn;
      const effect = output.effect();
      this.#turn.checkConflict();
      const sent = call.id ? this.commits.recording(call.id, call.send) : this.#sendOnce(call, effect);
      if (!call.id) this.commits.track(sent, agent.signal);
      if (call.db.namespace === agent.db.namespace && call.participants.some((each) => each.agent === agent.name))
        voter?.expectRequest(sent);
      const commit = await sent;
      if (!commit.repeated) this.made.add(commit.txn);
      if (!effect && this.status === "running") this.commits.reach(commit.txn); // a repeat skips a finished effect
      return commit;
    });
  }

  /** Sends a transaction with its identity. */
  async #sendOnce({ db, participants, send }: TxnCall, effect: EffectStream | undefined): Promise<Commit> {
    const own = this.#turn.agent;
    const hasFailed = this.status === "failed";
    const scope = effect ? this.#scopeOf(effect) : `messages/${this.#turn.consumed.map(({ number }) => number).join(",")}`;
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
    const payloads = participants.map((each) => JSON.stringify(each)).sort();
    const [occurrence, free] = occurrences.take(JSON.stringify([scope, db.namespace, payloads]));
    const namespace = db.namespace === own.db.namespace ? undefined : own.db.namespace;
    try {
      return await send({ namespace, agent: own.name, fence: own.hold.fence, after: own.head, scope, occurrence });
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

/** Reports whether a client belongs to the same cluster as the client `known`, which has had a response. */
async function isSameCluster(db: Connection, known: Connection): Promise<boolean> {
  if (db === known) return true;
  if (db.cluster !== known.cluster) await clusterStatus(db); // a client learns its cluster from a response
  return db.cluster.split(".")[0] === known.cluster.split(".")[0];
}
