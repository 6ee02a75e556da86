// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Votes in the leader's memory for an agent that this process owns.

import { hasCode } from "../base/errors.js";
import { StoredVotes } from "./stored-votes.js";
import { type Ask, VoteChain } from "./vote-chain.js";
import { overtaken, type VoteForm, type Voter } from "./votes.js";
import { attach, type LeaderMessage, type Member, needsStoredVotes, type Session } from "./voting-session.js";

/** Votes until the claim ends, in memory unless the program or the cluster needs stored votes. It never rejects. */
export async function keepVoting(voter: Voter, { storedVotes = false, isServed = false }): Promise<void> {
  const { own } = voter;
  const isStored = () => storedVotes || needsStoredVotes(own.db);
  while (voter.isActive) {
    try {
      if (isStored()) await new StoredVotes(voter).voteWhile(isStored, isServed);
      else await new ClaimedVotes(voter).vote();
    } catch (error) {
      voter.fail(error);
    }
  }
}

/** The votes of one claim. */
class ClaimedVotes implements Member, VoteForm {
  readonly name: string;
  readonly fence: string;
  readonly #voter: Voter;
  readonly #chain: VoteChain;
  /** Whether the leader has confirmed the first attach. */
  #isReady = false;
  /**
   * The cluster's time in ms of the first decision for which a step has waited. Transactions that arrive later are left
   * for the next round, so neither side starves.
   */
  #cutoff = Number.POSITIVE_INFINITY;
  /** Set while asks are being answered. */
  #answering: Promise<void> | undefined;

  constructor(voter: Voter) {
    const { own, settings } = voter;
    this.name = own.name;
    this.fence = own.hold.fence;
    this.#voter = voter;
    this.#chain = new VoteChain({ name: this.name, fence: this.fence, schema: settings.schema, warn: settings.warn });
  }

  /** Votes until the claim ends, or until the cluster turns out to have only stored votes. */
  async vote(): Promise<void> {
    const { own } = this.#voter;
    this.#voter.form = this;
    this.#voter.isWanted = true;
    try {
      await attach(own.db, this, own.signal);
    } catch (error) {
      if (!hasCode(error, "unimplemented")) throw error;
      if (this.#chain.hasOpenVotes) own.hold.lose("the cluster cannot report the decisions of its votes");
    } finally {
      this.#chain.asks = [];
      await this.#answering;
    }
  }

  get hasAsks(): boolean {
    return this.#chain.asks.length > 0 || this.#chain.hasOpenVotes;
  }

  log(message: string): void {
    this.#voter.settings.log(message);
  }

  beginSession(): object[] {
    const open = this.#chain.beginSession();
    this.#advance();
    return open;
  }

  receive(messages: LeaderMessage[], session: Session): Promise<void> | undefined {
    const voter = this.#voter;
    for (const message of messages) {
      const commit = this.#chain.receive(message, session);
      if (commit) voter.commit(commit.txn, commit.change, commit.version, commit.seen, voter.own.keptWake());
      if (message.type !== "ready") continue;
      this.#isReady = true;
      this.#checkHead(message.head ?? 0);
    }
    if (voter.isOpen && voter.isClosing && messages.some(({ type }) => type === "done" || type === "void"))
      this.#cutoff = voter.own.stop.aborted ? Number.NEGATIVE_INFINITY : Math.min(this.#cutoff, voter.own.db.clock.now());
    this.#advance();
    return this.#answering;
  }

  allowed(): void {
    this.#advance();
  }

  /** Gives up the claim if the vote of a previous owner has created a newer version. */
  #checkHead(head: number): void {
    const { own } = this.#voter;
    if (head > own.head && !this.#chain.hasOpenVotes) own.hold.lose(overtaken(head));
  }

  /** Returns the ask that the agent answers next, unless that ask must wait. */
  #next(): Ask | undefined {
    const ask = this.#voter.isActive ? this.#chain.next(this.#voter.own.head) : undefined;
    const arrival = Math.floor((ask?.attempt ?? 0) / 1000);
    return arrival <= this.#cutoff ? ask : undefined;
  }

  /** Ends the round if it is over, and otherwise answers the asks as soon as the step allows. */
  #advance(): void {
    const voter = this.#voter;
    if (this.#answering) return;
    if (this.#isReady && !this.#chain.hasOpenVotes && !this.#next()) {
      this.#cutoff = Number.POSITIVE_INFINITY;
      voter.endRound();
    }
    if (!this.#next()) return;
    voter.isWanted = true;
    if (!voter.isOpen) return;
    this.#answering = this.#answer().finally(() => {
      this.#answering = undefined;
      this.#advance();
    });
  }

  async #answer(): Promise<void> {
    const voter = this.#voter;
    const { own, settings } = voter;
    await Promise.resolve(); // `prepare` runs after the call that has allowed it
    for (let ask = this.#next(); ask; ask = this.#next()) {
      this.#checkHead(ask.head);
      if (!voter.isActive) return;
      const isStored = !own.known.isEmpty && own.known.schema === (settings.schema ?? "");
      const head = { ...voter.states, version: own.head, isStored };
      await this.#chain.answer(ask, head, (states, request) => voter.prepare(states, request));
    }
  }
}
