// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The service registry. Records, loads and selection by key are compatible with Go's
// client/registry.

import { sha256 } from "../base/bytes.js";
import { HawserError, hasCode, invalid } from "../base/errors.js";
import { variable } from "../base/runtime.js";
import type { AgentInfo } from "../base/version.js";
import { type Hold, hold } from "../leases/lease.js";
import { Agent, Owned } from "../store/agent.js";
import type { StoreConnection } from "../store/handle.js";
import { type CallPolicy, checked, isPermanent } from "../tasks/calls.js";
import { sleep } from "../tasks/waits.js";

const schema = "hawser.registry/1";
const maxAddress = 1 << 10;
const maxLabels = 16 << 10;
const maxShed = 10;
const maxProblem = 64;
const every = 1000; // ms between an instance's health reports, and between a caller's refreshes of the instance list
const checkTimeout = 10_000; // ms after which a check times out
const refreshWait = 250; // ms that a call waits for a refresh before it uses the cached list
const day = 24 * 3600 * 1000;
const minEjection = 1000;
const maxEjection = 30_000;
const maxTries = 3; // instances tried per attempt
const hedge = { first: 2000, least: 1000, factor: 4, times: 20 };

/** A registered instance of a service. */
export interface Instance {
  /** The instance's name, which is `Hawser.instance` of the client that registered it. */
  name: string;
  /** The address at which to call the instance. */
  address: string;
  /** The labels that the instance registered with. */
  labels: Record<string, string>;
  /** The load that the instance last reported. */
  load: number;
  /** `healthy`, `degrading`, `unhealthy` or `unknown`. */
  health: string;
  /** @internal Identifies this registration of the instance. */
  id: string;
  /** @internal The number of times that the instance was asked to halve its load. */
  shed: number;
}

/** Options for `Hawser.register`. */
export interface RegisterOptions {
  /** Labels, such as a zone or a version. */
  labels?: Record<string, string>;
  /** Returns the instance's load. It is called once per second. */
  load?: () => number;
  /**
   * A health check, called once per second. While it throws or returns false, callers use other
   * instances.
   */
  check?: () => unknown;
  /** The time in ms after which a dead instance is removed from the list. Default: 3000. */
  ttl?: number;
  /**
   * Called with the reason when the instance is not registered. Pass `console.warn`, for example.
   */
  log?: (message: string) => void;
}

/** The registration of an instance. It is restored after an outage. */
export interface Registration {
  /** Deregisters the instance. */
  close(): Promise<void>;
}

/**
 * Registers an instance, and returns after the first attempt. It throws only errors that a retry
 * would not fix.
 */
export async function register(
  db: StoreConnection,
  service: string,
  address: string,
  options: RegisterOptions,
): Promise<Registration> {
  const { labels = {}, ttl = 3000 } = options;
  const size = (texts: string[]) => new TextEncoder().encode(texts.join("")).length;
  const areTexts = [address, ...Object.values(labels)].every((text) => typeof text === "string");
  if (!areTexts || !address || size([address]) > maxAddress || size(Object.entries(labels).flat()) > maxLabels) {
    throw invalid(
      `an instance requires an address of at most ${maxAddress} bytes and labels of at most ${maxLabels} bytes, all strings`,
    );
  }
  const prefix = `${service.replace(/\/$/, "")}/`;
  const name = prefix + segmentOf(db.instance);
  const closing = new AbortController();
  const { signal } = closing;
  let tried: ((error?: unknown) => void) | undefined;
  const first = new Promise((resolve) => {
    tried = (error) => {
      tried = undefined;
      resolve(error);
    };
  });
  const serve = async (held: Hold) => {
    const own = new Owned(db, held);
    held.report = reporter(db, name, options);
    await own.save({ address, labels, shed: shedOf(variable("HAWSER_SHED")) }, { schema });
    tried?.();
    sweep(db, prefix).catch(() => {}); // if the cleanup of old records fails, the next instance that registers repeats it
    const end = AbortSignal.any([signal, held.signal]);
    while (!end.aborted) await sleep(day, end).catch(() => {});
    held.check();
    await own.delete();
  };
  const running = (async () => {
    while (!signal.aborted) {
      try {
        await hold(db, "claims", name, { ttl, timeout: ttl + 2000, signal }, {}, serve); // wait longer than the TTL, because a killed instance with this name holds the claim that long
      } catch (error) {
        const isOver = hasCode(error, "ownership_lost", "fenced", "busy");
        if (tried && !isOver && !(error instanceof HawserError && error.retry !== "never")) return tried(error);
        tried?.();
        if (!signal.aborted) options.log?.(`${name} is not registered, retrying: ${error}`);
        await sleep(every / 2, signal).catch(() => {});
      }
    }
  })();
  const error = await first;
  if (hasCode(error, "permission_denied")) {
    // The error suggests a command that grants access. Remove this instance's name from that
    // command, so that the grant also covers the next process, which has a different instance name.
    const segment = name.slice(prefix.length - 1);
    const at = error.detail.lastIndexOf(segment);
    const detail = error.detail.slice(0, at) + error.detail.slice(at + segment.length);
    if (at >= 0) throw new HawserError({ code: error.code, retry: error.retry, detail });
  }
  if (error) throw error;
  return {
    close() {
      closing.abort();
      return running;
    },
  };
}

/**
 * Returns a function that builds an instance's health report. Each call returns the last measured
 * load and health, and starts the next measurement in the background.
 */
function reporter(db: StoreConnection, agent: string, { load, check }: RegisterOptions): () => object {
  let measured = {};
  let began = Number.NEGATIVE_INFINITY;
  let isMeasuring = false;
  const measure = async () => {
    [began, isMeasuring] = [performance.now(), true];
    try {
      const busy = load?.();
      measured = {
        problem: (await check?.()) === false ? "the health check failed" : "",
        metrics: Number.isFinite(busy) ? { load: busy } : {},
      };
    } catch (error) {
      measured = { problem: String(error).slice(0, maxProblem).toWellFormed() };
    }
    isMeasuring = false;
  };
  return () => {
    if (!isMeasuring && performance.now() >= began + 0.9 * every) void measure();
    const late = isMeasuring && performance.now() > began + checkTimeout && { problem: "the health check timed out" };
    return { namespace: db.namespace, agent, steps: 0, waiting: true, ...measured, ...late };
  };
}

/** Deletes the records of killed instances that are over a day old, unless retention is paused. */
async function sweep(db: StoreConnection, prefix: string): Promise<void> {
  let status: ClusterStatus | undefined;
  for await (const { agent, version, owner } of db.pages<AgentInfo>("agents", "agents", { prefix })) {
    if (version?.schema !== schema || owner) continue;
    status ??= (await db.call("GET", "cluster", { query: { namespace: undefined } })).json() as ClusterStatus;
    if (status.retention_paused_until) return;
    if (Date.parse(version.created_at) > Date.parse(status.machine_time) - day) continue;
    await new Agent(db, agent).claim((own) => own.delete(), { timeout: 0 });
  }
}

/** Escapes a name exactly like Go's url.PathEscape, which the Go client uses to find a record. */
function segmentOf(name: string): string {
  return encodeURIComponent(name)
    .replace(/[!'()*]/g, (c) => `%${c.charCodeAt(0).toString(16).toUpperCase()}`)
    .replace(/%(24|26|2B|3A|3D|40)/g, decodeURIComponent);
}

const shedOf = (value: unknown) => Math.min(Math.max(Math.trunc(Number(value)) || 0, 0), maxShed);

type ClusterStatus = { machine_time: string; retention_paused_until?: string };
type Holding = { name: string; holders: { fence: string; ending: boolean; health: string }[] };
type Report = { agent: string; role: string; state: string; metrics?: { load?: number } };
type Outcome<T> = { instance: Instance; began: number } & ({ result: T } | { error: unknown });

/** A client that calls the healthy instances of a service. It does not need to be closed. */
export class Service {
  /** The name of the service. */
  readonly name: string;
  readonly #db: StoreConnection;
  readonly #policy: CallPolicy;
  #known: Instance[] = [];
  #refreshing: Promise<void> | undefined;
  #lastRefresh = Number.NEGATIVE_INFINITY;
  #ejected = new Map<string, { until: number; pause: number }>();
  readonly #calls = new Set<{ instance: Instance }>();
  #times: number[] = [];

  /** @internal */
  constructor(db: StoreConnection, name: string, policy: CallPolicy) {
    this.name = name.replace(/\/$/, "");
    this.#db = db;
    this.#policy = policy;
  }

  /**
   * Returns the registered instances, sorted by name. While the cluster is unavailable, it returns
   * the cached list.
   */
  async instances(): Promise<Instance[]> {
    if (!this.#refreshing && (performance.now() >= this.#lastRefresh + every || this.#known.length === 0)) {
      this.#lastRefresh = performance.now();
      this.#refreshing = this.#refresh().finally(() => {
        this.#refreshing = undefined;
      });
    }
    if (this.#known.length === 0) await this.#refreshing;
    else if (this.#refreshing)
      await within(this.#lastRefresh + refreshWait - performance.now(), [this.#refreshing.catch(() => {})]);
    return [...this.#known];
  }

  /**
   * Calls `work` with an instance, and with another instance if that fails: see `CallPolicy.call`.
   * The same `key` selects the same instance, in all languages. Without a key, the less busy of two
   * instances is chosen.
   */
  async call<T>(
    work: (instance: Instance, signal: AbortSignal) => Promise<T> | T,
    options: { key?: string; signal?: AbortSignal } = {},
  ): Promise<T> {
    return this.#policy.call((signal) => this.#attempt(work, options.key, signal), options);
  }

  /**
   * Calls `work` with up to three instances. It tries the next instance after a failure. If an
   * idempotent call is slow, it also tries the next instance in parallel.
   */
  async #attempt<T>(
    work: (i: Instance, s: AbortSignal) => Promise<T> | T,
    key: string | undefined,
    signal: AbortSignal,
  ): Promise<T> {
    const left = await this.instances();
    const running = new Map<
      Instance,
      { instance: Instance; began: number; stop: AbortController; outcome: Promise<Outcome<T>> }
    >();
    const word = /^[\w/][\w./:,@+-]*$/.test(this.name) ? this.name : `'${this.name.replaceAll("'", "'\\''")}'`;
    const detail = `service ${this.name} has no registered instance; see: hawser agent claims ${this.name.startsWith("-") ? "-- " : ""}${word}`;
    let failure: unknown = Object.assign(new Error(detail), { transient: true });
    let slowBefore = Number.NEGATIVE_INFINITY; // a call that started before this time and has not returned counts as failed
    try {
      for (let tries = 0; ;) {
        if (left.length > 0 && tries++ < maxTries) {
          const instance = await this.#pick(left, key);
          signal.throwIfAborted();
          left.splice(left.indexOf(instance), 1);
          const [began, stop] = [performance.now(), new AbortController()];
          const outcome = checked(() => work(instance, AbortSignal.any([signal, stop.signal]))).then(
            (result) => ({ instance, began, result }),
            (error) => ({ instance, began, error }),
          );
          const call = { instance, began, stop, outcome };
          running.set(instance, call);
          this.#calls.add(call);
        }
        if (running.size === 0) throw failure;
        const outcomes = Array.from(running.values(), (call) => call.outcome);
        const ended = await within(this.#hedgeDelay(), outcomes, signal);
        if (!ended) continue;
        this.#calls.delete(running.get(ended.instance) ?? ended);
        running.delete(ended.instance);
        this.#recordOutcome(ended.instance, "result" in ended || isPermanent(ended.error));
        if ("result" in ended) {
          this.#times = [performance.now() - ended.began, ...this.#times].slice(0, hedge.times);
          slowBefore = ended.began;
          return ended.result;
        }
        failure = ended.error;
        if (isPermanent(failure) || !this.#policy.mayRepeat(failure)) throw failure;
      }
    } finally {
      for (const call of running.values()) {
        this.#calls.delete(call);
        if (call.began <= slowBefore || signal.reason?.name === "TimeoutError") this.#recordOutcome(call.instance, false);
        call.stop.abort();
      }
    }
  }

  /** Returns the delay in ms before a hedged request to another instance. */
  #hedgeDelay(): number {
    if (!this.#policy.options.idempotent) return Number.POSITIVE_INFINITY;
    return this.#times.length > 0 ? Math.max(hedge.least, hedge.factor * Math.max(...this.#times)) : hedge.first;
  }

  async #pick(instances: Instance[], key: string | undefined): Promise<Instance> {
    const healthy = instances.filter((i) => i.health !== "unhealthy");
    const available = healthy.filter((i) => (this.#ejected.get(i.id)?.until ?? 0) <= performance.now());
    const usable = [available, healthy].find((list) => list.length > 0) ?? instances;
    if (key !== undefined) {
      const weights = await Promise.all(usable.map((i) => weightOf(key, i)));
      return usable[weights.reduce((best, weight, i) => (weight > (weights[best] as bigint) ? i : best), 0)] as Instance;
    }
    const busy = (i: Instance) => (i.load + [...this.#calls].filter((call) => call.instance.id === i.id).length) * 2 ** i.shed;
    const two = [0, 1].map(() => usable[Math.floor(Math.random() * usable.length)] as Instance);
    return two.sort((a, b) => busy(a) - busy(b) || a.shed - b.shed)[0] as Instance;
  }

  /**
   * Records the outcome of a call. A failing instance is skipped for 1 s, and the period doubles
   * with further failures, up to 30 s.
   */
  #recordOutcome({ id }: Instance, isHealthy: boolean): void {
    const { until, pause: last } = this.#ejected.get(id) ?? { until: 0, pause: minEjection / 2 };
    const pause = Math.min(2 * last, maxEjection);
    if (isHealthy) this.#ejected.delete(id);
    else if (until <= performance.now()) this.#ejected.set(id, { until: performance.now() + pause, pause });
  }

  /** Refreshes the list of instances from the service's claims, records and health reports. */
  async #refresh(): Promise<void> {
    const prefix = `${this.name}/`;
    const { instances } = (await this.#db.call("GET", "health", { query: { prefix } })).json() as { instances: Report[] };
    const reports = new Map(instances.filter((report) => report.role === "owner").map((report) => [report.agent, report]));
    const known = new Map(this.#known.map((i) => [i.id, i]));
    const found: Instance[] = [];
    for await (const { name, holders } of this.#db.pages<Holding>("claims", "holdings", { prefix })) {
      const [holder] = holders;
      if (!holder || holder.ending || name.split("/").length !== prefix.split("/").length) continue;
      const instance = known.get(`${name} ${holder.fence}`) ?? (await this.#locate(name, holder.fence));
      const { state = "unknown", metrics } = reports.get(name) ?? {};
      if (instance)
        found.push({ ...instance, health: state === "unknown" ? holder.health : state, load: metrics?.load ?? instance.load });
    }
    this.#known = found.sort((a, b) => (a.name < b.name ? -1 : 1));
    this.#ejected = new Map([...this.#ejected].filter(([id]) => found.some((i) => i.id === id)));
  }

  /**
   * Loads an instance's address and labels from the agent that stores its registration. Returns
   * `undefined` unless that agent has a usable record that was saved under the claim with this
   * fence.
   */
  async #locate(agent: string, fence: string): Promise<Instance | undefined> {
    try {
      const version = await new Agent(this.#db, agent).newest();
      if (version?.schema !== schema || version.epoch !== Number(BigInt(fence) % 2n ** 32n)) return undefined;
      const {
        address,
        labels = {},
        shed,
      } = (await new Agent(this.#db, agent).load<Partial<Instance>>({ version: version.version })) ?? {};
      const name = decodeURIComponent(agent.slice(agent.lastIndexOf("/") + 1));
      return address
        ? { name, address, labels, load: 0, health: "unknown", id: `${agent} ${fence}`, shed: shedOf(shed) }
        : undefined;
    } catch (error) {
      if (error instanceof URIError || hasCode(error, "not_found", "version_gone", "corrupt", "invalid")) return undefined;
      throw error;
    }
  }
}

/** Returns the result of the first promise to settle, or `undefined` after `ms`. */
async function within<T>(ms: number, promises: Promise<T>[], signal?: AbortSignal): Promise<T | undefined> {
  const over = new AbortController();
  try {
    const timer = sleep(Math.min(Math.max(ms, 0), 24 * day), signal ? AbortSignal.any([signal, over.signal]) : over.signal);
    return await Promise.race([timer.then(() => undefined), ...promises]);
  } finally {
    over.abort();
  }
}

/**
 * Returns an instance's weight for rendezvous hashing. An instance that sheds load gets fewer keys.
 */
async function weightOf(key: string, { name, shed }: Instance): Promise<bigint> {
  const sum = await sha256(new TextEncoder().encode(`${name}\0${key}`));
  const weight = new DataView(sum.buffer, sum.byteOffset).getBigUint64(0, true);
  return weight % 2n ** BigInt(shed) === 0n ? weight + 2n ** 64n : weight;
}
