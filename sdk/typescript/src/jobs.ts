// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A job queue for any number of workers. Each job is an agent, and its worker holds the lock of the
// same name.

import { Agenda } from "./agenda.js";
import type { Agent } from "./agent.js";
import { random } from "./bytes.js";
import type { Hawser } from "./client.js";
import { hasCode } from "./errors.js";
import { sleep } from "./http.js";
import { nameOf } from "./lines.js";
import { decodeRow, encodeRow } from "./rows.js";
import { retryAfterMs } from "./transient.js";

const pause = 1000; // ms to wait after a cluster error
const maxBackoff = 300_000;
const recheck = 30_000; // ms until a worker checks a locked job again, if no event comes first
const remembered = 10_000;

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
  /**
   * @internal The maximum number of due jobs that `follow` keeps in memory. The same limit applies
   *   separately to jobs that are due later.
   */
  remembered?: number | undefined;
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
      await this.#hawser.lock(name, attempt, { timeout: 0, ttl: this.#options.ttl ?? 10_000 });
    } catch (error) {
      if (!hasCode(error, "busy", "conflict", "not_found")) throw error;
    }
  }

  /**
   * Calls `offer` for each job that is due and not locked, until the signal aborts. `offer` must
   * cause a call of `take`, in any process. `follow` survives cluster outages, and returns when all
   * calls of `offer` have finished. It keeps at most 20,000 jobs in memory, and finds the others by
   * listing the queue again.
   */
  async follow(offer: (name: string, job: Job<T>) => Promise<void>, signal: AbortSignal): Promise<void> {
    const visits = new Map<string, Promise<void>>();
    const agenda: Agenda = new Agenda(this.#options.remembered ?? remembered, () => {
      while (!signal.aborted && visits.size < (this.#options.concurrency ?? 100)) {
        const name = agenda.next(visits);
        if (name === undefined) return;
        const visit = this.#visit(name, offer, signal).then((rest) => {
          visits.delete(name);
          agenda.plan(name, rest);
        });
        visits.set(name, visit);
      }
    });
    const listing = this.#list(agenda, signal);
    while (!signal.aborted) {
      try {
        const kinds = ["VERSION_SAVED", "AGENT_DELETED", "LOCK_ENDED"];
        const events = await this.#hawser.watch({ prefix: this.#prefix, kinds, signal });
        try {
          agenda.reset();
          for await (const { name } of events) agenda.plan(name, 0);
        } finally {
          events.close();
        }
      } catch (error) {
        await this.#pause(error, signal);
      }
    }
    agenda.close();
    await Promise.all([listing, ...visits.values()]);
  }

  /** Lists the queue, a page at a time, whenever the agenda lacks a job that is due. */
  async #list(agenda: Agenda, signal: AbortSignal): Promise<void> {
    for (let notBefore = 0; await agenda.missed(notBefore); notBefore = Date.now() + pause) {
      try {
        for await (const { agent, version } of this.#hawser.agents({ prefix: this.#prefix, limit: Number.MAX_SAFE_INTEGER })) {
          if (signal.aborted) return;
          if (version) await agenda.found(agent, Number(version.labels.due));
        }
      } catch (error) {
        if (!signal.aborted) this.#options.onError(error);
        agenda.reset();
      }
    }
  }

  /**
   * Offers a job if it is available. Returns the ms until its next check, or `undefined` if it is
   * deleted.
   */
  async #visit(name: string, offer: (name: string, job: Job<T>) => Promise<void>, signal: AbortSignal) {
    try {
      const job = await load<T>(this.#hawser.agent(name));
      if (!job) return undefined;
      if (job.due > Date.now()) return job.due - Date.now();
      const { holders } = (await this.#hawser.call("GET", `locks/${name}`)).json() as { holders: unknown[] };
      if (holders.length > 0) return recheck;
      await offer(name, job);
      return pause;
    } catch (error) {
      await this.#pause(error, signal); // wait here, so that no event shortens the delay
      return 0;
    }
  }

  async #pause(error: unknown, signal: AbortSignal): Promise<void> {
    if (!signal.aborted) this.#options.onError(error);
    await sleep(Math.max(pause, retryAfterMs(error)), signal).catch(() => {});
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
