// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A job queue for any number of workers. Each job is an agent, and its worker holds the lock of the
// same name. The cluster reads the label `due`, and reserves each due job for one follower with a
// claim that does not fence writes.

import { random } from "../base/bytes.js";
import { hasCode } from "../base/errors.js";
import { retryAfterMs } from "../base/transient.js";
import type { Hawser } from "../client/client.js";
import type { Agent } from "../store/agent.js";
import { sleep } from "../tasks/waits.js";
import { claimDue, type Grant } from "../workers/due.js";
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
  /** The number of times that a worker has started the job. */
  attempt: number;
  /** The earliest start time, in ms since the Unix epoch. */
  due: number;
  /** The value passed to `add`. */
  payload: T;
}

/** Options for a queue. */
export interface JobsOptions {
  /**
   * The time in ms after a worker's last renewal until another worker gets its jobs. Default:
   * 10,000.
   */
  ttl?: number | undefined;
  /** The number of jobs that `follow` handles concurrently. Default: 100. */
  concurrency?: number | undefined;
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
  async add(payload: T, { key, delay = 0 }: { key?: string | undefined; delay?: number } = {}): Promise<string> {
    const id = random(16);
    const agent = this.#hawser.agent(nameOf(this.#prefix, key ? `${key}.key` : id));
    for (;;) {
      try {
        await save(agent, { id, attempt: 0, due: delay > 0 ? Date.now() + delay : 0, payload });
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
   * with exponential backoff from 1 s to 5 min.
   */
  async take(name: string, work: (job: Job<T>) => Promise<number | undefined>): Promise<void> {
    if (!this.covers(name)) throw new TypeError(`${JSON.stringify(name)} is not a job in this queue`);
    const agent = this.#hawser.agent(name);
    const attempt = async () => {
      const job = await load<T>(agent);
      if (!job || job.due > Date.now()) return;
      job.attempt++;
      await save(agent, job); // a worker that has lost the lock gets a conflict from now on
      const again = await work(decodeRow(encodeRow(job))).catch((error) => {
        this.#options.onError(error);
        return Math.min(pause * 2 ** (job.attempt - 1), maxBackoff);
      });
      await (again === undefined ? agent.delete() : save(agent, { ...job, due: Date.now() + again }));
    };
    try {
      await this.#hawser.lock(name, attempt, { timeout: 0, ttl: this.#options.ttl ?? defaultTtl });
    } catch (error) {
      if (!hasCode(error, "busy", "conflict", "not_found")) throw error;
    }
  }

  /**
   * Calls `offer` for each job that is due and not locked, until the signal aborts. `offer` must
   * cause a call of `take`, in any process. `follow` survives cluster outages, and returns when all
   * calls of `offer` have finished. It needs a cluster of 0.3.0 or later.
   */
  async follow(offer: (name: string, job: Job<T>) => Promise<void>, signal: AbortSignal): Promise<void> {
    const { ttl = defaultTtl, concurrency = 100, onError } = this.#options;
    const handle = (grant: Grant) =>
      this.#visit(grant, offer).catch(async (error) => {
        if (!signal.aborted) onError(error);
        // Keep occupying a concurrency slot, to spare a failing server.
        await sleep(Math.max(pause, retryAfterMs(error)), signal).catch(() => {});
        return 0; // a delay of 0 moves the job to the back of the queue
      });
    await claimDue(this.#hawser, { prefix: this.#prefix, wakeLabel: "due", ttl, concurrency, signal, onError, handle });
  }

  /**
   * Calls `offer` for a job that is due and not locked. Returns the ms until the job should be
   * checked again, or `undefined` if the job was changed or deleted.
   */
  async #visit({ hold, version, failures }: Grant, offer: (name: string, job: Job<T>) => Promise<void>) {
    const agent = this.#hawser.agent(hold.name);
    const job = await load<T>(agent);
    if (!job) return undefined;
    if (job.due > Date.now()) return job.due - Date.now();
    const { holders } = (await this.#hawser.call("GET", `locks/${hold.name}`)).json() as { holders: unknown[] };
    if (holders.length > 0) return Math.min(recheck * 2 ** failures, hold.ttl);
    await offer(hold.name, job);
    return (await agent.newest())?.version === version.version ? pause : undefined;
  }
}

async function load<T>(agent: Agent): Promise<Job<T> | undefined> {
  const state = await agent.load<Uint8Array | null>({ default: null });
  return state ? decodeRow(new TextDecoder().decode(state)) : undefined;
}

function save(agent: Agent, job: Job<unknown>): Promise<unknown> {
  const state = new TextEncoder().encode(`${encodeRow(job)}\n`);
  return agent.save(state, { contentType: "application/jsonl", labels: { due: String(job.due) } });
}
