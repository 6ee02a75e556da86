// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The session through which a client's agents vote in the leader's memory. api/hawser/v1/voting.proto has the protocol.

import { random } from "../base/bytes.js";
import { HawserError, hasCode } from "../base/errors.js";
import { scrub } from "../base/scrub.js";
import { normalize } from "../base/spelling.js";
import { isTransient, retryAfterMs } from "../base/transient.js";
import type { LeaseConnection } from "../leases/lease.js";
import { sleep, unlessAborted } from "../tasks/waits.js";
import type { WireRequest } from "./prepare.js";

const maxRequestLength = 384 << 10; // characters of one request's messages
const minPause = 25; // ms between two sessions
const maxPause = 1000;
const failuresBeforeLog = 3; // consecutive sessions
const detachTimeout = 1000; // ms by which a dead cluster delays the stop of a worker

/** Times in ms, which tests change. */
export const votingTimes = {
  /** The wait of one request. */
  wait: 2000,
  /** The max time for which a request is delayed, so that it carries the votes that are being prepared. */
  linger: 20,
  /** The time for which a client uses stored votes after a node has refused a session. */
  recheck: 5000,
};

/** A message of the leader. The type determines which fields are set. */
export interface LeaderMessage extends WireRequest {
  type: "ask" | "done" | "void" | "ready" | "refused";
  agent: string;
  fence?: string;
  ask: number;
  head?: number;
  schema?: string;
  whole?: boolean;
  failures?: number;
  committed?: boolean;
  version?: number;
  seen?: string;
  code: string;
  detail: string;
}

/** A claimed agent, or a served prefix, that votes through a session. */
export interface Member {
  readonly name: string;
  /** The fence of the claim. A served prefix has none. */
  readonly fence: string | undefined;
  /** Whether a transaction waits for this claim. */
  readonly hasAsks?: boolean;
  /** Drops the asks of the previous session, and returns the votes that still need a decision. */
  beginSession(): object[];
  /** Handles the member's messages of one response. The result settles when the votes that are ready have been sent. */
  receive(messages: LeaderMessage[], session: Session): Promise<unknown> | undefined;
  log(message: string): void;
}

/** One session. It ends at its first error. */
export class Session {
  readonly id = random(16);
  readonly db: LeaseConnection;
  /** Aborts when the session ends. */
  readonly signal: AbortSignal;
  /** The number of responses so far. */
  responses = 0;
  readonly #end = new AbortController();
  #sequence = 0;
  readonly #outbox: { text: string; isUrgent: boolean; onResponse: (() => void) | undefined }[] = [];
  #wake = () => {};

  constructor(db: LeaseConnection, stop: AbortSignal) {
    this.db = db;
    this.signal = AbortSignal.any([stop, this.#end.signal]);
  }

  /** Queues a message. An urgent message ends the wait of the request in flight. */
  send(message: object, isUrgent = true, onResponse?: () => void): void {
    if (this.signal.aborted) return;
    this.#outbox.push({ text: JSON.stringify(message), isUrgent, onResponse });
    if (isUrgent) this.#wake();
  }

  /** Sends a message, and waits until the leader has executed it. It ends the session if that takes too long. */
  async deliver(message: object): Promise<void> {
    const executed = new Promise<void>((resolve) => this.send(message, true, resolve));
    const signal = AbortSignal.any([this.signal, AbortSignal.timeout(detachTimeout)]);
    await unlessAborted(executed, signal).catch((error) => this.#end.abort(error));
  }

  /** Exchanges messages until the session ends, and returns the reason. `receive` returns the votes in preparation. */
  async run(receive: (messages: LeaderMessage[]) => Promise<unknown>[]): Promise<unknown> {
    const inFlight: Promise<LeaderMessage[]>[] = [];
    const mayOverlap = () => inFlight.length === 1 && this.responses > 0;
    while (!this.signal.aborted) {
      const isUrgent = this.#outbox.some((message) => message.isUrgent);
      if (inFlight.length === 0 || (mayOverlap() && isUrgent)) inFlight.push(this.#request());
      const messages = await new Promise<LeaderMessage[] | undefined>((resolve) => {
        this.#wake = () => mayOverlap() && resolve(undefined);
        void inFlight[0]?.then(resolve);
      });
      if (!messages || this.signal.aborted) continue;
      void inFlight.shift();
      this.responses++;
      await linger(receive(messages));
    }
    await Promise.all(inFlight);
    return this.signal.reason;
  }

  /** Sends the next request. After an error, it ends the session, and returns no messages. */
  async #request(): Promise<LeaderMessage[]> {
    let length = 0;
    const excess = this.#outbox.findIndex(({ text }) => {
      length += text.length;
      return length > maxRequestLength;
    });
    const batch = this.#outbox.splice(0, excess < 0 ? this.#outbox.length : excess);
    const sequence = ++this.#sequence;
    const wait = sequence === 1 || batch.some(({ onResponse }) => onResponse) ? 0 : votingTimes.wait;
    const since = performance.now();
    try {
      const answer = await this.db.call("POST", "votes", {
        query: { session: this.id, sequence, wait_ms: wait },
        headers: { "Hawser-Instance": this.db.instance },
        body: `{"messages":[${batch.map(({ text }) => text).join(",")}]}`,
        wait,
        signal: this.signal,
        retries: false,
      });
      const { messages, machine_time } = answer.json() as { messages: LeaderMessage[] | null; machine_time: string };
      this.db.clock.observe(Date.parse(machine_time), since);
      for (const { onResponse } of batch) onResponse?.();
      return messages ?? [];
    } catch (error) {
      this.#end.abort(error);
      return [];
    }
  }
}

/** Waits briefly for the votes in preparation. */
async function linger(votes: Promise<unknown>[]): Promise<void> {
  if (votes.length === 0) return;
  const end = Promise.withResolvers<void>();
  const timer = setTimeout(end.resolve, votingTimes.linger);
  await Promise.race([Promise.all(votes), end.promise]);
  clearTimeout(timer);
}

/** A member, and the function that ends its attachment with an error. */
interface Attachment {
  member: Member;
  fail(error: unknown): void;
}

/** Keeps a session open while it has members. */
class Voting {
  readonly #db: LeaseConnection;
  readonly #claims = new Map<string, Attachment>();
  /** The workers by their prefix. No prefix contains another. */
  readonly #workers = new Map<string, Attachment>();
  #session: Session | undefined;
  #stop: AbortController | undefined;
  /** The last error of a node that has only stored votes, and its time. */
  #refusal: { error: unknown; at: number } | undefined;

  constructor(db: LeaseConnection) {
    this.#db = db;
  }

  /** Whether a node has recently refused a session. */
  get isUnsupported(): boolean {
    return this.#refusal !== undefined && performance.now() - this.#refusal.at < votingTimes.recheck;
  }

  /** Reports whether a worker could get the asks for a prefix. */
  overlaps(prefix: string): boolean {
    return [...this.#workers.keys()].some((other) => contains(other, prefix) || contains(prefix, other));
  }

  /** Implements `attach`. */
  async attach(member: Member, signal: AbortSignal): Promise<void> {
    if (this.isUnsupported) throw this.#refusal?.error;
    const { name, fence } = member;
    const members = fence ? this.#claims : this.#workers;
    const key = keyOf(name, fence);
    const failure = Promise.withResolvers<never>();
    members.set(key, { member, fail: failure.reject });
    if (this.#stop) this.#offer(member);
    else void this.#keepOpen();
    try {
      await unlessAborted(failure.promise, signal);
    } catch (error) {
      if (!signal.aborted) throw error;
      const detach = { type: "detach", agent: name, fence };
      if (fence)
        this.#session?.send(detach, member.hasAsks === true); // the end of the claim has the same effect
      else await this.#session?.deliver(detach);
    } finally {
      if (members.get(key)?.member === member) members.delete(key);
      if (this.#claims.size + this.#workers.size === 0) this.#close();
    }
  }

  #close(): void {
    this.#stop?.abort();
    this.#stop = undefined;
  }

  #offer(member: Member): void {
    const open = member.beginSession();
    this.#session?.send({ type: "attach", agent: member.name, fence: member.fence, ...(open.length > 0 && { open }) });
  }

  get #attachments(): Attachment[] {
    return [...this.#claims.values(), ...this.#workers.values()];
  }

  /** Opens one session after another, until no member is left. */
  async #keepOpen(): Promise<void> {
    this.#stop = new AbortController();
    const { signal } = this.#stop;
    for (let failures = 0; !signal.aborted;) {
      const session = new Session(this.#db, signal);
      this.#session = session;
      for (const { member } of this.#attachments) this.#offer(member);
      const error = await session.run((messages) => this.#dispatch(messages, session));
      if (signal.aborted) return;
      failures = session.responses > 1 ? 1 : failures + 1;
      if (hasCode(error, "unimplemented")) this.#refusal = { error, at: performance.now() };
      const isLasting = !isTransient(error) && !hasCode(error, "request_expired", "deadline", "canceled");
      for (const { member, fail } of this.#attachments) {
        if (isLasting) fail(error);
        else if (failures === failuresBeforeLog) member.log(`will retry voting shortly: ${scrub(String(error))}`);
      }
      const pause = Math.min(minPause * 2 ** failures, maxPause) * (0.5 + Math.random() / 2);
      await sleep(Math.max(pause, retryAfterMs(error)), signal).catch(() => {});
    }
  }

  /** Passes the messages of a response to their members, and returns the votes in preparation. */
  #dispatch(messages: LeaderMessage[], session: Session): Promise<unknown>[] {
    const votes: Promise<unknown>[] = [];
    for (const [attachment, batch] of Map.groupBy(messages, (message) => this.#recipientOf(message))) {
      const refusal = batch.find(({ type }) => type === "refused");
      if (refusal) {
        attachment?.fail(new HawserError({ code: refusal.code, retry: "never", detail: refusal.detail }));
        continue;
      }
      const vote = attachment?.member.receive(batch, session);
      if (vote) votes.push(vote);
    }
    return votes;
  }

  #recipientOf({ agent, fence }: LeaderMessage): Attachment | undefined {
    if (fence) return this.#claims.get(keyOf(agent, fence));
    return [...this.#workers].find(([prefix]) => contains(prefix, agent))?.[1];
  }
}

const keyOf = (name: string, fence: string | undefined) => (fence ? `${fence} ${normalize(name)}` : name);
const contains = (prefix: string, name: string) => `${name}/`.startsWith(`${prefix}/`);

const clients = new WeakMap<LeaseConnection, Voting[]>();

/**
 * Offers a member's votes until the signal aborts. It throws if the cluster refuses the member, and with the code
 * `unimplemented` if the cluster has only stored votes.
 */
export async function attach(db: LeaseConnection, member: Member, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return;
  const all = clients.get(db) ?? [];
  clients.set(db, all);
  // For the leader, a session is one voter. Workers that can get the same agent therefore need separate sessions.
  const voting = all.find((each) => member.fence || !each.overlaps(member.name)) ?? new Voting(db);
  if (!all.includes(voting)) all.push(voting);
  return voting.attach(member, signal);
}

/** Reports whether a node has recently refused a client's session, so that its claims need stored votes. */
export function needsStoredVotes(db: LeaseConnection): boolean {
  return clients.get(db)?.[0]?.isUnsupported ?? false;
}
