// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Votes in the leader's memory for the served agents that have no owner.

import { HawserError, hasCode } from "../base/errors.js";
import { isBlank, restore } from "../codec/schema.js";
import { type Encoded, encode } from "../codec/state.js";
import { Agent } from "../store/agent.js";
import type { StoreConnection } from "../store/handle.js";
import { readAsStep } from "../store/reader.js";
import { Gate } from "../tasks/gate.js";
import { sleep, unlessAborted } from "../tasks/waits.js";
import type { DueOptions } from "../workers/due.js";
import { type Preparer, preparer } from "./prepare.js";
import { Runner, type RunOptions } from "./run.js";
import { type Ask, failuresBeforeDoubt, type Head, VoteChain } from "./vote-chain.js";
import { attach, type LeaderMessage, type Member, type Session, votingTimes } from "./voting-session.js";

const pause = 1000; // ms before a refused prefix is attached again
const maxTimer = 2 ** 31 - 1;
const lineOverhead = 4 << 10; // bytes that count for an agent, apart from its state

/** The max bytes of the states that one worker caches for votes. Tests lower it. */
export const voteCache = { maxBytes: 64 << 20 };

/** The options of `serve` that votes need. */
export type ServedVoteOptions<S> = RunOptions<S> & Required<Pick<RunOptions<S>, "prepare" | "log" | "stepLimit" | "ttl">>;

/** The votes of one served agent, and its cached state. */
interface Line {
  name: string;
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
  signal: AbortSignal,
  claimVotes: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const end = new AbortController();
  const stop = AbortSignal.any([signal, end.signal]);
  let claiming: AbortController | undefined;
  let claims: Promise<unknown> | undefined;
  const worker = new ServedVotes(db, options, due, () => claiming?.abort());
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
  /** The agents that have voted in this session, least recently used first. */
  readonly #lines = new Map<string, Line>();
  #cachedBytes = 0;
  /** The answers in progress, also those of earlier sessions. */
  readonly #running = new Set<Promise<void>>();

  constructor(db: StoreConnection, options: ServedVoteOptions<S>, due: DueOptions, onReady: () => void) {
    this.name = due.prefix;
    this.log = options.log;
    this.#db = db;
    this.#options = options;
    this.#due = due;
    this.#onReady = onReady;
    this.#slots = new Gate(due.concurrency);
  }

  /** Empties the cache, because a restore of the cluster reuses version numbers. */
  beginSession(): object[] {
    for (const { chain } of this.#lines.values()) chain.beginSession();
    this.#lines.clear();
    this.#cachedBytes = 0;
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
      if (commit && line.head) this.#cache(line, { ...line.head, ...commit.change, version: commit.version, isStored: true });
    }
    const votes = [...changed].flatMap((line) => this.#advance(line) ?? []);
    this.#evict();
    return votes.length > 0 ? Promise.all(votes) : undefined;
  }

  /** Returns the line of an agent, and marks it as recently used. */
  #use(name: string): Line {
    const warn = (message: string) => this.log(`agent ${name}: ${message}`);
    const { schema } = this.#options;
    const line = this.#lines.get(name) ?? { name, chain: new VoteChain({ name, fence: undefined, schema, warn }) };
    if (!this.#lines.delete(name)) this.#cachedBytes += lineOverhead;
    this.#lines.set(name, line);
    return line;
  }

  #cache(line: Line, head: NonNullable<Line["head"]>): void {
    if (this.#lines.get(line.name) === line) this.#cachedBytes += head.saved.data.length - (line.head?.saved.data.length ?? 0);
    line.head = head;
  }

  /** Forgets idle agents until the cache is within its limit. */
  #evict(): void {
    for (const { name, chain, head, answering } of this.#lines.values()) {
      if (this.#cachedBytes <= voteCache.maxBytes) return;
      if (answering || chain.hasOpenVotes || chain.asks.length > 0) continue;
      this.#lines.delete(name);
      this.#cachedBytes -= lineOverhead + (head?.saved.data.length ?? 0);
    }
  }

  /** Begins to answer the asks of an agent, and returns the answers in progress. */
  #advance(line: Line): Promise<void> | undefined {
    if (line.answering || !nextAsk(line)) return line.answering;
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
      return loaded ? this.#cache(line, loaded) : this.#limited(this.#rollBack(line.name));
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
      const stored = await agent.read({ version });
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
