// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The HTTP transport, with retries and failover between nodes.

import { type Bytes, latin1, random } from "../base/bytes.js";
import { HawserError, invalid, type Problem } from "../base/errors.js";
import { codeOf, refusals } from "../base/network.js";
import { oldReasonCode } from "../base/old-texts.js";
import { delayIn } from "../base/retry-after.js";
import { variable } from "../base/runtime.js";
import { parse } from "../codec/state.js";
import { sleep } from "../tasks/waits.js";
import { type CredentialSettings, Credentials } from "./credentials.js";
import { Dial } from "./dial.js";
import { Folder, type FolderSettings } from "./folder.js";
import { type KnownHosts, knownHosts, prefetch, rememberHosts } from "./host.js";
import { Leader, leaderAttempt, probeTimeout, roleHeader } from "./leader.js";
import { closeIdle, idleSockets, piece, send } from "./send.js";

export const defaultUrl = "http://127.0.0.1:7480";
const firstAttempt = 2000; // timeout in ms of the first attempt
const minSoleAttempt = 1000; // its lower bound for a client with one URL
const minAttempt = 100; // minimum timeout in ms, so that the last attempt has a chance
const bytesPerMs = 10_000; // throughput of a slow node, from which the extra time for a large state is computed
const slices = 4; // a timeout is counted in this many intervals, so that a blocked event loop uses up only one of them
const minBackoff = 50;
const maxBackoff = 1000;
const refusedWaitInterval = 60_000; // min time between two warnings of a client about refused waits
/**
 * The requests whose second execution is harmful, and which no node recognizes as a retry. They get
 * the whole timeout, and are repeated only if no node can have executed them.
 */
const sentOnce = /^(POST (erase\/|undelete\/|open\/|resolve\/|clock\/advance$)|DELETE retention$)/;
/** The temporary errors that do not prove that a request had no effect. */
const maybeExecuted = ["outcome_unknown", "deadline", "canceled"];

const manyIdle = 64; // idle connections to one node from which long polls prefer that node
const recent = 1000; // ms for which a response shows that its node is alive

/** Waits for a place, and returns an idempotent function that frees it. It throws if the signal aborts. */
export type Admit = (signal: AbortSignal | undefined) => Promise<() => void>;

/** Options for a request to the HTTP API. */
export interface Call {
  /** Query parameters. */
  query?: Record<string, string | number | string[] | undefined>;
  /** Headers, such as `Hawser-Fence`. */
  headers?: Record<string, string>;
  /** The request body: bytes or JSON. */
  body?: Uint8Array<ArrayBuffer> | string;
  /** The time in ms that the node may wait before it responds. */
  wait?: number;
  /**
   * Whether the call has an Idempotency-Key. If so, a lost response is reported as an unknown
   * outcome.
   */
  write?: boolean;
  /** The timeout of the call in ms, including retries and the transfer of a state. */
  timeout?: number;
  /** The time in ms after which another node or connection is tried. Default: 2000. */
  attempt?: number;
  /** Cancels the call. */
  signal?: AbortSignal | undefined;
  /**
   * If set, the response body is streamed through `Answer.stream`. The value is the max time in ms
   * to wait for each chunk.
   */
  silence?: number;
  /** @internal If false, an unknown outcome that a node reports is thrown at once. */
  retriesUnknown?: boolean;
  /**
   * @internal Limits concurrent calls. The timeout begins after the wait for a place. Only the first
   *   attempt holds the place, so a call that backs off delays no other call.
   */
  admit?: Admit | undefined;
}

/** A node's response. */
export interface Answer {
  /** The HTTP status code. */
  status: number;
  /** The headers, such as `Hawser-Seen`. */
  headers: Pick<Headers, "get">;
  /** The raw body. */
  body: Uint8Array<ArrayBuffer>;
  /** The body as a stream. It is set only if the request had the option `silence`. */
  stream?: AsyncIterable<Uint8Array>;
  /** @internal Whether an earlier attempt has an unknown outcome, and so may still reach a node. */
  isRetried?: boolean;
  /** Parses the body as JSON. */
  json(): unknown;
}

/** The settings that another thread needs to call the same nodes with the same credentials. */
export interface Settings extends CredentialSettings {
  urls: string;
  folder?: FolderSettings | undefined;
  cluster: string;
  hosts?: KnownHosts;
}

/** Sends requests to nodes, and retries retryable errors until the timeout. */
export class Transport {
  readonly #given: string;
  readonly #urls: string[];
  readonly #credentials: Credentials;
  readonly #timeout: number;
  readonly #folder: Folder | undefined;
  /** Whether all nodes are on this machine. */
  readonly isLocal: boolean;
  #best = 0; // index of the usual node, which changes when it fails
  #polled = { place: 0, at: Number.NEGATIVE_INFINITY }; // the node and the time of the last response to a long poll
  readonly #leader = new Leader();
  #hasCalled = false;
  #refusedWaitLogged = Number.NEGATIVE_INFINITY;
  #hasResponse = false; // whether any node has ever sent an HTTP response
  /**
   * The value of the header `Cluster-Id`: the cluster that responded first, or its replacement. The
   * nodes of other clusters reject a request with this header.
   */
  cluster: string;
  readonly #isClusterGiven: boolean;

  /**
   * For a `file:` URL, `folder` is set and `urls` is empty. The node that runs on that folder then
   * provides the only address and the token.
   */
  constructor(urls: string, timeout: number, credentials: Credentials, folder?: Folder, cluster?: string) {
    this.#urls = urls.split(",").flatMap((url) => (url.trim() ? [origin(url.trim())] : []));
    if (this.#urls.length === 0 && !folder) {
      throw invalid(`the URL contains no address; use for example ${defaultUrl} or file:agents.hawser`);
    }
    this.#folder = folder;
    this.cluster = cluster || "any";
    this.#isClusterGiven = Boolean(cluster);
    this.isLocal = this.#urls.every((url) => /^https?:\/\/(localhost|127\.[\d.]+|\[::1\])(:\d+)?$/.test(url));
    this.#given = urls;
    this.#timeout = timeout;
    this.#credentials = credentials;
  }

  /** Recreates the transport of another thread. Each of its calls needs a `timeout`. */
  static of({ urls, sources, texts, folder, cluster, hosts = [] }: Settings): Transport {
    rememberHosts(hosts);
    return new Transport(urls, 0, new Credentials(sources, () => undefined, texts), folder && new Folder(folder), cluster);
  }

  settings(): Settings {
    const folder = this.#folder?.settings;
    return { urls: this.#given, folder, cluster: this.cluster, hosts: knownHosts(), ...this.#credentials.settings() };
  }

  /** Returns a node's response, or throws the node's error. */
  async call(method: string, path: string, call: Call = {}): Promise<Answer> {
    if (!this.#hasCalled) prefetch(this.#urls);
    this.#hasCalled = true;
    const dials = new Map<string, Dial>();
    const leave = call.admit && (await call.admit(call.signal));
    try {
      return await this.#retry(method, path, call, dials, leave);
    } finally {
      leave?.();
      for (const dial of dials.values()) dial.close();
    }
  }

  /**
   * Makes the attempts of a call. `dials` holds the connections that they are opening, by URL. `leave`
   * frees the call's place.
   */
  async #retry(method: string, path: string, call: Call, dials: Map<string, Dial>, leave?: () => void): Promise<Answer> {
    const segments = path.split("/");
    if (segments.includes(".") || segments.includes("..")) {
      // fetch would resolve these segments, and the request would reach another agent.
      throw invalid(`${JSON.stringify(path)}: a name must not contain the segment "." or ".."`);
    }
    const target = `/v1/${segments.map(encodeURIComponent).join("/")}${search(call.query ?? {})}`;
    let token = this.#credentials.headers().Authorization; // a rejection is final if it is still current
    const given = encodeHeaders(call.headers);
    const isSentOnce = sentOnce.test(`${method} ${path}`);
    const extra = (call.wait ?? 0) + (2 * (call.body?.length ?? 0)) / bytesPerMs;
    const timeout = call.timeout ?? this.#timeout;
    let end = performance.now() + timeout + extra;
    const minLimit = Math.min(timeout / 4, minAttempt);
    const restores = path === "states" || (method === "GET" && /^(state|diff)\//.test(path));
    const carries = restores || (call.body?.length ?? 0) > piece;
    const isSave = call.write && call.body !== undefined && /^(state\/|append\/|save-)/.test(path);
    // A load of unknown size could outlast the short attempt at the leader.
    const seeksLeader = isSave && !carries && this.#urls.length > 1 && !call.wait;
    const hasTime = Math.min(timeout, call.attempt ?? firstAttempt) > 2 * leaderAttempt;
    // The leader gets one short attempt, with the number 0, before the usual node.
    const leader = seeksLeader && hasTime && this.#leader.index !== this.#best ? this.#leader.index : undefined;
    let spent = 0; // the ms of that attempt, which shorten the next attempt so that failover takes no longer
    const start = performance.now();
    let sent = 0;
    let silences = 0; // the attempts that timed out on an open connection
    let overdue: Overdue | undefined; // the previous attempt, if its request is still open
    let pause = minBackoff;
    const notBefore = new Map<number, number>(); // maps a node's index to the time at which its Retry-After ends
    const foreign = new Set<number>(); // the nodes that belong to another cluster
    let refusal: HawserError | undefined; // the last error from a node of another cluster
    for (let attempt = leader === undefined ? 1 : 0; ; attempt++) {
      const pin = this.cluster;
      const headers = { ...this.#credentials.headers(), ...given };
      if (this.#folder) {
        const began = performance.now();
        const node = await this.#folder.node(call.signal).catch((error) => {
          throw call.write && sent > 0 && error instanceof HawserError ? this.#giveUp(error, true, true) : error;
        });
        this.#urls[0] = node.url;
        headers.Authorization = `Bearer ${node.token}`;
        if (call.timeout === undefined) end += performance.now() - began; // the time spent starting the node does not count toward the timeout
      } else {
        const isReplaced = this.isLocal && foreign.size === this.#urls.length && !this.#isClusterGiven;
        // Accept a new local cluster, as after a restart of `hawser dev`.
        headers["Cluster-Id"] = isReplaced ? `${pin}; or-newer` : pin;
      }
      let place = attempt === 0 ? (leader as number) : this.#nextNode(notBefore).place;
      if (attempt === 1 && call.wait) place = this.#pollNode();
      const url = this.#urls[place] as string;
      const first = call.attempt ?? firstAttempt;
      let limit = Math.max(end - performance.now(), call.wait ? call.wait + first : minLimit); // a retried long poll gets its full wait
      const isSoleAttempt = this.#urls.length === 1 && silences === 0 && !this.#folder;
      if (attempt === 0) limit = leaderAttempt;
      else if (this.#urls.length > 1) {
        const round = Math.floor((attempt - 1) / this.#urls.length);
        limit = Math.min(limit, first * 2 ** round + extra - spent);
      } else if (isSoleAttempt) limit = Math.min(limit, soleAttempt(first, timeout) + extra);
      if (call.write && sent > 0) headers["Hawser-Attempt"] = String(sent + 1);
      call.signal?.throwIfAborted();
      const latest = call.timeout === undefined ? Number.POSITIVE_INFINITY : end;
      const idleTimeout = new IdleTimeout(isSentOnce ? Math.max(end - performance.now(), limit) : limit, call.signal, latest);
      if (carries) {
        const id = random(16);
        headers["Progress-Id"] = id;
        idleTimeout.ask = (signal) => fetchIdleTime(url, id, headers.Authorization, this.#credentials, signal);
      }
      const dial = dials.get(url) ?? new Dial(isSentOnce);
      dials.set(url, dial);
      let pending = exchange(url, method, target, headers, call, idleTimeout, this.#credentials, dial);
      if (overdue) pending = race(overdue, pending, idleTimeout, call);
      else if (isSentOnce) pending = limitDial(pending, idleTimeout, dial, limit);
      else if (isSoleAttempt && !call.wait && !call.silence) {
        pending = keepOpen(pending, idleTimeout, dial, `${method} ${url}${target}`);
      }
      const result = await pending;
      leave?.();
      const { answer, error, reached, delay, cluster } = result;
      overdue = result.overdue;
      if (cluster && this.cluster === pin) this.cluster = cluster; // keep the cluster id if another call has changed it meanwhile
      end += idleTimeout.blocked;
      // Extend the deadline by the time in which the transfer made progress, minus a quarter of the
      // timeout. Without that deduction, a transfer that keeps failing could be retried forever.
      if (call.timeout === undefined) end += Math.max(idleTimeout.lasted - timeout / 4, 0);
      this.#hasResponse ||= error?.cause === undefined;
      if (answer && seeksLeader) {
        const role = answer.headers.get(roleHeader) ?? "";
        if (this.#leader.observe(place, role)) void this.#searchLeader(place, role);
      }
      if (answer && call.wait) this.#polled = { place, at: performance.now() };
      else if (call.wait && this.#polled.place === place) this.#polled.at = Number.NEGATIVE_INFINITY;
      if (answer && sent > 0) answer.isRetried = true;
      if (answer) return answer;
      if (error.code === "unauthenticated") {
        const rejected = token;
        token = this.#credentials.headers(0).Authorization;
        if (token !== rejected) continue;
      }
      if (error.retry === "never") throw error;
      if (error.code === "overloaded" && (call.wait || call.silence)) this.#warnOfRefusedWait(error);
      this.#leader.drop(place);
      if (reached && error.cause) {
        // Connections usually die together, as when a NAT forgets them. But one silent node is no
        // reason to give up the connections to the others.
        if (overdue || (idleTimeout.signal.aborted && attempt > 0)) silences++;
        for (const one of silences > 1 ? this.#urls : [url]) closeIdle(one, this.#credentials.tls(one));
      }
      spent = attempt === 0 ? Math.min(performance.now() - start, limit) : 0;
      if (reached && error.retry === "same-id") sent++;
      if (error.code === "wrong_cluster") {
        foreign.add(place);
        refusal = error;
      }
      if (delay) notBefore.set(place, performance.now() + delay);
      if (reached) dial.close();
      const connected = this.#urls.findIndex((one) => one !== url && dials.get(one)?.isReady);
      if (connected >= 0) this.#best = connected;
      else if (this.#best === place) this.#best = (place + 1) % this.#urls.length;
      if (isSentOnce && maybeExecuted.includes(error.code)) throw this.#giveUp(error, true, reached);
      if (call.retriesUnknown === false && error.code === "outcome_unknown" && !error.cause) throw error;
      let rest = 0;
      if ((attempt > 0 && attempt % this.#urls.length === 0) || (error.retry === "backoff" && reached)) {
        rest = pause * (0.5 + Math.random() / 2);
        pause = Math.min(2 * pause, maxBackoff);
      }
      const requested = this.#nextNode(notBefore).delay;
      rest = Math.max(rest, requested);
      const next = performance.now() + rest;
      if (next >= end) {
        overdue?.abort();
        const last = refusal && error.cause ? refusal : error;
        const final = this.#giveUp(last, Boolean(call.write) && sent > 0, reached || last === refusal);
        if (!requested) throw final;
        // Wait for the rest of the timeout before throwing, so that a retry loop in the caller does
        // not call again at once.
        await sleep(Math.max(end - performance.now(), 0), call.signal);
        throw Object.assign(final, { retryAfterMs: Math.max(next - performance.now(), 0) });
      }
      await sleep(rest, call.signal);
      end += Math.max(performance.now() - next, 0);
    }
  }

  /**
   * Returns the index of the node that gets the next long poll. One late renewal changes the usual node.
   * If a thousand polls followed it, their handshakes would delay further renewals. So polls stay where
   * their connections pile up.
   */
  #pollNode(): number {
    const { place, at } = this.#polled;
    if (place === this.#best || performance.now() - at >= recent) return this.#best;
    const url = this.#urls[place] as string;
    return idleSockets(url, this.#credentials.tls(url)).length >= manyIdle ? place : this.#best;
  }

  /** Asks the other nodes for their roles. No call waits for the search, and it never fails. */
  async #searchLeader(follower: number, role: string): Promise<void> {
    const wanted = role.replace("follower", "leader"); // a deposed leader reports an earlier term
    const probes = this.#urls.map(async (url, index) => {
      if (index === follower) return;
      const headers = { ...this.#credentials.headers(), "Cluster-Id": this.cluster };
      const timeout = new IdleTimeout(probeTimeout, undefined, 0);
      const { answer } = await exchange(url, "HEAD", "/v1/openapi.json", headers, {}, timeout, this.#credentials);
      if (answer?.headers.get(roleHeader) === wanted) this.#leader.index = index;
    });
    await Promise.allSettled(probes);
  }

  /** Logs that a node has refused a wait, because the program would only seem to wait. */
  #warnOfRefusedWait(refusal: HawserError): void {
    if (performance.now() - this.#refusedWaitLogged < refusedWaitInterval) return;
    this.#refusedWaitLogged = performance.now();
    console.warn(`hawserdb: a node refuses a wait, so events and messages are delayed; retrying: ${refusal.message}`);
  }

  /**
   * Returns the index of the node that may be called soonest, and the ms that remain of that node's
   * Retry-After delay.
   */
  #nextNode(notBefore: Map<number, number>): { place: number; delay: number } {
    const now = performance.now();
    const places = this.#urls.map((_, i) => (this.#best + i) % this.#urls.length);
    const nodes = places.map((place) => ({ place, delay: Math.max((notBefore.get(place) ?? now) - now, 0) }));
    return nodes.reduce((first, node) => (node.delay < first.delay ? node : first));
  }

  /** Returns advice if the cause of a failed request points to a wrong setting. */
  #diagnose(cause: unknown): string | undefined {
    if (this.#folder || !cause) return undefined;
    const code = codeOf(cause);
    if (code === "ERR_TLS_CERT_ALTNAME_INVALID") {
      return "the node's certificate does not list this host; use a name that it lists, or add the name to it";
    }
    if (certificateError.test(code)) {
      return "the node's certificate is not trusted; check its expiry, and set $HAWSER_TLS_CA to the cluster's CA file";
    }
    if (!this.#hasResponse && /^(HPE_|ECONNRESET$|UND_ERR_SOCKET$)/.test(code)) {
      return "the address sent no HTTP response; $HAWSER_URL needs the HTTP port (7480), not the gRPC port (7420)";
    }
    if (this.#urls.join() === defaultUrl && variable("HAWSER_ENDPOINTS") && !variable("HAWSER_URL")) {
      return "$HAWSER_ENDPOINTS applies only to Go and the command line; set $HAWSER_URL to the nodes' HTTP port (7480)";
    }
    return undefined;
  }

  #giveUp(error: HawserError, unknown: boolean, reached: boolean): HawserError {
    const diagnosis = this.#diagnose(error.cause);
    if (unknown) {
      const detail = `${error.detail}${diagnosis ? `: ${diagnosis}` : ""}; an earlier attempt may have been executed`;
      return new HawserError(
        { code: "outcome_unknown", retry: "same-id", detail, reason_code: error.reasonCode },
        { cause: error.cause },
      );
    }
    if (reached && error.code !== "outcome_unknown") return error;
    const advice = this.#folder
      ? `the node of ${this.#folder.settings.url} does not respond; see node.log in the folder`
      : "no node answers; is the cluster running? Set $HAWSER_URL to its nodes or to a folder such as file:agents.hawser, " +
        `or start a cluster with \`hawser dev\`; tried ${this.#urls.join(", ")}`;
    const detail = `${error.detail}: ${diagnosis ?? advice}`;
    return new HawserError(
      { code: "unavailable", retry: "backoff", detail, reason_code: error.reasonCode },
      { cause: error.cause },
    );
  }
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

/** Returns the cluster id in `$HAWSER_CLUSTER`, or an empty string if there is none. */
export function parseCluster(id = ""): string {
  if (/^([0-9a-f]{32})?$/i.test(id)) return id;
  throw invalid('$HAWSER_CLUSTER must be a cluster id of 32 hex digits; "hawser cluster status" shows the id');
}

function origin(text: string): string {
  try {
    const url = new URL(text.includes("//") ? text : `http://${text}`);
    if (url.protocol === "http:" && !/:80\/?$/.test(text)) url.port ||= "7480";
    if (/^https?:$/.test(url.protocol) && url.pathname === "/" && !url.search) return url.origin;
  } catch {}
  throw invalid(
    `${JSON.stringify(text)} is neither a node address such as ${defaultUrl} nor a folder such as file:agents.hawser`,
  );
}

function search(query: NonNullable<Call["query"]>): string {
  const all = new URLSearchParams();
  for (const [key, value] of Object.entries(query)) {
    for (const item of Array.isArray(value) ? value : [value]) if (item !== undefined) all.append(key, String(item));
  }
  return all.size > 0 ? `?${all}` : "";
}

/** A request that has timed out, but can still receive its response. The call's signal also aborts it. */
interface Overdue {
  result: Promise<Exchange>;
  abort(): void;
}

type Exchange = { cluster?: string | null; overdue?: Overdue } & (
  | { answer: Answer; error?: never; reached: true; delay?: never }
  | { answer?: never; error: HawserError; reached: boolean; delay?: number }
);

/** Returns the result of a request, but aborts the request if it has no connection after `ms`. */
function limitDial(result: Promise<Exchange>, timeout: IdleTimeout, dial: Dial, ms: number): Promise<Exchange> {
  const timer = setTimeout(() => dial.isUnsent && timeout.abort(), ms);
  return result.finally(() => clearTimeout(timer));
}

/** Returns the result of a request, but leaves it open after its timeout, because the node may only be slow. */
function keepOpen(result: Promise<Exchange>, timeout: IdleTimeout, dial: Dial, request: string): Promise<Exchange> {
  return new Promise((resolve, reject) => {
    result.then(resolve, reject);
    timeout.onExpiry = () => {
      if (dial.isUnsent) return timeout.abort();
      const reason = `no answer within ${Math.round(timeout.limit)} ms`;
      const detail = `${request}: ${reason}`;
      const problem: Problem = { code: "outcome_unknown", retry: "same-id", detail, reason_code: "timeout" };
      const error = new HawserError(problem, { cause: new Error(reason) });
      resolve({ error, reached: true, overdue: { result, abort: timeout.abort } });
    };
  });
}

/**
 * Returns the result of a retry, unless the overdue request decides the call first, and ends both.
 * The rejection of a write decides nothing, because its retry may have been executed.
 */
async function race(overdue: Overdue, retry: Promise<Exchange>, timeout: IdleTimeout, call: Call): Promise<Exchange> {
  const isFinal = ({ error }: Exchange) => !error || (error.retry === "never" && !call.write);
  try {
    return await Promise.race([retry, overdue.result.then((result) => (isFinal(result) ? result : retry))]);
  } finally {
    overdue.abort();
    timeout.abort();
  }
}

/** Sends one request. `reached` reports whether a node may have received it. */
async function exchange(
  url: string,
  method: string,
  target: string,
  headers: Record<string, string>,
  call: Call,
  idleTimeout: IdleTimeout,
  credentials: Credentials,
  dial?: Dial,
): Promise<Exchange> {
  const { signal, limit } = idleTimeout;
  const moved = () => idleTimeout.moved();
  let received = 0;
  const onChunk = (size: number) => {
    received += size;
    if (received > piece) moved();
  };
  try {
    const tls = credentials.tls(url);
    const reply = await send({ method, url: url + target, headers, body: call.body, signal, tls, moved, dial });
    const cluster = reply.headers.get("Cluster-Id");
    if (call.silence && isResult(reply)) {
      const stream = idleTimeout.each(reply.chunks(), call.silence);
      return { answer: answerOf(reply, new Uint8Array(), stream), reached: true, cluster };
    }
    const answer = answerOf(reply, await reply.bytes(onChunk));
    idleTimeout.end();
    if (isResult(answer)) return { answer, reached: true, cluster };
    return { error: errorOf(answer), reached: true, delay: delayOf(answer), cluster };
  } catch (cause) {
    idleTimeout.end();
    call.signal?.throwIfAborted();
    const reached = !isRefusal(cause) && !dial?.isUnsent;
    const reason = signal.aborted ? `no answer within ${Math.round(limit)} ms` : reasonOf(cause);
    const problem: Problem = {
      code: reached ? "outcome_unknown" : "unavailable",
      retry: reached ? "same-id" : "backoff",
      detail: `${method} ${url}${target}: ${reason}`,
      reason_code: signal.aborted ? "timeout" : "",
    };
    return { error: new HawserError(problem, { cause }), reached };
  }
}

/**
 * Asks a node for how many ms a request has been idle there. Returns undefined if the node does not
 * report it.
 */
async function fetchIdleTime(
  url: string,
  id: string,
  authorization: string | undefined,
  credentials: Credentials,
  signal: AbortSignal,
): Promise<number | undefined> {
  try {
    const headers = authorization ? { Authorization: authorization } : {};
    const request = { method: "GET", url: `${url}/v1/progress/${id}`, headers, body: undefined };
    const reply = await send({ ...request, signal, tls: credentials.tls(url) });
    return (answerOf(reply, await reply.bytes()).json() as { still_ms?: number }).still_ms;
  } catch {
    return undefined;
  }
}

/**
 * Aborts a request that is idle for too long, or when an outer signal aborts. After the event loop
 * was blocked, it runs timers before it reads responses, so a single timer could abort a request
 * whose response has arrived. The timeout is therefore split into several intervals, and an
 * interval that ends late still counts as only one.
 */
class IdleTimeout {
  readonly limit: number;
  /** The time in ms that did not count toward the timeout, because the event loop was blocked. */
  blocked = 0;
  /** The time in ms between the start of the request and the last time that it made progress. */
  lasted = 0;
  /**
   * Asks the node for how many ms the request has been idle. The function is called when half of
   * the timeout has passed. The client cannot see all progress itself, because of network buffers
   * and because a node may be processing a large state.
   */
  ask: ((signal: AbortSignal) => Promise<number | undefined>) | undefined;
  #asking: AbortController | undefined;
  readonly #began = performance.now();
  #last: number; // the time at which the timeout expires, unless a blocked event loop delays it
  #latest: number; // progress never extends the deadline beyond this time
  readonly #controller = new AbortController();
  readonly #outer: AbortSignal | undefined;
  readonly #stop = () => {
    this.end();
    this.#controller.abort();
  };
  /** Aborts the request, unless it has ended: its connection may serve another request by now. */
  readonly abort = () => {
    if (!this.#hasEnded) this.#stop();
  };
  /** Called when the timeout expires. */
  onExpiry: () => void = this.#stop;
  #hasEnded = false;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #due = Number.POSITIVE_INFINITY; // the time at which the current interval of the timeout ends

  constructor(ms: number, outer: AbortSignal | undefined, latest: number) {
    this.limit = ms;
    this.#last = this.#began + ms;
    this.#latest = latest;
    this.#count(ms / slices, slices);
    this.#outer = outer;
    outer?.addEventListener("abort", this.#stop);
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /**
   * Records that the request made progress `ago` ms ago, and restarts the timeout from that time.
   */
  moved(ago = 0): void {
    const now = performance.now();
    const last = Math.min(now - ago + this.limit, this.#latest);
    if (last <= Math.max(this.#last, now)) return;
    this.lasted = now - ago - this.#began;
    this.#last = last;
    this.#count((last - now) / slices, slices);
  }

  async #queryProgress(): Promise<void> {
    if (!this.ask || this.#asking || this.#last - performance.now() < this.limit / 8) return;
    this.#asking = new AbortController();
    const still = await this.ask(this.#asking.signal);
    this.#asking = undefined;
    if (typeof still === "number") this.moved(still);
  }

  #count(slice: number, left: number): void {
    this.#pause();
    if (left <= slices / 2) void this.#queryProgress();
    this.#due = performance.now() + slice;
    this.#timer = setTimeout(left > 1 ? () => this.#count(slice, left - 1) : () => this.#expire(), slice);
  }

  #expire(): void {
    this.#pause();
    this.#latest = 0;
    this.onExpiry();
  }

  #pause(): void {
    clearTimeout(this.#timer);
    this.blocked += Math.max(performance.now() - this.#due, 0);
    this.#due = Number.POSITIVE_INFINITY;
  }

  end(): void {
    this.#hasEnded = true;
    this.#pause();
    this.#latest = 0;
    this.#asking?.abort();
    this.#outer?.removeEventListener("abort", this.#stop);
  }

  /** Yields the chunks of a stream, waiting up to `ms` for each. */
  async *each(parts: AsyncIterable<Uint8Array>, ms: number): AsyncGenerator<Uint8Array> {
    const wait = () => {
      if (!this.signal.aborted) this.#count(ms / slices, slices);
    };
    try {
      wait();
      for await (const part of parts) {
        this.#pause(); // pause the timeout while the consumer processes the chunk
        yield part;
        wait();
      }
    } finally {
      this.#stop();
    }
  }
}

function answerOf({ status, headers }: Pick<Answer, "status" | "headers">, body: Bytes, stream?: Answer["stream"]): Answer {
  const json = () => (body.length > 0 ? parse(new TextDecoder().decode(body)) : null);
  return { status, headers, body, json, ...(stream && { stream }) };
}

/** Reports whether a response is a node's result, as opposed to an error or a proxy's page. */
function isResult({ status, headers }: Pick<Answer, "status" | "headers">): boolean {
  if (status === 204 || status === 304) return true;
  const type = headers.get("Content-Type") ?? "";
  return (
    status >= 200 &&
    status < 300 &&
    (headers.get("Hawser-Seen") !== null || /^(application\/(json|vnd\.hawser\.parts)|text\/event-stream)/.test(type))
  );
}

/** Returns the ms that an error response asks the caller to wait. */
function delayOf({ status, headers }: Answer): number {
  const delay = delayIn(headers) ?? 0;
  // Ignore a short Retry-After in a node's 503 response. A node sends "Retry-After: 1" with every
  // 503, although most elections end sooner.
  return status === 503 && headers.get("Hawser-Error") !== null && delay <= maxBackoff ? 0 : delay;
}

/** Returns the error in a response. A response without an error code came from a proxy. */
function errorOf(answer: Answer): HawserError {
  try {
    const problem = answer.json() as Problem | null;
    if (problem?.code && problem.retry) {
      problem.reason_code ??= oldReasonCode(problem.code, problem.detail ?? "");
      return new HawserError({ ...problem, seen: answer.headers.get("Hawser-Seen") ?? undefined });
    }
  } catch {}
  const text = new TextDecoder().decode(answer.body.subarray(0, 200));
  const detail = `status ${answer.status} from a server that is not a Hawser node: ${JSON.stringify(text)}`;
  return new HawserError({ code: "outcome_unknown", retry: "same-id", detail });
}

const certificateError = /^(ERR_TLS_CERT_|CERT_|UNABLE_TO_(VERIFY|GET)_)|SELF_SIGNED_CERT/;

/** Reports whether the connection failed, so that nothing was sent. Browsers do not expose this. */
function isRefusal(cause: unknown): boolean {
  const { message } = ((cause as Error).cause as Error) ?? {};
  if (certificateError.test(codeOf(cause))) return true; // the handshake failed before the request was sent
  return refusals.includes(codeOf(cause)) || /client error \(Connect\)/.test(message); // Deno has no codes
}

function reasonOf(cause: unknown): string {
  const error = cause as Error & { cause?: Error & { code?: string } };
  return error.cause?.message || error.cause?.code || error.message;
}

/** Returns headers with their values in UTF-8, which nodes expect. HTTP libraries send each character as one byte. */
function encodeHeaders(headers: Record<string, string> = {}): Record<string, string> {
  const encoded = { ...headers };
  for (const [name, value] of Object.entries(headers)) {
    if (!/[^\t -~]/.test(value)) continue;
    if (/[^\t -~\u0080-\ud7ff\ue000-\u{10ffff}]/u.test(value)) {
      throw invalid(`the header ${name} has an invalid value; remove control characters and lone surrogates`);
    }
    if (!isEncoded(value)) encoded[name] = latin1(new TextEncoder().encode(value));
  }
  return encoded;
}

/** Reports whether the characters of a value are already the bytes of UTF-8 text, as programs for 0.2.0 pass them. */
function isEncoded(value: string): boolean {
  const bytes = Uint8Array.from(value, (character) => character.charCodeAt(0));
  return latin1(new TextEncoder().encode(new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes))) === value;
}
