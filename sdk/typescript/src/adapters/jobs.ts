// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A job queue for any number of workers. Each job is an agent, and its worker holds the lock of the
// same name. The cluster reads the label `due`, and reserves each due job for one follower with a
// claim that does not fence writes.

import { random } from "../base/bytes.js";
import { hasCode } from "../base/errors.js";
import { retryAfterMs } from "../base/transient.js";
import { wakeLabels } from "../base/wake.js";
import type { Hawser } from "../client/client.js";
import type { Agent } from "../store/agent.js";
import { sleep } from "../tasks/waits.js";
import { claimDue, type Grant, type Slot } from "../workers/due.js";
import { nameOf } from "./lines.js";
import { decodeRow, encodeRow } from "./rows.js";

const pause = 1000; // ms to wait after a cluster error
const maxBackoff = 300_000;
const recheck = 250; // ms until a locked job is checked again; the delay doubles up to the TTL
const defaultTtl = 10_000;

/** A job in a queue. */
export interface Job<T> {
  /** The id of the job, which is the same in all attempts. */
  id: string;
  /** The number of times that a worker has started the job, without the starts that continued a wait. */
  attempt: number;
  /** The earliest start time, in ms since the Unix epoch. */
  due: number;
  /** The value passed to `add`. */
  payload: T;
  /** The topic passed to `add`, if any. */
  topic?: string | undefined;
  /** The names that a worker has last passed to `setWaits`, unless there were none. */
  waits?: string[] | undefined;
}

/**
 * Runs a job. `lost` aborts when the job's lock is lost, after which another worker may run the job.
 * `setWaits` saves the names of the job's parts that wait for something else, and never rejects. If
 * the job is interrupted while it has such names, its next start does not count as an attempt.
 */
export type Work<T> = (
  job: Job<T>,
  lost: AbortSignal,
  setWaits: (names: string[]) => Promise<void>,
) => Promise<number | undefined>;

/** Makes a job due again after `delay` ms, and replaces its count of attempts. */
export interface Restart {
  delay: number;
  attempt: number;
}

/** Like `Work`, but it may also return a `Restart`. */
export type RestartingWork<T> = (...args: Parameters<Work<T>>) => Promise<Restart | number | undefined>;

/** Options for `Jobs.add`. */
export interface AddOptions {
  /** Identifies the job, so that it is queued only once at a time. */
  key?: string | undefined;
  /** The time in ms until the job is due. Default: 0. */
  delay?: number;
  /** Only a follower with this topic is offered the job. Default: the empty topic. */
  topic?: string | undefined;
  /** The tags of the job's agent. */
  tags?: string[] | undefined;
}

/**
 * Causes a call of `Jobs.take`, and resolves when that call has finished. It may instead return the
 * ms after which the job is offered again. `beginWaiting` frees the job's slot until its result is
 * called. The caller must bound the number of jobs that wait.
 */
export type Offer<T> = (name: string, job: Job<T>, beginWaiting: () => () => void) => Promise<void> | Promise<number | undefined>;

/** Options for a queue. */
export interface JobsOptions {
  /**
   * The time in ms after a worker's last renewal until another worker gets its jobs. Default:
   * 10,000.
   */
  ttl?: number | undefined;
  /** The number of jobs that `follow` handles concurrently. Default: 100. */
  concurrency?: number | undefined;
  /** The topic of the jobs that `follow` offers. Default: the empty topic. */
  topic?: string | undefined;
  /** Called with each error that causes a retry. */
  onError: (error: unknown) => void;
}

/**
 * A queue of jobs below a prefix. Each job runs at least once, on one worker at a time, in no
 * particular order.
 */
export class Jobs<T> {
  readonly #hawser: Hawser;
  readonly #prefix: string;
  readonly #options: JobsOptions;

  /** Creates a handle to a queue. It throws a `RangeError` if `concurrency` is less than 1. */
  constructor(hawser: Hawser, prefix: string, options: JobsOptions) {
    if (!((options.concurrency ?? 1) >= 1)) throw new RangeError(`concurrency must be at least 1, not ${options.concurrency}`);
    this.#hawser = hawser;
    this.#prefix = prefix;
    this.#options = options;
  }

  /**
   * Adds a job that is due in `delay` ms, and returns its id. If a job with the same `key` exists,
   * it returns that job's id.
   */
  async add(payload: T, { key, delay = 0, topic, tags }: AddOptions = {}): Promise<string> {
    const id = random(16);
    const agent = this.#hawser.agent(nameOf(this.#prefix, key ? `${key}.key` : id));
    for (;;) {
      try {
        await this.#save(agent, { id, attempt: 0, due: delay > 0 ? Date.now() + delay : 0, payload, topic }, tags);
        return id;
      } catch (error) {
        if (!hasCode(error, "conflict")) throw error;
      }
      const found = await load<T>(agent);
      if (found) return found.id;
    }
  }

  /** Reports whether `name` could be the name of a job in this queue. */
  covers(name: unknown): boolean {
    return typeof name === "string" && name.startsWith(`${this.#prefix}/`);
  }

  /**
   * Runs a job that `follow` has offered, unless it is locked, not due or deleted. If `work`
   * returns a number, the job is due again after that many ms. If `work` throws, the job is retried
   * with exponential backoff from 1 s to 5 min. `check` is called before the attempt is counted.
   * If `check` throws, the job stays unchanged and `take` throws the error.
   */
  async take(name: string, work: RestartingWork<T>, check?: (job: Job<T>) => Promise<void>): Promise<void> {
    if (!this.covers(name)) throw new TypeError(`${JSON.stringify(name)} is not a job in this queue`);
    const agent = this.#hawser.agent(name);
    const attempt = async ({ signal }: { signal: AbortSignal }) => {
      const job = await load<T>(agent);
      if (!job || job.due > Date.now()) return;
      await check?.(job);
      if (!job.waits) job.attempt++;
      await this.#save(agent, job); // a worker that has lost the lock gets a conflict from now on
      const again = await this.#work(agent, job, work, signal);
      await (again === undefined ? agent.delete() : this.#save(agent, { ...job, due: Date.now() + again }));
    };
    try {
      await this.#hawser.lock(name, attempt, { timeout: 0, ttl: this.#options.ttl ?? defaultTtl });
    } catch (error) {
      if (!hasCode(error, "busy", "conflict", "not_found")) throw error;
    }
  }

  /** Calls `work`, and updates `job`. Returns the ms until the job is due again, or `undefined` if the job has finished. */
  async #work(agent: Agent, job: Job<T>, work: RestartingWork<T>, lost: AbortSignal): Promise<number | undefined> {
    const { onError } = this.#options;
    let saved: Promise<unknown> = Promise.resolve();
    let hasEnded = false;
    const setWaits = async (names: string[]) => {
      if (hasEnded || lost.aborted) return;
      job.waits = names.length > 0 ? names : undefined;
      saved = saved.then(() => this.#save(agent, job)).catch(onError);
      await saved;
    };
    try {
      const again = await work(decodeRow(encodeRow(job)), lost, setWaits);
      if (!(again instanceof Object)) return again;
      job.attempt = again.attempt;
      return again.delay;
    } catch (error) {
      onError(error);
      const backoff = Math.min(pause * 2 ** (job.attempt - 1), maxBackoff);
      if (job.waits) job.attempt++; // an error counts, although the next start does not
      return backoff;
    } finally {
      hasEnded = true;
      await saved;
    }
  }

  /**
   * Calls `offer` for each job that is due and not locked, until the signal aborts. `offer` must
   * cause a call of `take`, in any process. `follow` survives cluster outages, and returns when all
   * calls of `offer` have finished.
   */
  async follow(offer: Offer<T>, signal: AbortSignal): Promise<void> {
    const { ttl = defaultTtl, concurrency = 100, topic, onError } = this.#options;
    const handle = (grant: Grant, slot: Slot) =>
      this.#visit(grant, offer, slot.beginWait).catch(async (error) => {
        if (!signal.aborted) onError(error);
        // Keep occupying a concurrency slot, to spare a failing server.
        await sleep(Math.max(pause, retryAfterMs(error)), signal).catch(() => {});
        return 0; // a delay of 0 moves the job to the back of the queue
      });
    const queue = { prefix: this.#prefix, wakeLabel: "due", topic, maxWaiting: Number.POSITIVE_INFINITY };
    await claimDue(this.#hawser, { ...queue, ttl, concurrency, signal, onError, onDeclined: onError, handle });
  }

  /**
   * Calls `offer` for a job that is due and not locked. Returns the ms until the job should be
   * checked again, or `undefined` if the job was changed or deleted.
   */
  async #visit({ hold, version, failures }: Grant, offer: Offer<T>, beginWaiting: () => () => void) {
    const agent = this.#hawser.agent(hold.name);
    const job = await load<T>(agent);
    if (!job) return undefined;
    if (job.due > Date.now()) return job.due - Date.now();
    const { holders } = (await this.#hawser.call("GET", `locks/${hold.name}`)).json() as { holders: unknown[] };
    if (holders.length > 0) return Math.min(recheck * 2 ** failures, hold.ttl);
    const delay = await offer(hold.name, job, beginWaiting);
    if (typeof delay === "number") return delay;
    return (await agent.newest())?.version === version.version ? pause : undefined;
  }

  #save(agent: Agent, job: Job<T>, tags?: string[]): Promise<unknown> {
    const state = new TextEncoder().encode(`${encodeRow(job)}\n`);
    const queue = job.topic && { ...wakeLabels(agent.name, { queue: this.#prefix, at: job.due }), "hawser.topic": job.topic };
    return agent.save(state, { contentType: "application/jsonl", labels: { due: String(job.due), ...queue }, tags });
  }
}

async function load<T>(agent: Agent): Promise<Job<T> | undefined> {
  const state = await agent.load<Uint8Array | null>({ default: null });
  return state ? decodeRow(new TextDecoder().decode(state)) : undefined;
}
