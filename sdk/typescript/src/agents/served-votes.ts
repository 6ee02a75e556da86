// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Votes in the leader's memory for the served agents that have no owner.

import { HawserError, hasCode } from "../base/errors.js";
import { SaveCache } from "../codec/save-cache.js";
import { isBlank, restore } from "../codec/schema.js";
import { type Encoded, encode } from "../codec/state.js";
import { Agent } from "../store/agent.js";
import type { StoreConnection } from "../store/handle.js";
import { readAsStep } from "../store/reader.js";
import { Gate } from "../tasks/gate.js";
import { sleep, unlessAborted } from "../tasks/waits.js";
import type { DueOptions } from "../workers/due.js";
import { baseOf, type KeptStates } from "./kept-states.js";
import { type Preparer, preparer } from "./prepare.js";
import { Runner, type RunOptions } from "./run.js";
import { type Ask, failuresBeforeDoubt, type Head, VoteChain } from "./vote-chain.js";
import { attach, type LeaderMessage, type Member, type Session, votingTimes } from "./voting-session.js";

const pause = 1000; // ms before a refused prefix is attached again
const maxTimer = 2 ** 31 - 1;

/** The options of `serve` that votes need. */
export type ServedVoteOptions<S> = RunOptions<S> & Required<Pick<RunOptions<S>, "prepare" | "log" | "stepLimit" | "ttl">>;

/** The votes of one served agent, and the state on which it votes. */
export interface Line {
  name: string;
  /** The number of the session in which the version number of `head` identifies its state. */
  session: number;
  chain: VoteChain;
  head?: Head & { prepare: Preparer };
  /** Set while asks are being answered. */
  answering?: Promise<void> | undefined;
}

/**
 * Votes for the agents below a prefix until the signal aborts. While the cluster has only stored votes, it runs
 * `claimVotes` instead, until the signal that it passes aborts.
 */
export async function voteForPrefix<S>(
  db: StoreConnection,
  options: ServedVoteOptions<S>,
  due: DueOptions,
  kept: KeptStates<Line>,
  signal: AbortSignal,
  claimVotes: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const end = new AbortController();
  const stop = AbortSignal.any([signal, end.signal]);
  let claiming: AbortController | undefined;
  let claims: Promise<unknown> | undefined;
  const worker = new ServedVotes(db, options, due, kept, () => claiming?.abort());
  try {
    while (!stop.aborted) {
      try {
        await attach(db, worker, stop);
      } catch (error) {
        const isUnsupported = hasCode(error, "unimplemented");
        if (!isUnsupported) due.onError(error);
        if (isUnsupported && (!claiming || claiming.signal.aborted)) {
          claiming = new AbortController();
          claims = Promise.all([claims, claimVotes(AbortSignal.any([stop, claiming.signal]))]);
          claims.catch(() => end.abort());
        }
        await sleep(isUnsupported ? votingTimes.recheck : pause, stop).catch(() => {});
      }
    }
  } finally {
    end.abort();
    await worker.stop();
    await claims;
  }
}

/** The votes of one call of `serve`. */
class ServedVotes<S> implements Member {
  readonly name: string;
  readonly fence = undefined;
  readonly log: (message: string) => void;
  readonly #db: StoreConnection;
  readonly #options: ServedVoteOptions<S>;
  readonly #due: DueOptions;
  readonly #onReady: () => void;
  readonly #slots: Gate;
  /** The agents with asks or open votes. The lines of other agents are among the kept states. */
  readonly #lines = new Map<string, Line>();
  readonly #kept: KeptStates<Line>;
  #session = 0;
  /** The answers in progress, also those of earlier sessions. */
  readonly #running = new Set<Promise<void>>();

  constructor(db: StoreConnection, options: ServedVoteOptions<S>, due: DueOptions, kept: KeptStates<Line>, onReady: () => void) {
    this.name = due.prefix;
    this.log = options.log;
    this.#db = db;
    this.#options = options;
    this.#due = due;
    this.#kept = kept;
    this.#onReady = onReady;
    this.#slots = new Gate(due.concurrency);
  }

  /** Invalidates all lines, because a restore of the cluster reuses version numbers. */
  beginSession(): object[] {
    for (const { chain } of this.#lines.values()) chain.beginSession();
    this.#lines.clear();
    this.#session++;
    return [];
  }

  /** Waits for the running calls of `prepare`, until the grace period ends. */
  async stop(): Promise<void> {
    this.beginSession();
    if (this.#running.size === 0) return;
    const ended = new AbortController();
    const grace = sleep(Math.min(this.#due.graceLeft?.() ?? maxTimer, maxTimer), ended.signal);
    await Promise.race([Promise.all(this.#running), grace]).finally(() => ended.abort());
  }

  receive(messages: LeaderMessage[], session: Session): Promise<unknown> | undefined {
    const changed = new Set<Line>();
    for (const message of messages) {
      if (message.type === "ready") this.#onReady();
      const line = message.type === "ask" ? this.#use(message.agent) : this.#lines.get(message.agent);
      if (!line) continue;
      changed.add(line);
      const commit = line.chain.receive(message, session);
      if (commit && line.head) line.head = { ...line.head, ...commit.change, version: commit.version, isStored: true };
    }
    const votes = [...changed].flatMap((line) => this.#advance(line) ?? []);
    return votes.length > 0 ? Promise.all(votes) : undefined;
  }

  /** Returns the line of an agent that has got an ask. */
  #use(name: string): Line {
    let line = this.#lines.get(name) ?? this.#kept.get(name)?.votes?.data;
    if (line?.session !== this.#session) {
      const warn = (message: string) => this.log(`agent ${name}: ${message}`);
      const { schema } = this.#options;
      line = { name, session: this.#session, chain: new VoteChain({ name, fence: undefined, schema, warn }) };
    }
    this.#lines.set(name, line);
    return line;
  }

  /** Moves a line to the kept states, unless it is in use. */
  #keepIfIdle(line: Line): void {
    const { name, chain, head } = line;
    if (this.#lines.get(name) !== line || chain.hasOpenVotes || chain.asks.length > 0) return;
    this.#lines.delete(name);
    const { version = 0, cache = new SaveCache().copy() } = this.#kept.get(name) ?? {};
    if (head?.isStored) cache.keep(head.saved.data, true);
    const bytes = head && head.saved.data !== cache.base ? head.saved.data.length : 0;
    this.#kept.keep(name, { version: head?.isStored ? head.version : version, cache, votes: { data: line, bytes } });
  }

  /** Begins to answer the asks of an agent, and returns the answers in progress. */
  #advance(line: Line): Promise<void> | undefined {
    if (line.answering) return line.answering;
    if (!nextAsk(line)) return void this.#keepIfIdle(line);
    const answering = this.#answer(line).finally(() => {
      this.#running.delete(answering);
      line.answering = undefined;
      void this.#advance(line);
    });
    this.#running.add(answering);
    line.answering = answering;
    return answering;
  }

  async #answer(line: Line): Promise<void> {
    while (nextAsk(line)) {
      const leave = await this.#slots.enter();
      const ask = nextAsk(line);
      if (ask) await this.#vote(line, ask).catch((error) => line.chain.fail(ask, error, "loading the state failed"));
      leave();
    }
  }

  /** Answers an ask, or loads the state that it needs. */
  async #vote(line: Line, ask: Ask): Promise<void> {
    const { head, chain } = line;
    const isInDoubt = (ask.failures ?? 0) >= failuresBeforeDoubt;
    const isOutdated = head && (isInDoubt ? ask.head !== head.version : ask.head > head.version);
    if (!head || (isOutdated && !chain.hasOpenVotes)) {
      const loaded = await this.#limited(this.#load(line.name, ask));
      if (!loaded) return this.#limited(this.#rollBack(line.name));
      line.head = loaded;
      return;
    }
    await chain.answer(ask, head, async (states, request) => {
      const [saved, origins] = await this.#limited(head.prepare(states.saved, request, false));
      return { saved, unsaved: saved, origins };
    });
  }

  /** Limits work that calls the program's `check`. */
  #limited<T>(work: Promise<T>): Promise<T> {
    const { check, stepLimit } = this.#options;
    return check ? unlessAborted(work, AbortSignal.timeout(Math.ceil(Math.min(stepLimit, maxTimer)))) : work;
  }

  /** Loads the version that an ask names. It returns `undefined` if that version is damaged, or fails the check. */
  async #load(name: string, { head: version, schema = "" }: Ask): Promise<Line["head"]> {
    const options = this.#options;
    const headOf = (saved: Encoded, isStored: boolean, hasUnknown: boolean) => {
      return { version, saved, unsaved: saved, isStored, prepare: preparer(options.prepare, options, hasUnknown) };
    };
    const agent = new Agent(this.#db, name);
    try {
      const stored = await agent.read({ version }, await baseOf(this.#kept.get(name)));
      if (stored.data.length === 0 && (await isBlankVersion(agent, version))) return headOf(encode(options.start), false, false);
      const { encoded, unknown } = await restore(name, { version, schema }, stored, options);
      return headOf(encoded, encoded.data === stored.data, unknown !== undefined);
    } catch (error) {
      if (!hasCode(error, "corrupt", "invalid")) throw error;
      return undefined;
    }
  }

  /** Rolls an agent back to its newest usable version. It always throws, because the ask names an unusable version. */
  async #rollBack(name: string): Promise<never> {
    const agent = new Agent(this.#db, name);
    await readAsStep(agent, this.#options); // without a usable version, a claim would only withdraw the ask
    await new Restorer(agent, () => {}, this.#options).rollBack(agent);
    throw changed("the agent was rolled back to a usable version");
  }
}

const nextAsk = ({ chain, head }: Line) => chain.next(head?.version ?? 0);
const changed = (detail: string) => new HawserError({ code: "unavailable", retry: "backoff", detail });

/** Reports whether an empty version is the one with which a message has created the agent. */
async function isBlankVersion(agent: Agent, number: number): Promise<boolean> {
  const newest = await agent.newest();
  if (newest?.version !== number) throw changed("the agent has a newer version");
  return isBlank(newest);
}

/** Restores an agent as its next step would. */
class Restorer<S> extends Runner<S> {
  async rollBack(agent: Agent): Promise<void> {
    const { ttl } = this.options;
    await agent.claim(async (own) => own.hold.version && this.restore(own, own.hold.version), {
      ...(ttl && { ttl }),
      timeout: 0,
    });
  }
}
