// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The asks and the open votes of one agent that votes in the leader's memory.

import { random, sha256 } from "../base/bytes.js";
import { hasCode } from "../base/errors.js";
import { difference } from "../codec/delta.js";
import { type Encoded, isSame } from "../codec/state.js";
import { failureText, reasonForNo, requestOf, type TxnRequest } from "./prepare.js";
import type { Change, States } from "./votes.js";
import type { LeaderMessage, Session } from "./voting-session.js";

// Sizes in bytes.
const maxInline = 64 << 10; // of a state or a patch in a message
const minPatched = 1 << 10; // of a state that is worth a patch
const maxPatched = 8 << 20; // of a state that the leader patches
const maxWholeAhead = 16 << 10; // of a whole state on which a further vote may rest
const maxOpenBytes = 32 << 20; // of the states of an agent's open votes
/** The number of failed answers after which a voter assumes that its copy of the base differs from the stored one. */
export const failuresBeforeDoubt = 2;

/** A request for a vote. It can be answered only in its own session. */
export interface Ask extends LeaderMessage {
  head: number;
  session: Session;
  /** Whether the agent has answered with a failure. The leader then withdraws this ask and all later ones. */
  hasFailed?: boolean;
}

/** An agent's newest version. */
export interface Head extends States {
  version: number;
  /** Whether `saved` has the stored bytes, as opposed to a migrated or initial state. */
  isStored: boolean;
}

/** A vote that waits for its decision. */
interface OpenVote {
  ask: Ask;
  /** The change of a yes. */
  change: Change | undefined;
  /** Whether the state was sent as a patch. The leader can patch no other state before its commit. */
  isPatch: boolean;
  /** Whether the next vote must wait for this vote's decision. */
  isLast: boolean;
}

/** A commit of an agent's vote. */
export interface Commit {
  txn: string;
  change: Change;
  version: number;
  seen: string | undefined;
}

/** The agent of a chain. */
interface Subject {
  name: string;
  fence: string | undefined;
  schema: string | undefined;
  warn(message: string): void;
}

/** Answers an agent's asks in order, each on the state that the open votes would leave. */
export class VoteChain {
  /** The asks without a vote, oldest first. */
  asks: Ask[] = [];
  #open: OpenVote[] = [];
  readonly #agent: Subject;
  /** The last failure that was logged. */
  #logged = "";

  constructor(agent: Subject) {
    this.#agent = agent;
  }

  get hasOpenVotes(): boolean {
    return this.#open.length > 0;
  }

  /** Drops the asks of a session that has ended, and returns the open votes for the next attach. */
  beginSession(): object[] {
    this.asks = [];
    return this.#open.map(({ ask: { ask, txn, attempt } }) => ({ ask, txn, attempt }));
  }

  /** Handles an ask, a void or a done, and returns the commit that a done reports. */
  receive(message: LeaderMessage, session: Session): Commit | undefined {
    const { type, ask: number, committed, version, seen } = message;
    if (type === "ask") this.asks.push({ head: 0, ...message, session });
    if (type === "void") {
      this.asks = this.asks.filter(({ ask }) => ask < number);
      this.#open = this.#open.filter(({ ask }) => ask.ask < number);
    }
    const [oldest] = this.#open;
    if (type !== "done" || oldest?.ask.ask !== number) return undefined;
    this.#open.shift();
    return committed && version && oldest.change ? { txn: oldest.ask.txn, change: oldest.change, version, seen } : undefined;
  }

  /** Returns the ask that the agent can answer now, if there is one. `version` is the agent's newest version. */
  next(version: number): Ask | undefined {
    const [ask] = this.asks;
    const last = this.#open.at(-1);
    if (!ask || ask.hasFailed || ask.session.signal.aborted || last?.isLast) return undefined;
    const isOvertaken = last !== undefined && ask.head > this.#baseAfter(version); // the open votes will be refused
    return isOvertaken ? undefined : ask;
  }

  #baseAfter(version: number): number {
    return version + this.#open.filter(({ change }) => change).length;
  }

  /** Answers the result of `next`, unless the ask is withdrawn meanwhile. It never rejects. */
  async answer(ask: Ask, head: Head, prepare: (states: States, request: TxnRequest) => Promise<Change>): Promise<void> {
    const { name, schema, warn } = this.#agent;
    const previous = this.#open.findLast(({ change }) => change);
    const from = previous?.change ?? head;
    const base = this.#baseAfter(head.version);
    const isLast = base === 0 || !isSame(from.saved, from.unsaved);
    const began = performance.now();
    let change: Change;
    try {
      change = await prepare(from, requestOf(name, ask));
    } catch (error) {
      const reason = reasonForNo(error, warn);
      if (reason === undefined) return this.fail(ask, error, "prepare failed");
      if (this.#add({ ask, change: undefined, isPatch: false, isLast }))
        this.#send(ask, { type: "no", base, reason, took_ms: performance.now() - began });
      return;
    }
    const yes = { type: "yes", base, took_ms: performance.now() - began, schema, content_type: change.saved.type };
    const { data } = change.saved;
    const mayPatch = (previous?.isPatch ?? head.isStored) && !ask.whole && (ask.failures ?? 0) < failuresBeforeDoubt;
    const patch = mayPatch ? await patchOf(from.saved, change.saved) : undefined;
    const isLarge = patch ? (this.#open.length + 1) * data.length > maxOpenBytes : data.length > maxWholeAhead;
    if (!this.#add({ ask, change, isPatch: patch !== undefined, isLast: isLast || isLarge })) return;
    if (patch) this.#send(ask, { ...yes, ...patch });
    else if (data.length <= maxInline) this.#send(ask, { ...yes, state_base64: data.toBase64() });
    else await this.#upload(ask, base, change.saved);
  }

  /** Replaces the oldest ask with its vote, and reports whether the ask was still there. */
  #add(vote: OpenVote): boolean {
    if (this.asks[0] !== vote.ask) return false;
    this.asks.shift();
    this.#open.push(vote);
    return true;
  }

  /** Answers that the agent cannot vote yet. The leader asks again after a pause. */
  fail(ask: Ask, error: unknown, problem: string): void {
    ask.hasFailed = true;
    const reason = failureText(error);
    const line = `${problem} in transaction ${ask.txn}, and will be retried: ${reason}`;
    if (line !== this.#logged) this.#agent.warn(line);
    this.#logged = line;
    this.#send(ask, { type: "failed", reason });
  }

  #send({ session, agent, fence, ask }: Ask, answer: object): void {
    session.send({ agent, fence, ask, ...answer });
  }

  /** Votes yes with a state that is too large for a message. */
  async #upload(ask: Ask, base: number, { data, type }: Encoded): Promise<void> {
    const { session } = ask;
    const { name, fence, schema } = this.#agent;
    const headers = {
      "Content-Type": type,
      "Hawser-Instance": session.db.instance,
      "Idempotency-Key": random(16),
      ...(base > 0 ? { "If-Match": `"${base}"` } : { "If-None-Match": "*" }),
      ...(fence && { "Hawser-Fence": fence }),
      ...(schema && { "Hawser-Schema": schema }),
    };
    const query = { txn: ask.txn, session: session.id, ask: ask.ask };
    const signal = AbortSignal.any([session.signal]); // Node.js warns about more than 10 listeners on one signal
    try {
      await session.db.call("PUT", `votes/${name}`, { query, headers, body: data, write: true, signal });
    } catch (error) {
      // The leader ignores the failure if it has received the vote, and otherwise withdraws the ask.
      if (!signal.aborted && !hasCode(error, "refused")) this.fail(ask, error, "sending the state failed");
    }
  }
}

/** Returns the fields of a yes that describe `next` as a patch, if there is a short one. */
async function patchOf({ data: base }: Encoded, { data: next }: Encoded): Promise<object | undefined> {
  if (next.length < minPatched || Math.max(base.length, next.length) > maxPatched) return undefined;
  const patch = difference(base, next);
  if (!patch || patch.length > maxInline) return undefined;
  return { patch_base64: patch.toBase64(), sha256: (await sha256(next)).toHex() };
}
