// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Stored votes, for a `prepare` that calls a service, and for clusters below feature level 11.

import { type Bytes, random } from "../base/bytes.js";
import { HawserError, hasCode } from "../base/errors.js";
import { scrub } from "../base/scrub.js";
import { isTransient } from "../base/transient.js";
import { type AgentInfo, labelHeader, lastSave } from "../base/version.js";
import type { Encoded } from "../codec/state.js";
import { longPoll } from "../leases/lease.js";
import type { Owned } from "../store/agent.js";
import { sleep } from "../tasks/waits.js";
import { decisionsOf, isUndecided } from "./decisions.js";
import { failureText, reasonForNo, requestOf } from "./prepare.js";
import { clusterStatus, type TxnInfo } from "./transact.js";
import { type Change, overtaken, type VoteForm, type Voter } from "./votes.js";

const reportInterval = 1000; // min ms between two reports of a failed `prepare`
const retryPause = 250; // ms after a transient error
const decisionWait = 100; // max ms for which a vote claim waits for a decision

/** The time in ms after a round of votes in which a served agent begins no long poll. Tests lengthen it. */
export const pollDelay = { ms: 50 };

type VoteRequests = {
  turn?: TxnInfo;
  payload?: string;
  payload_base64?: string;
  head: number;
  queued?: number;
  decided: TxnInfo[];
};

/** The stored votes of one claim. The agent votes in one transaction at a time, and each vote outlasts the claim. */
export class StoredVotes implements VoteForm {
  readonly #voter: Voter;
  readonly #own: Owned;
  /** The end of a served agent's last round. It is undefined during a long poll, and under `run`. */
  #idleSince: number | undefined;
  /** Whether a step has begun a transaction since the last long poll. */
  #expectsRequest = false;
  /** The last error of `prepare` that was sent to a node. */
  #reported: { key: string; reason: string; at: number } | undefined;

  constructor(voter: Voter) {
    this.#voter = voter;
    this.#own = voter.own;
  }

  allowed(isBetweenSteps: boolean): void {
    if (this.#idleSince === undefined) return;
    if (isBetweenSteps || performance.now() - this.#idleSince >= pollDelay.ms) this.#voter.isWanted = true;
  }

  expectRequest(): void {
    this.#expectsRequest = true;
    this.#voter.notify();
  }

  /** Votes until the claim ends, or until `isNeeded` returns false between two rounds. It throws lasting errors. */
  async voteWhile(isNeeded: () => boolean, isServed: boolean): Promise<void> {
    const voter = this.#voter;
    voter.form = this;
    for (let isFirst = true; voter.isActive && isNeeded(); isFirst = false) {
      try {
        if (isFirst || (await this.#pollRequests(await this.#awaitPoll())).turn) await this.#voteRound();
      } catch (error) {
        if (!isTransient(error)) throw error;
        voter.settings.log(`will retry voting shortly: ${scrub(String(error))}`);
        await sleep(retryPause);
      }
      this.#idleSince = isServed ? performance.now() : undefined;
      voter.endRound();
    }
  }

  /**
   * Votes in the queued transactions, under a claim that runs no step. A vote outlasts the claim. The voter therefore
   * waits for a decision only briefly, if another transaction follows, and if `mayWait`. Each vote may take `limit` ms.
   */
  async voteOnDemand(mayWait: () => boolean, limit: number | undefined): Promise<void> {
    let duties = await this.#pollRequests(0);
    for (let left = duties.queued ?? 0; duties.turn && duties.head === this.#own.head; left--) {
      const wait = left > 1 && mayWait() ? decisionWait : 0;
      this.#own.hold.progress(limit);
      await this.#vote(duties.turn, duties, wait);
      if (!wait) return;
      duties = await this.#pollRequests(0);
    }
  }

  /**
   * Waits until the next poll for requests is needed, and returns the ms that the poll may wait.
   *
   * The release of a claim aborts a long poll, which closes its connection. A served agent therefore
   * begins a long poll only for a step that transacts, that is still waiting after `pollDelay`, or whose
   * save waits for an inbox. Before a step, and for a wait that begins later, it polls without waiting.
   */
  async #awaitPoll(): Promise<number> {
    if (this.#idleSince === undefined) return longPoll;
    let isLate = false;
    const timer = setTimeout(() => {
      isLate = true;
      this.#voter.notify();
    }, pollDelay.ms);
    const voter = this.#voter;
    const isNeeded = () => voter.isSaveWaiting || (voter.isOpen && (isLate || voter.isWanted || this.#expectsRequest));
    await voter.until(isNeeded).finally(() => clearTimeout(timer));
    if (voter.isWanted) return 0;
    this.#idleSince = undefined;
    this.#expectsRequest = false;
    return longPoll;
  }

  /**
   * Returns the agent's pending vote request, and acknowledges decided transactions, such as an
   * earlier owner's.
   */
  async #pollRequests(wait: number): Promise<VoteRequests> {
    const { db, name, signal } = this.#own;
    const duties = (await db.call("GET", `votes/${name}`, { query: { wait_ms: wait }, wait, signal })).json() as VoteRequests;
    for (const { txn, attempt, state } of duties.decided) {
      const call = { query: { txn, attempt, committed: String(state === "COMMITTED") }, headers: this.#own.fence() };
      await db.call("DELETE", `votes/${name}`, call).catch((error) => hasCode(error, "not_found") || Promise.reject(error));
    }
    return duties;
  }

  /**
   * Waits until the step allows transactions, and keeps the state until the queued ones are decided. Once a step waits
   * for the state, transactions that begin after the next decision are left for the next round, so neither side starves.
   */
  async #voteRound(): Promise<void> {
    const own = this.#own;
    this.#voter.isWanted = true;
    await this.#voter.until(() => this.#voter.isOpen);
    let cutoff: number | undefined;
    for (let hasVoted = false; ; hasVoted = true) {
      const duties = await this.#pollRequests(0); // ask again, because the transaction may have ended while the step was running
      const { turn, head } = duties;
      if (head > own.head) return own.hold.lose(overtaken(head));
      if (!turn) return;
      if (hasVoted && this.#voter.isClosing) {
        cutoff ??= Date.parse((await clusterStatus(own.db)).machine_time);
        if (Date.parse(turn.begun_at) > cutoff || own.stop?.aborted) return;
      }
      await this.#vote(turn, duties, Number.POSITIVE_INFINITY);
    }
  }

  /** Votes in a transaction, and waits up to `wait` ms for its decision. */
  async #vote(turn: TxnInfo, { payload, payload_base64 }: VoteRequests, wait: number): Promise<void> {
    const voter = this.#voter;
    let change: Change;
    try {
      change = await voter.prepare(voter.states, requestOf(this.#own.name, { ...turn, payload, payload_base64 }));
    } catch (error) {
      const reason = reasonForNo(error, voter.settings.warn);
      if (reason !== undefined) return this.#cast("POST", turn, {}, JSON.stringify({ reason }));
      this.#reportFailure(turn, error);
      throw error;
    }
    await this.#voteYes(turn, change.saved);
    if (wait) await this.#settle(turn, change, performance.now() + wait);
  }

  /** Logs an error of `prepare`, and reports it to a node, which names it if the transaction times out. */
  #reportFailure({ txn, attempt, begun_at }: TxnInfo, error: unknown): void {
    const last = this.#reported;
    const report = { key: `${txn} ${begun_at}`, reason: failureText(error), at: performance.now() };
    if (last?.key === report.key && (last.reason === report.reason || report.at - last.at < reportInterval)) return;
    this.#reported = report;
    this.#voter.settings.warn(`prepare failed in transaction ${txn}, and will be retried: ${report.reason}`);
    const { db, name, hold, signal } = this.#own;
    const body = JSON.stringify({ reason: report.reason });
    const call = { query: { txn, attempt }, headers: { "Hawser-Fence": hold.fence }, body, signal };
    db.call("POST", `vote-failures/${name}`, call).catch((failure) => {
      if (isTransient(failure)) report.reason = ""; // send it again after the next error
    });
  }

  async #voteYes(txn: TxnInfo, { data, type }: Encoded): Promise<void> {
    const own = this.#own;
    const { schema } = this.#voter.settings;
    const { if_match, seen } = own.condition();
    const headers = {
      ...{ "Content-Type": type, "Hawser-Instance": own.db.instance, "Idempotency-Key": random(16), "If-Match": `"${if_match}"` },
      ...(seen && { "Hawser-Seen": seen }),
      ...(schema && { "Hawser-Schema": schema }),
    };
    await this.#cast(
      "PUT",
      txn,
      { ...headers, ...labelHeader({ ...this.#voter.labels, [lastSave]: String(own.lastSave) }) },
      data,
    );
  }

  /** Sends a vote, and retries until a node accepts it, or the transaction has ended. */
  async #cast(method: string, turn: TxnInfo, headers: Record<string, string>, body: Bytes | string): Promise<void> {
    const { txn, attempt } = turn;
    const own = this.#own;
    const write = method === "PUT";
    for (;;) {
      try {
        await own.db.call(method, `votes/${own.name}`, {
          query: { txn, attempt },
          headers: { ...headers, ...own.fence() },
          body,
          write,
          retriesUnknown: false, // this loop first checks for a decision
        });
        return;
      } catch (error) {
        if (hasCode(error, "conflict", "refused", "not_found", "request_mismatch", "request_expired")) return;
        if (!isTransient(error) && !hasCode(error, "txn_locked", "storage_full")) throw error;
        if (write && hasCode(error, "outcome_unknown")) headers["Hawser-Attempt"] = "2";
        if (!(await isUndecided(own.db, turn).catch(() => true))) return; // the next attempt throws a lasting error
        await sleep(retryPause, own.signal);
      }
    }
  }

  /** Waits for the transaction's decision until the time `end`, and applies the change after a commit. */
  async #settle(turn: TxnInfo, change: Change, end: number): Promise<void> {
    const own = this.#own;
    // The last yes has usually made the commit, so a busy agent needs no request for the decision.
    const isLast = turn.participants.filter(({ vote }) => vote !== "yes").length === 1;
    for (;;) {
      try {
        if (isLast && (await this.#followCommit(turn, change))) return;
        if (await decisionsOf(own.db).wait(turn, end, own.signal)) await this.#followCommit(turn, change);
        return;
      } catch (error) {
        if (!isTransient(error)) throw error;
      }
      if (performance.now() + retryPause > end) return;
      await sleep(retryPause, own.signal);
    }
  }

  /** Applies the change if the transaction has made a version, and reports whether it has. */
  async #followCommit(turn: TxnInfo, change: Change): Promise<boolean> {
    const own = this.#own;
    const answer = await own.db.call("GET", `agents/${own.name}`);
    const { version } = answer.json() as AgentInfo;
    const head = version?.version ?? 0; // not the field `head`, which after an undelete is the delete's version number
    if (head === own.head) return false;
    if (version?.txn !== turn.txn) throw new HawserError({ code: "ownership_lost", retry: "never", detail: overtaken(head) });
    this.#voter.commit(turn.txn, change, head, answer.headers.get("Hawser-Seen"), version.labels);
    return true;
  }
}
