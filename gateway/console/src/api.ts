// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Calls the HTTP API of the node that served the page (docs/http.md). Addresses are relative
// to the page, so that a reverse proxy can serve the console below any path.

const requestTimeout = 30_000; // request timeout in ms
const localRoutes = ["cluster", "cluster/trend"]; // a node serves these without a leader

/**
 * Returns the storage key of this tab's token. It includes the path, because a reverse proxy's
 * other paths may lead to other clusters.
 */
const tokenKey = () => `hawser-token ${location.pathname}`;

/** An error response, or a failure to get a response. */
export class Problem extends Error {
  constructor(
    /** The HTTP status, or 0 if there was no response. */
    readonly status: number,
    /** The error code, such as "not_found". */
    readonly code: string,
    detail: string,
  ) {
    super(detail);
  }
}

/** Options for a request. */
export interface Call {
  method?: string;
  query?: Record<string, string | number | boolean | undefined>;
  headers?: Record<string, string>;
  /** The request body. Anything but a Blob is sent as JSON. */
  body?: unknown;
  signal?: AbortSignal;
}

/** Stores a token until the tab is closed. An empty token signs out. */
export function signIn(token: string): void {
  if (token) sessionStorage.setItem(tokenKey(), token);
  else sessionStorage.removeItem(tokenKey());
}

/** Returns the reason why a pasted text cannot be a token, or undefined if it may be one. */
export function tokenError(token: string): Error | undefined {
  const wrong = /[^\x21-\x7e]|["']/u.exec(token)?.[0];
  if (!wrong) return undefined;
  const code = (wrong.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0");
  const name = /\p{Quotation_Mark}/u.test(wrong) ? "quotation marks" : /\s/.test(wrong) ? "a space" : `the character U+${code}`;
  return new Error(`The token contains ${name}, which no token does. Paste only the token itself.`);
}

/** Reports whether there is a token. */
export function hasToken(): boolean {
  return sessionStorage.getItem(tokenKey()) !== null;
}

let self = "console";

/**
 * Sets the instance name that the node records for changes. A header can contain only printable
 * ASCII.
 */
export function setIdentity(identity: string): void {
  self = /^[\x21-\x7e]{1,100}$/.test(identity) ? `${identity}@console` : "console";
}

let isLeaderless = false;

/**
 * Records whether the node lacks a leader. Reads that need one then fail immediately. Otherwise they
 * would occupy the browser's few connections, and delay the status that reports the new leader.
 */
export function setLeaderless(value: boolean): void {
  isLeaderless = value;
}

function noLeader(): Problem {
  return new Problem(503, "unavailable", "The cluster is electing a leader.");
}

/** Returns the API path for a route, with the name appended. */
export function path(route: string, name: string): string {
  return `${route}/${name.split("/").map(encodeURIComponent).join("/")}`;
}

/** Returns the node's response, or throws a Problem. */
export async function request(route: string, call: Call = {}): Promise<Response> {
  // Reject a "." or ".." segment. A browser would resolve the segment, and send the token to
  // another path.
  if (/\/\.\.?(\/|$)/.test(route)) throw new Problem(400, "invalid", 'A name must not contain the segment "." or "..".');
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(call.query ?? {}))
    if (value !== undefined && value !== "") search.set(name, String(value));
  const headers = new Headers(call.headers);
  const isLeaderRead = !call.method && !headers.has("Hawser-Consistency") && !localRoutes.includes(route);
  if (isLeaderRead && isLeaderless) throw noLeader();
  const token = sessionStorage.getItem(tokenKey());
  if (token) headers.set("Authorization", `Bearer ${token}`);
  if (call.method) headers.set("Hawser-Instance", self);
  const options: RequestInit = { method: call.method ?? "GET", headers, cache: "no-store" };
  if (call.signal) options.signal = call.signal;
  if (call.body !== undefined) options.body = call.body instanceof Blob ? call.body : JSON.stringify(call.body);
  let answer: Response;
  try {
    answer = await fetch(`v1/${route}${search.size > 0 ? `?${search}` : ""}`, options);
  } catch (cause) {
    if (call.signal?.aborted) throw cause;
    broadcast("hawser-unreachable", true);
    throw new Problem(0, "unreachable", "This node is not responding.");
  }
  broadcast("hawser-unreachable", false);
  if (answer.ok) return answer;
  const problem = await answer.json().catch(() => ({}));
  if (answer.status === 401) broadcast("hawser-unauthenticated", true);
  if (!call.method && problem.reason_code === "no_leader") throw noLeader();
  throw new Problem(
    answer.status,
    String(problem.code ?? ""),
    String(problem.detail ?? `The node returned HTTP ${answer.status}.`),
  );
}

/** Dispatches a global event to the app shell. */
function broadcast(what: string, detail: boolean): void {
  dispatchEvent(new CustomEvent(what, { detail }));
}

/** Sends a request, and parses its JSON response. */
export async function fetchJSON<T>(route: string, call: Call = {}): Promise<T> {
  const limit = AbortSignal.timeout(requestTimeout);
  const answer = await request(route, { ...call, signal: call.signal ? AbortSignal.any([call.signal, limit]) : limit });
  return answer.status === 204 ? (undefined as T) : ((await answer.json()) as T);
}

/** Creates the agent `target` from a version. If the agent exists, the error has the code "conflict". */
export async function forkAgent(namespace: string | undefined, { agent, version }: Ref, target: string): Promise<void> {
  try {
    await fetchJSON(path("fork", target), { method: "POST", query: { namespace }, body: { from: { agent, version } } });
  } catch (error) {
    if (!(error instanceof Problem) || error.code !== "conflict") throw error;
    throw new Problem(error.status, error.code, `The name is taken: ${target} already exists. Choose another name.`);
  }
}

/**
 * Reports whether the user may perform an action on an agent or, without a name, on the cluster.
 * Asking first avoids an audit entry for a denied attempt.
 */
export async function isAllowed(action: string, signal: AbortSignal, namespace?: string, name?: string): Promise<boolean> {
  const query = { namespace, action, name };
  const right = await fetchJSON<{ allowed: boolean; enforced: boolean }>("access/explain", { query, signal });
  return right.allowed || !right.enforced;
}

/** Reports whether an error means that the user's role does not allow a request. */
export function isForbidden(error: Error | undefined): boolean {
  return error instanceof Problem && error.status === 403;
}

/** Reports whether a request has failed because the node or its cluster is unavailable for now. */
export function isTransient(error: Error): boolean {
  return error instanceof Problem ? [0, 429, 502, 503, 504].includes(error.status) : error.name === "TimeoutError";
}

// The API's response types, with only the fields that the console uses. openapi.json has the full
// schemas.

export interface Member {
  id: string;
  name: string;
  role: "voter" | "standby";
  leader: boolean;
  liveness: "alive" | "suspect" | "dead" | "left" | "unknown";
  http_address: string;
  client_address: string;
  peer_address: string;
  gossip_address: string;
  zone?: string;
  never_vote?: boolean;
  applied_index: number;
  free_bytes: number;
  version: string;
}

export interface Condition {
  name: string;
  critical: boolean;
  node: string;
  text: string;
  since: string;
  follows?: string;
  do?: string[];
  runbook?: string;
}

export interface Cluster {
  node: string;
  ready: boolean;
  reason: string;
  leader: string;
  commit_index: number;
  agents: number;
  members: Member[];
  notes: string[];
  unreported: string[];
  conditions: Condition[];
  /** The leader and the members that answer it, if the leader has reported them. */
  responsive?: string[];
  backup_every_ms?: number;
  backup_age_ms?: number;
}

export type HealthState = "unknown" | "unhealthy" | "degrading" | "healthy";

export interface Health {
  agent: string;
  instance: string;
  role: "owner" | "waiting";
  state: HealthState;
  reasons: string[];
  idle_ms: number;
  waits_for?: string;
}

export interface HealthAnswer {
  instances: Health[];
  /** How many agents have an owner in each state. */
  owners: Partial<Record<HealthState, number>>;
}

export interface Anomalies {
  anomalies: { agent: string; detector: string; since: string; what: string }[];
}

export interface Ref {
  namespace?: string;
  agent: string;
  version: number;
}

export interface Version {
  agent: string;
  version: number;
  size: number;
  stored_size: number;
  sha256: string;
  parent: number;
  epoch: number;
  instance: string;
  labels: Record<string, string>;
  tags?: string[];
  content_type: string;
  schema: string;
  created_at: string;
  state: "live" | "gone" | "bad";
  origin?: Ref;
  derived_from?: Ref[];
  pinned: boolean;
  txn?: string;
  /** Whether the save of this version consumed or sent messages. */
  moved_messages?: boolean;
}

export interface Agent {
  agent: string;
  /**
   * The highest version number in use. A delete also uses a number, so after an undelete no version
   * has this number.
   */
  head: number;
  versions: number;
  stored_size: number;
  created_at: string;
  owner: string;
  fenced: boolean;
  version?: Version;
  /** The error of the agent's last step, if that step has failed. */
  last_error?: { text: string; instance: string; since: string; at: string };
}

export interface Effect {
  id: string;
  state: "open" | "done" | "failed" | "retry";
  policy: "ask" | "retry" | "skip";
  description: string;
  attempts: number;
  instance: string;
  begun_at: string;
  finished_at?: string;
  version: number;
  reason: string;
}

export interface Message {
  number: number;
  from?: Ref;
  instance: string;
  sent_at: string;
  size: number;
  labels?: Record<string, string>;
  payload?: string;
}

export interface Holding {
  holders: { instance: string; since: string; health: string }[];
  /** The first 100 of the `waiting` processes. */
  waiters: { instance: string }[];
  waiting: number;
}

export interface Edit {
  before: string;
  old: string;
  new: string;
  after: string;
}

export interface Change {
  change: "added" | "removed" | "changed";
  path: string;
  old_path?: string;
  old?: string;
  new?: string;
  shortened?: boolean;
  edits?: Edit[];
}

export interface Difference {
  kind: "json" | "bytes";
  changes: Change[];
  ranges: { old_start: number; old_end: number; new_start: number; new_end: number }[];
  /** The changed passages of states that are text but not JSON. */
  edits?: Edit[];
  truncated: boolean;
}
