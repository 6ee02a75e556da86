// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Votes in transactions for an agent that this process owns.

import { type Bytes, fromBase64, random } from "../base/bytes.js";
import { HawserError, hasCode } from "../base/errors.js";
import { scrub } from "../base/scrub.js";
import { isTransient } from "../base/transient.js";
import { type AgentInfo, labelHeader, lastSave } from "../base/version.js";
import { decode, decodeJson, type Encoded, encode, isSame } from "../codec/state.js";
import type { UnknownFields } from "../codec/unknown.js";
import { longPoll } from "../leases/lease.js";
import type { Owned } from "../store/agent.js";
import { warnOnce } from "../store/hazards.js";
import { sleep, unlessAborted } from "../tasks/waits.js";
import { decisionsOf, isUndecided } from "./decisions.js";
import { Overlap } from "./overlap.js";
import { isRecord, partsOf, patch } from "./parts.js";
import type { StepWarnings } from "./step-warnings.js";
import { clusterStatus, type TxnInfo } from "./transact.js";

const reportInterval = 1000; // min ms between two reports of a failed `prepare`
const maxReason = 256; // max bytes of the reason for a no vote
const retryPause = 250; // ms after a transient error
const decisionWait = 100; // max ms for which a vote claim waits for a decision
const blockedVotes =
  "a step asks outside of turn.wait, so the agent cannot vote until the answer arrives, and its transactions may time out; " +
  "write turn.wait(() => turn.ask(agent, question))";

/** The time in ms after a round of votes in which a served agent begins no long poll. Tests lengthen it. */
export const pollDelay = { ms: 50 };

/**
 * A transaction's request to one agent. All participants get the same id, and `prepare` can be called
 * again for one request. So key external work by `agent`, `id` and `attempt`.
 */
export interface TxnRequest {
  /** The id of the transaction. */
  id: string;
  /** Distinguishes the transactions with one id. `run` always sets it, to 0 below feature level 7. */
  attempt?: number;
  /** The name of the agent that votes, as in `turn.agent.name`. `run` and `serve` always set it. */
  agent?: string;
  /** The payload that the initiator sent to this agent. */
  payload: Uint8Array;
  /** Parses the payload as JSON. */
  json<T = unknown>(): T;
}

/** Thrown by `prepare` to abort a transaction. The initiator receives the message. */
export class VoteNo extends Error {}

type VoteRequests = {
  turn?: TxnInfo;
  payload?: string;
  payload_base64?: string;
  head: number;
  queued?: number;
  decided: TxnInfo[];
};

/** The functions and settings of `Hawser.run` that a `Voter` needs. */
export interface Voting {
  /**
   * Calls the program's `prepare` function on a state, and returns the state that the transaction
   * would commit.
   */
  change(state: Encoded, request: TxnRequest): Promise<Encoded>;
  decode(state: Encoded): unknown;
  /** Tracks the unknown fields of the step's state, if the agent has any. */
  unknown: UnknownFields | undefined;
  log(message: string): void;
  /** Logs a message even without the option `log`. */
  warn(message: string): void;
  warnings: StepWarnings;
  schema: string | undefined;
}

/**
 * Votes in transactions on behalf of an agent, for the duration of one claim.
 *
 * Transactions may change the agent's state only between calls of `open` and `resume`. At all other
 * times the state belongs to the running step. The voter works on two encoded states: the last
 * saved state, and a copy of the waiting step's state. A vote contains none of the step's unsaved
 * changes, so those changes are still saved atomically with the step's messages.
 */
export class Voter {
  /** The state of the newest version. */
  saved: Encoded;
  /** The labels of that version which a vote must keep. */
  labels: Record<string, string> = {};
  /** Whether the step has accessed its state, so that it may keep a value across a wait. */
  isExposed = false;
  #overlap: Overlap;
  readonly #own: Owned;
  readonly #run: Voting;
  /** The waiting step's state, with the changes of transactions applied. */
  #unsaved: Encoded;
  /** The step's state at the start of its wait. */
  #before: Encoded | undefined;
  /**
   * Whether the step may combine the result of its current wait with state that it read before the
   * wait, as in `turn.state.n += await turn.wait(f)`.
   */
  #isOperand = false;
  /**
   * The state before and after a transaction changed it during a step's wait. It is used to detect
   * that the step overwrites the change. It is set only if `#isOperand` was true, and is cleared
   * when the step reads the state.
   */
  #unread: [Encoded, Encoded] | undefined;
  /** The agent's first head, until the first wait or step ends. */
  #start: number | undefined;
  #isOpen = false;
  /** Whether a round of votes is using the agent's state, or is waiting for it. One precedes the first step. */
  #isWanted = true;
  /** Whether a step waits for the end of that round. */
  #isClosing = false;
  /** The end of a served agent's last round. It is undefined during a long poll, and under `run`. */
  #idleSince: number | undefined;
  /** Whether a step has begun a transaction since the last long poll. */
  #expectsRequest = false;
  /** The last error of `prepare` that was sent to a node. */
  #reported: { key: string; reason: string; at: number } | undefined;
  #failure: unknown;
  #waiting: (() => void)[] = [];

  constructor(own: Owned, saved: Encoded, run: Voting) {
    this.#own = own;
    this.#run = run;
    this.#start = own.head;
    this.#overlap = new Overlap(run.warnings);
    this.saved = this.#unsaved = saved;
  }

  /** Votes in the background until the claim ends. */
  start({ isServed = false } = {}): void {
    void this.#voteLoop(isServed);
  }

  /** Records that a step begins a transaction, which probably needs this agent's vote. */
  expectRequest(): void {
    this.#expectsRequest = true;
    this.#notify();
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
   * Lets transactions change the agent's state while a step waits. `state` is the step's current
   * state.
   */
  open(state: unknown, isOperand = false): void {
    if (!this.#before) this.#before = this.#unsaved = this.#encode(state);
    this.#isOperand = isOperand;
    if (this.#idleSince !== undefined && performance.now() - this.#idleSince >= pollDelay.ms) this.#isWanted = true;
    this.#isOpen = true;
    this.#isClosing = false;
    this.#notify();
  }

  /** Warns once per client if a step that begins a question does not allow transactions. */
  warnIfClosed(): void {
    if (!this.#before) warnOnce(this.#own, blockedVotes, this.#run.warn, 1);
  }

  /** Encodes the step's state, with its unknown fields. */
  #encode(state: unknown): Encoded {
    return this.#run.unknown?.add(encode(state), state) ?? encode(state);
  }

  /** Waits for the queued transactions, and then blocks further ones. */
  async #close(): Promise<void> {
    await this.#await(() => {
      if (!this.#isWanted) this.#isOpen = false;
      this.#isClosing = true;
      return !this.#isOpen;
    });
  }

  /**
   * Stops accepting transactions, and applies the changes of the committed transactions to the
   * step's state.
   */
  async resume(step: { checkedState: unknown }): Promise<void> {
    do await this.#close();
    while (this.#isOpen); // repeat if a concurrent wait of the same step has allowed transactions again
    const state = step.checkedState;
    if (this.#before && !isSame(this.#unsaved, this.#before)) {
      const detail = "the step and a transaction both changed the state while the step was waiting";
      // A step cannot ignore this conflict. If the step catches the error, the check throws again
      // before the next save.
      if (!isSame(this.#encode(state), this.#before)) throw new HawserError({ code: "conflict", retry: "backoff", detail });
      const held = partsOf(state);
      step.checkedState = patch(state, this.#run.decode(this.#unsaved), held);
      if (this.isExposed) this.#overlap.resume(this.#before, this.#unsaved, held, step.checkedState);
      this.#run.unknown?.find(this.#unsaved, step.checkedState);
      if (this.#isOperand) this.#unread = [this.#before, this.#unsaved];
    }
    this.#before = this.#start = undefined;
  }

  /** Records the state that the step has saved, and its encoding. */
  recordSave(state: unknown, saved: Encoded): void {
    this.saved = saved;
    this.#overlap.check(state, saved);
  }

  /**
   * Throws if the step has overwritten a value that a transaction changed, without reading the new
   * value. An example is `turn.state.n += await turn.wait(f)`.
   */
  read(state: unknown): void {
    if (!this.#unread) return;
    const [before, after, now] = [...this.#unread, encode(state)].map(({ data, type }) => decode(data, type));
    if (overwrites(before, after, now)) throw overwritten();
    this.#unread = undefined;
  }

  /**
   * Throws if the step replaces the state without having read it since a transaction changed it. An
   * example is `turn.state += await turn.wait(f)`.
   */
  assign(): void {
    if (this.#unread) throw overwritten();
  }

  /** Allows transactions while no step runs, and returns the saved state. */
  async betweenSteps(rest: () => Promise<void>): Promise<Encoded> {
    await this.#close();
    this.#unread = undefined;
    this.isExposed = false;
    this.#overlap = new Overlap(this.#run.warnings);
    this.#before = this.#unsaved = this.saved;
    if (this.#idleSince !== undefined) this.#isWanted = true;
    this.open(undefined);
    await rest();
    const { hold } = this.#own;
    hold.waitsFor = "a transaction";
    try {
      await this.#close();
    } finally {
      hold.waitsFor = "";
    }
    this.#before = undefined;
    return this.saved;
  }

  /** Waits until a transaction has made the next version. For a claim's first wait, the votes before the first step count too. */
  async change(): Promise<void> {
    const { head, stop } = this.#own;
    await this.#await(() => this.#own.head !== (this.#start ?? head), stop);
  }

  async #await(condition: () => boolean, signal = this.#own.signal): Promise<void> {
    for (;;) {
      if (this.#failure) throw this.#failure;
      this.#own.check();
      if (condition()) return;
      await unlessAborted(new Promise<void>((resolve) => this.#waiting.push(resolve)), signal);
    }
  }

  #notify(): void {
    for (const wake of this.#waiting.splice(0)) wake();
  }

  /** Votes until the claim ends. */
  async #voteLoop(isServed: boolean): Promise<void> {
    const own = this.#own;
    for (let isFirst = true; !own.signal.aborted && !this.#failure; isFirst = false) {
      try {
        if (isFirst || (await this.#pollRequests(await this.#awaitPoll())).turn) await this.#voteRound();
      } catch (error) {
        if (hasCode(error, "ownership_lost", "lease_expired", "fenced", "wrong_generation")) own.hold.lose(error.detail);
        else if (!isTransient(error)) this.#failure = error;
        else {
          this.#run.log(`will retry voting shortly: ${scrub(String(error))}`);
          await sleep(retryPause);
        }
      }
      this.#idleSince = isServed ? performance.now() : undefined;
      this.#isWanted = false;
      this.#notify();
    }
  }

  /**
   * Waits until the next poll for requests is needed, and returns the ms that the poll may wait.
   *
   * The release of a claim aborts a long poll, which closes its connection. A served agent therefore
   * begins a long poll only for a step that transacts, or that is still waiting after `pollDelay`.
   * Before a step, and for a wait that begins later, it polls without waiting.
   */
  async #awaitPoll(): Promise<number> {
    if (this.#idleSince === undefined) return longPoll;
    let isLate = false;
    const timer = setTimeout(() => {
      isLate = true;
      this.#notify();
    }, pollDelay.ms);
    await this.#await(() => this.#isOpen && (isLate || this.#isWanted || this.#expectsRequest)).finally(() =>
      clearTimeout(timer),
    );
    if (this.#isWanted) return 0;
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
    this.#isWanted = true;
    await this.#await(() => this.#isOpen);
    let cutoff: number | undefined;
    for (let hasVoted = false; ; hasVoted = true) {
      const duties = await this.#pollRequests(0); // ask again, because the transaction may have ended while the step was running
      const { turn, head } = duties;
      if (head > own.head) return own.hold.lose(overtaken(head));
      if (!turn) return;
      if (hasVoted && this.#isClosing) {
        cutoff ??= Date.parse((await clusterStatus(own.db)).machine_time);
        if (Date.parse(turn.begun_at) > cutoff || own.stop?.aborted) return;
      }
      await this.#vote(turn, duties, Number.POSITIVE_INFINITY);
    }
  }

  /** Votes in a transaction, and waits up to `wait` ms for its decision. */
  async #vote(turn: TxnInfo, { payload: text, payload_base64 = "" }: VoteRequests, wait: number): Promise<void> {
    const payload = text === undefined ? fromBase64(payload_base64) : new TextEncoder().encode(text);
    const json = <T>() => decodeJson(payload) as T;
    const request = { id: turn.txn, attempt: turn.attempt ?? 0, agent: this.#own.name, payload, json };
    let saved: Encoded;
    let unsaved: Encoded;
    try {
      saved = await this.#run.change(this.saved, request);
      unsaved = isSame(this.#unsaved, this.saved) ? saved : await this.#run.change(this.#unsaved, request);
    } catch (error) {
      const isNo = error instanceof VoteNo;
      if (!isNo && isTransient(error)) {
        this.#reportFailure(turn, error);
        throw error;
      }
      if (!isNo) this.#run.warn(`voting no because prepare failed: ${scrub(String(error))}`);
      const reason = isNo ? error.message : `prepare failed with ${(error as Error)?.name}`;
      return this.#cast("POST", turn, {}, JSON.stringify({ reason: reasonOf(reason) }));
    }
    await this.#voteYes(turn, saved);
    if (!wait || !(await this.#settle(turn, saved, performance.now() + wait))) return;
    if (this.isExposed) this.#overlap.commit(turn.txn, this.#unsaved, unsaved);
    this.saved = saved;
    this.#unsaved = unsaved;
  }

  /** Logs an error of `prepare`, and reports it to a node, which names it if the transaction times out. */
  #reportFailure({ txn, attempt, begun_at }: TxnInfo, error: unknown): void {
    const last = this.#reported;
    const report = { key: `${txn} ${begun_at}`, reason: failureText(error), at: performance.now() };
    if (last?.key === report.key && (last.reason === report.reason || report.at - last.at < reportInterval)) return;
    this.#reported = report;
    this.#run.warn(`prepare failed in transaction ${txn}, and will be retried: ${report.reason}`);
    if (!attempt) return; // the cluster is below feature level 7
    const { db, name, hold, signal } = this.#own;
    const body = JSON.stringify({ reason: report.reason });
    const call = { query: { txn, attempt }, headers: { "Hawser-Fence": hold.fence }, body, signal };
    db.call("POST", `vote-failures/${name}`, call).catch((failure) => {
      if (isTransient(failure)) report.reason = ""; // send it again after the next error
    });
  }

  async #voteYes(txn: TxnInfo, { data, type }: Encoded): Promise<void> {
    const [own, { schema }] = [this.#own, this.#run];
    const { if_match, seen } = own.condition();
    const headers = {
      ...{ "Content-Type": type, "Hawser-Instance": own.db.instance, "Idempotency-Key": random(16), "If-Match": `"${if_match}"` },
      ...(seen && { "Hawser-Seen": seen }),
      ...(schema && { "Hawser-Schema": schema }),
    };
    try {
      await this.#cast("PUT", txn, { ...headers, ...labelHeader({ ...this.labels, [lastSave]: String(own.lastSave) }) }, data);
    } catch (error) {
      if (!hasCode(error, "invalid") || Object.keys(this.labels).length > 0) throw error;
      await this.#cast("PUT", txn, headers, data); // retry without the label, which a node of an earlier release rejects
    }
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
          retriesUnknown: false, // a late retry is unknown before 0.8.0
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

  /**
   * Waits for the transaction's decision until the time `end`. After a commit, it bases the agent's next
   * save on the committed version, whose state is `voted`, and returns true.
   */
  async #settle(turn: TxnInfo, voted: Encoded, end: number): Promise<boolean> {
    const own = this.#own;
    // The last yes has usually made the commit, so a busy agent needs no request for the decision.
    const isLast = turn.participants.filter(({ vote }) => vote !== "yes").length === 1;
    for (;;) {
      try {
        if (isLast && (await this.#followCommit(turn, voted))) return true;
        return (await decisionsOf(own.db).wait(turn, end, own.signal)) && (await this.#followCommit(turn, voted));
      } catch (error) {
        if (!isTransient(error)) throw error;
      }
      if (performance.now() + retryPause > end) return false;
      await sleep(retryPause, own.signal);
    }
  }

  /** Moves the handle to the version that the transaction has made, and reports whether there is one. */
  async #followCommit(turn: TxnInfo, voted: Encoded): Promise<boolean> {
    const own = this.#own;
    const answer = await own.db.call("GET", `agents/${own.name}`);
    const { version } = answer.json() as AgentInfo;
    const head = version?.version ?? 0; // not the field `head`, which after an undelete is the delete's version number
    if (head === own.head) return false;
    if (version?.txn !== turn.txn) throw new HawserError({ code: "ownership_lost", retry: "never", detail: overtaken(head) });
    own.byTxn = [head, own.lastSave];
    own.setBase(head, answer.headers.get("Hawser-Seen"), voted.data);
    return true;
  }
}

/**
 * Returns the reason for giving up a claim when a previous owner's transaction has created a newer
 * version of the agent.
 */
export const overtaken = (version?: number) => `version ${version}, which a previous owner voted for, must be loaded first`;

/** Describes an error that prevents a vote, for the transaction's initiator. */
export function failureText(error: unknown): string {
  return reasonOf(scrub(hasCode(error, "schema", "corrupt") ? `its state cannot be decoded: ${error.message}` : String(error)));
}

/** Truncates a reason and removes control characters, so that a node accepts it. */
function reasonOf(text: string): string {
  const { read } = new TextEncoder().encodeInto(text.toWellFormed(), new Uint8Array(maxReason));
  return (
    text
      .toWellFormed()
      .slice(0, read)
      .replace(/[\p{C}\p{Zl}\p{Zp}]/gu, " ")
      .trim() || "for no reason given"
  );
}

/**
 * Reports whether the step has overwritten a number or string that a transaction changed. Arrays
 * are changed in place.
 */
function overwrites(before: unknown, after: unknown, now: unknown): boolean {
  if (!(isRecord(before) && isRecord(after) && isRecord(now)))
    return typeof after !== "object" && before !== after && after !== now;
  return Object.keys(before).some((key) => key in after && key in now && overwrites(before[key], after[key], now[key]));
}

function overwritten(): HawserError {
  const detail = "the step overwrote the change of a transaction; wait first, and read turn.state in the next statement";
  return new HawserError({ code: "conflict", retry: "backoff", detail });
}
