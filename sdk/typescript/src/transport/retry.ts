// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The attempts of one call: the choice of a node, the time limits, and the decision to retry.

import { latin1, random } from "../base/bytes.js";
import { HawserError, invalid } from "../base/errors.js";
import { sleep } from "../tasks/waits.js";
import { type Answer, type Attempts, type Call, inboxWaitHeader, maxBodyHeader } from "./call.js";
import { Dial } from "./dial.js";
import { type Exchange, exchange, fetchIdleTime, keepOpen, limitDial, maxBackoff, type Overdue, race } from "./exchange.js";
import type { Folder } from "./folder.js";
import { IdleTimeout } from "./idle-timeout.js";
import { leaderAttempt } from "./leader.js";
import type { Nodes } from "./nodes.js";
import { piece } from "./send.js";
import type { Transfer } from "./transfers.js";

const firstAttempt = 2000; // timeout in ms of the first attempt
const minSoleAttempt = 1000; // its lower bound for a client with one URL
const minAttempt = 100; // minimum timeout in ms, so that the last attempt has a chance
const bytesPerMs = 10_000; // throughput of a slow node, from which the extra time for a large state is computed
const minBackoff = 50;
/**
 * The requests whose second execution is harmful, and which no node recognizes as a retry. They get
 * the whole timeout, and are repeated only if no node can have executed them.
 */
const sentOnce = /^(POST (erase\/|undelete\/|open\/|resolve\/|clock\/advance$)|DELETE retention$)/;
/** The temporary errors that do not prove that a request had no effect. */
const maybeExecuted = ["outcome_unknown", "deadline", "canceled"];

type HeaderValues = Record<string, string>;
type Failure = Extract<Exchange, { error: HawserError }>;

/** One attempt of a call. */
interface Attempt {
  /** The index of the node. */
  place: number;
  url: string;
  began: number;
  /** The time in ms for which the attempt may be idle. */
  limit: number;
  idleTimeout: IdleTimeout;
  dial: Dial;
}

/** One call, and the outcome of its attempts so far. */
export class CallProgress {
  readonly #nodes: Nodes;
  readonly #method: string;
  readonly #target: string;
  readonly #call: Call;
  readonly #headers: HeaderValues;
  readonly #timeout: number;
  /** The ms that the node's wait and the request's body add to each limit. */
  readonly #extra: number;
  readonly #isSentOnce: boolean;
  /** Whether the request or its response may be large. */
  readonly #carries: boolean;
  readonly #seeksLeader: boolean;
  readonly #transfer: Transfer;
  /** The time at which the call gives up. */
  #end: number;
  /** The number of the current attempt. The leader gets one short attempt, with the number 0, before the usual node. */
  #number: number;
  /** The ms of the leader's attempt, which shorten the next attempt so that failover takes no longer. */
  #spent = 0;
  readonly #attempts: Attempts;
  /** The number of attempts that timed out on an open connection. */
  #silences = 0;
  /** Whether a node has answered a probe or a query of progress while it did not answer an attempt. */
  #isNodeSlow = false;
  /** The previous attempt, if its request is still open. */
  #overdue: Overdue | undefined;
  #pause = minBackoff;
  /** A rejection of this token is final, unless the token has been replaced. */
  #token: string | undefined;
  /** The last error from a node of another cluster. */
  #refusal: HawserError | undefined;
  /** The nodes that belong to another cluster. */
  readonly #foreign = new Set<number>();
  /** Maps a node's index to the time at which its Retry-After ends. */
  readonly #notBefore = new Map<number, number>();
  /** The connections that the attempts are opening, by URL. */
  readonly #dials = new Map<string, Dial>();

  constructor(nodes: Nodes, method: string, path: string, call: Call, timeout: number, transfer: Transfer) {
    this.#nodes = nodes;
    this.#transfer = transfer;
    this.#method = method;
    this.#target = targetOf(path, call.query ?? {});
    this.#call = call;
    this.#attempts = call.attempts ?? { unknown: 0 };
    this.#token = nodes.credentials.headers().Authorization;
    this.#headers = encodeHeaders(call.headers);
    this.#isSentOnce = sentOnce.test(`${method} ${path}`);
    this.#timeout = timeout;
    const size = call.body?.length ?? 0;
    this.#extra = (call.wait ?? 0) + (2 * size) / bytesPerMs;
    this.#end = performance.now() + timeout + this.#extra;
    const restores = path === "states" || (method === "GET" && /^(state|diff)\//.test(path));
    this.#carries = restores || size > piece;
    const isSave = Boolean(call.write) && call.body !== undefined && /^(state\/|append\/|save-)/.test(path);
    // A load of unknown size could outlast the short attempt at the leader.
    this.#seeksLeader = isSave && !this.#carries && nodes.urls.length > 1 && !call.wait;
    const hasTime = Math.min(timeout, call.attempt ?? firstAttempt) > 2 * leaderAttempt;
    const leader = this.#seeksLeader && hasTime ? (nodes.leader.index ?? nodes.best) : nodes.best;
    this.#number = leader !== nodes.best && nodes.connectedNode(leader) === leader ? 0 : 1;
  }

  /** Makes attempts until one decides the call. `leave` is called after each attempt. */
  async run(leave?: () => void): Promise<Answer> {
    const { folder } = this.#nodes;
    try {
      for (; ; this.#number++) {
        if (this.#transfer.needsPlace) await this.#waitForPlace();
        else this.#transfer.begin();
        const pin = this.#nodes.cluster;
        const headers = { ...this.#nodes.credentials.headers(), ...this.#headers };
        if (folder) headers.Authorization = await this.#startNode(folder);
        else headers["Cluster-Id"] = this.#clusterHeader(pin);
        const attempt = this.#begin();
        const endProbe = this.#probeIfLate(attempt, headers);
        const sent = this.#send(attempt, headers);
        const result = await (endProbe ? sent.finally(endProbe) : sent);
        leave?.();
        this.#record(attempt, result, pin);
        if (result.answer) return result.answer;
        if (this.#transfer.isDeferred || this.#hasNewToken(result.error)) continue;
        this.#checkTemporary(result.error);
        this.#recordFailure(attempt, result);
        this.#checkRepeatable(result);
        await this.#backOff(result);
      }
    } finally {
      this.#transfer.leave();
      for (const dial of this.#dials.values()) dial.close();
    }
  }

  /**
   * Waits until a large transfer may begin. The wait does not count toward the timeout. Neither does an
   * attempt that has only found out that its response is large.
   */
  async #waitForPlace(): Promise<void> {
    const began = performance.now();
    if (this.#transfer.isDeferred) this.#end = Math.max(this.#end, began + this.#timeout + this.#extra);
    await this.#transfer.enter(this.#call.signal);
    this.#end += performance.now() - began;
  }

  /** Waits for the node that runs on a folder, and returns the value of the Authorization header for it. */
  async #startNode(folder: Folder): Promise<string> {
    const began = performance.now();
    const node = await folder.node(this.#call.signal).catch((error) => {
      throw this.#isUnknown && error instanceof HawserError ? this.#nodes.giveUp(error, true, true) : error;
    });
    this.#nodes.urls[0] = node.url;
    this.#extend(performance.now() - began); // the time spent starting the node does not count toward the timeout
    return `Bearer ${node.token}`;
  }

  get #isTransaction(): boolean {
    return this.#method === "POST" && this.#target.split("?")[0] === "/v1/transactions";
  }

  /** Whether the call is a write that an attempt may have executed. */
  get #isUnknown(): boolean {
    return Boolean(this.#call.write) && this.#attempts.unknown > 0;
  }

  /** Postpones the end of the call, unless the call has its own timeout. */
  #extend(ms: number): void {
    if (this.#call.timeout === undefined) this.#end += ms;
  }

  /** Returns the value of the header Cluster-Id. It accepts a new local cluster, as after a restart of `hawser dev`. */
  #clusterHeader(pin: string): string {
    const { isLocal, urls, isClusterGiven } = this.#nodes;
    const isReplaced = isLocal && this.#foreign.size === urls.length && !isClusterGiven;
    return isReplaced ? `${pin}; or-newer` : pin;
  }

  /** Chooses the node and the limit of the next attempt, and starts its timeout. */
  #begin(): Attempt {
    const { signal, timeout } = this.#call;
    const place = this.#chooseNode();
    const url = this.#nodes.urls[place] as string;
    const limit = this.#limit();
    signal?.throwIfAborted();
    const latest = timeout === undefined ? Number.POSITIVE_INFINITY : this.#end;
    const ms = this.#isSentOnce ? Math.max(this.#end - performance.now(), limit) : limit;
    const dial = this.#dials.get(url) ?? new Dial(this.#isSentOnce);
    this.#dials.set(url, dial);
    return { place, url, began: performance.now(), limit, dial, idleTimeout: new IdleTimeout(ms, signal, latest) };
  }

  #chooseNode(): number {
    if (this.#number === 0) return this.#nodes.leader.index ?? this.#nodes.best;
    if (this.#number === 1 && this.#call.wait) return this.#nodes.connectedNode(this.#nodes.pollNode());
    const { place } = this.#nodes.nextNode(this.#notBefore);
    const isFirst = this.#number === 1 && this.#notBefore.size === 0;
    return isFirst ? this.#nodes.connectedNode(place) : place;
  }

  /** Whether the client has one URL, and no attempt has timed out there yet. */
  get #isSoleAttempt(): boolean {
    return this.#nodes.urls.length === 1 && this.#silences === 0 && !this.#nodes.folder;
  }

  /** Returns the time in ms for which the next attempt may be idle. */
  #limit(): number {
    if (this.#number === 0) return leaderAttempt;
    const { wait, attempt: first = firstAttempt } = this.#call;
    const min = wait ? wait + first : Math.min(this.#timeout / 4, minAttempt); // a retried long poll gets its full wait
    const left = Math.max(this.#end - performance.now(), min);
    const count = this.#nodes.urls.length;
    if (count > 1) {
      const round = Math.floor((this.#number - 1) / count);
      return Math.min(left, first * 2 ** round + this.#extra - this.#spent);
    }
    if (!this.#isSoleAttempt) return left;
    const least = this.#isTransaction ? first : 0; // the node's wait is almost as long as the attempt
    return Math.min(left, Math.max(soleAttempt(first, this.#timeout), least) + this.#extra);
  }

  /**
   * Probes an attempt's node once half of both the attempt and the call's timeout have passed, so that the call's
   * error can distinguish a slow node from a cluster that is down. It returns the function that ends the probe.
   */
  #probeIfLate({ place, limit }: Attempt, { Authorization }: HeaderValues): (() => void) | undefined {
    const delay = Math.max(limit / 2, this.#end - this.#timeout / 2 - performance.now());
    const isErrorUnused = this.#target === "/v1/renew";
    const needsProbe = !this.#isNodeSlow && !this.#carries && !isErrorUnused; // a large transfer queries its progress instead
    if (!needsProbe || !(delay < limit)) return undefined;
    let stop: AbortController | undefined;
    const timer = setTimeout(async () => {
      stop = new AbortController();
      const headers = Authorization ? { Authorization } : {};
      if (await this.#nodes.answers(place, headers, limit, stop.signal)) this.#isNodeSlow = true;
    }, delay);
    return () => {
      clearTimeout(timer);
      stop?.abort();
    };
  }

  /** Sends the request of an attempt. */
  #send({ url, limit, idleTimeout, dial }: Attempt, headers: HeaderValues): Promise<Exchange> {
    const call = this.#call;
    const { credentials } = this.#nodes;
    if (this.#isUnknown) headers["Hawser-Attempt"] = String(this.#attempts.unknown + 1);
    const { isLargeUpload, bound } = this.#transfer;
    if (bound) headers[maxBodyHeader] = String(bound);
    if (this.#carries || isLargeUpload) {
      const id = random(16);
      headers["Progress-Id"] = id;
      const queryIdle = async (signal: AbortSignal) => {
        const idle = await fetchIdleTime(url, id, headers.Authorization, credentials, signal);
        this.#isNodeSlow = idle !== undefined;
        return idle;
      };
      if (this.#carries) idleTimeout.ask = queryIdle;
      if (isLargeUpload) this.#transfer.watchUpload(queryIdle);
    }
    const onDownload = this.#transfer.watchDownload(idleTimeout.abort);
    const pending = exchange(url, this.#method, this.#target, headers, call, idleTimeout, credentials, dial, onDownload);
    if (this.#overdue) return race(this.#overdue, pending, idleTimeout, call);
    if (this.#isSentOnce) return limitDial(pending, idleTimeout, dial, limit);
    const staysOpen = this.#isSoleAttempt && !call.wait && !call.silence;
    return staysOpen ? keepOpen(pending, idleTimeout, dial, `${this.#method} ${url}${this.#target}`) : pending;
  }

  /** Records the result of any attempt. `pin` is the cluster id with which the attempt began. */
  #record(attempt: Attempt, { answer, error, cluster, overdue, omitted }: Exchange, pin: string): void {
    const { place, idleTimeout } = attempt;
    const nodes = this.#nodes;
    this.#overdue = overdue;
    if (omitted) this.#transfer.defer(omitted);
    if (!error?.cause) this.#transfer.leave(answer ? "result" : "error");
    else this.#transfer.leave(error.reasonCode === "timeout" ? "timeout" : undefined);
    if (cluster && nodes.cluster === pin) nodes.cluster = cluster; // keep the cluster id if another call has changed it meanwhile
    this.#end += idleTimeout.blocked;
    // Extend the deadline by the time in which the transfer made progress, minus a quarter of the
    // timeout. Without that deduction, a transfer that keeps failing could be retried forever.
    this.#extend(Math.max(idleTimeout.lasted - this.#timeout / 4, 0));
    nodes.hasResponse ||= error?.cause === undefined;
    if (error && this.#awaitsDecision(attempt, error)) return;
    nodes.observe(place, answer !== undefined || this.#transfer.isDeferred, Boolean(this.#call.wait));
    if (!answer) return;
    if (this.#seeksLeader) nodes.observeRole(place, answer);
    if (this.#attempts.unknown > 0) answer.isRetried = true;
  }

  /**
   * Reports whether a transaction has outlasted an attempt at a node that answers other calls. Such a node is not
   * at fault. Closing its connections would cost a handshake for each call.
   */
  #awaitsDecision({ place, began }: Attempt, error: HawserError): boolean {
    const isSilent = error.code === "outcome_unknown" && error.reasonCode === "timeout";
    return this.#isTransaction && isSilent && this.#nodes.hasAnswered(place, began);
  }

  /** Reports whether an error rejects a token that has been replaced since. */
  #hasNewToken(error: HawserError): boolean {
    if (error.code !== "unauthenticated") return false;
    const rejected = this.#token;
    this.#token = this.#nodes.credentials.headers(0).Authorization;
    return this.#token !== rejected;
  }

  /** Throws if an error is the call's result, and no fault of the node. */
  #checkTemporary(error: HawserError): void {
    if (error.retry === "never") throw error;
    if (error.reasonCode !== "inbox_full" || this.#headers[inboxWaitHeader] !== "false") return;
    throw this.#isUnknown ? this.#nodes.giveUp(error, true, true) : error;
  }

  /** Records a temporary error, and turns away from the node that has caused it. */
  #recordFailure(attempt: Attempt, { error, reached, delay }: Failure): void {
    const { place, began, limit, dial } = attempt;
    const isWaiting = Boolean(this.#call.wait || this.#call.silence);
    if (error.code === "overloaded" && isWaiting) this.#nodes.warnOfRefusedWait(error);
    this.#spent = this.#number === 0 ? Math.min(performance.now() - began, limit) : 0;
    if (reached && error.retry === "same-id") this.#attempts.unknown++;
    if (error.code === "wrong_cluster") {
      this.#foreign.add(place);
      this.#refusal = error;
    }
    if (delay) this.#notBefore.set(place, performance.now() + delay);
    if (reached) dial.close();
    if (this.#awaitsDecision(attempt, error)) {
      this.#silences++;
      return;
    }
    this.#nodes.leader.drop(place);
    if (reached && error.cause) this.#dropConnections(attempt);
    this.#leaveNode(attempt);
  }

  /**
   * Closes idle connections after an attempt's connection has failed. Connections usually die together, as when
   * a NAT forgets them. But one silent node is no reason to give up the connections to the others.
   */
  #dropConnections({ url, idleTimeout }: Attempt): void {
    const hasTimedOut = idleTimeout.signal.aborted && this.#number > 0;
    if (this.#overdue || hasTimedOut) this.#silences++;
    this.#nodes.closeIdle(this.#silences > 1 ? this.#nodes.urls : [url]);
  }

  /** Changes the usual node after a failed attempt. It prefers a node whose connection is ready. */
  #leaveNode({ place, url }: Attempt): void {
    const nodes = this.#nodes;
    const connected = nodes.urls.findIndex((other) => other !== url && this.#dials.get(other)?.isReady);
    if (connected >= 0) nodes.best = connected;
    else if (nodes.best === place) nodes.best = (place + 1) % nodes.urls.length;
  }

  /** Throws if the call must not be repeated after a temporary error. */
  #checkRepeatable({ error, reached }: Failure): void {
    if (this.#isSentOnce && maybeExecuted.includes(error.code)) throw this.#nodes.giveUp(error, true, reached);
    if (this.#call.retries === false) throw error;
    if (this.#call.retriesUnknown === false && error.code === "outcome_unknown" && !error.cause) throw error;
  }

  /** Waits until the next attempt may begin. It throws if the call has no time for that attempt. */
  async #backOff(failure: Failure): Promise<void> {
    const { signal } = this.#call;
    const requested = this.#nodes.nextNode(this.#notBefore).delay;
    const pause = Math.max(this.#nextPause(failure), requested);
    const next = performance.now() + pause;
    if (next < this.#end) {
      await sleep(pause, signal);
      this.#end += Math.max(performance.now() - next, 0);
      return;
    }
    this.#overdue?.abort();
    const final = this.#finalError(failure);
    if (!requested) throw final;
    // Wait for the rest of the timeout before throwing, so that a retry loop in the caller does
    // not call again at once.
    await sleep(Math.max(this.#end - performance.now(), 0), signal);
    throw Object.assign(final, { retryAfterMs: Math.max(next - performance.now(), 0) });
  }

  /** Returns the ms before the next attempt. It is 0 unless the call has tried all nodes, or a node has asked for a backoff. */
  #nextPause({ error, reached }: Failure): number {
    const endsRound = this.#number > 0 && this.#number % this.#nodes.urls.length === 0;
    const isRequested = reached && error.retry === "backoff";
    if (!endsRound && !isRequested) return 0;
    const pause = this.#pause;
    this.#pause = Math.min(2 * pause, maxBackoff);
    return pause * (0.5 + Math.random() / 2);
  }

  /** Returns the error of a call that has run out of time. */
  #finalError({ error, reached }: Failure): HawserError {
    const last = this.#refusal && error.cause ? this.#refusal : error;
    return this.#nodes.giveUp(last, this.#isUnknown, reached || last === this.#refusal, this.#isNodeSlow);
  }
}

/** Returns the path and the query of a request's URL. */
function targetOf(path: string, query: NonNullable<Call["query"]>): string {
  const segments = path.split("/");
  if (segments.includes(".") || segments.includes("..")) {
    // fetch would resolve these segments, and the request would reach another agent.
    throw invalid(`${JSON.stringify(path)}: a name must not contain the segment "." or ".."`);
  }
  return `/v1/${segments.map(encodeURIComponent).join("/")}${search(query)}`;
}

/**
 * Returns the ms after which a client with one URL tries a new connection. The node may only be
 * slow, so the retry keeps most of the call's timeout.
 */
function soleAttempt(attempt: number, timeout: number): number {
  return Math.max(Math.min(attempt, timeout / 3), timeout / 10, minSoleAttempt);
}

/**
 * Returns the time in ms that a node may spend on a state of `size` bytes before it
 * responds. The result is a whole number of seconds.
 */
export function timeFor(size: number): number {
  return 1000 * Math.floor((2 * size) / bytesPerMs / 1000);
}

function search(query: NonNullable<Call["query"]>): string {
  const all = new URLSearchParams();
  for (const [key, value] of Object.entries(query)) {
    for (const item of Array.isArray(value) ? value : [value]) if (item !== undefined) all.append(key, String(item));
  }
  return all.size > 0 ? `?${all}` : "";
}

/** Returns headers with their values in UTF-8, which nodes expect. HTTP libraries send each character as one byte. */
function encodeHeaders(headers: Record<string, string> = {}): Record<string, string> {
  const encoded = { ...headers };
  for (const [name, value] of Object.entries(headers)) {
    if (!/[^\t -~]/.test(value)) continue;
    if (/[^\t -~\u0080-\ud7ff\ue000-\u{10ffff}]/u.test(value)) {
      throw invalid(`the header ${name} has an invalid value; remove control characters and lone surrogates`);
    }
    encoded[name] = latin1(new TextEncoder().encode(value));
  }
  return encoded;
}
