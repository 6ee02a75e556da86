// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The deployments of an application, and their servers.
//
// Each deployment that has ever started has the agent PREFIX/deployments/ID. The agent PREFIX/latest
// names the latest deployment. Each server holds a lock below PREFIX/servers/ID.

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type Hawser, hasCode, type Version } from "hawserdb";
import { textOfSegment } from "hawserdb/adapter";
import { decodeRow, type Job, nameOf } from "hawserdb/records";
import { defaultDeployment, hasEnded, runNameOf, tagValue, versionsBelow } from "./metadata.js";
import type { Message } from "./queue.js";

/** An entry in the result of `Deployments.list`. */
export interface DeploymentInfo {
  deployment: string;
  latest: boolean;
  /** The number of runs that are pending or running. */
  unfinished_runs: number;
  /** The instance names of the servers. */
  servers: string[];
}

/** A lock in the HTTP API's format. */
interface HeldLock {
  name: string;
  holders: { instance: string }[];
}

/** The deployments below a prefix. */
export class Deployments {
  readonly #hawser: Hawser;
  readonly #prefix: string;

  constructor(hawser: Hawser, prefix: string) {
    this.#hawser = hawser;
    this.#prefix = prefix;
  }

  /** Makes a deployment the latest, unless it has started before. */
  async register(id: string): Promise<void> {
    const known = this.#hawser.agent(nameOf(`${this.#prefix}/deployments`, id));
    const latest = this.#hawser.agent(`${this.#prefix}/latest`);
    while (!(await known.load({ default: null }))) {
      await latest.load({ default: null });
      try {
        await this.#hawser.saveAll([known, latest].map((agent) => [agent, { deployment: id }]));
        return;
      } catch (error) {
        if (!hasCode(error, "conflict")) throw error;
      }
    }
  }

  /** Returns the latest deployment, or `undefined` if no named deployment has started. */
  async latest(): Promise<string | undefined> {
    return (await this.#hawser.agent(`${this.#prefix}/latest`).load<{ deployment?: string }>({ default: {} })).deployment;
  }

  /** Makes a deployment the latest. It throws if the deployment has never started. */
  async setLatest(id: string): Promise<void> {
    const known = this.#hawser.agent(nameOf(`${this.#prefix}/deployments`, id));
    if (id !== defaultDeployment && !(await known.load({ default: null }))) {
      throw new Error(`no server of the deployment ${JSON.stringify(id)} has started under ${this.#prefix}; start one first`);
    }
    await this.#hawser.agent(`${this.#prefix}/latest`).save({ deployment: id }, { overwrite: true });
  }

  /** Shows this process as a server of a deployment, until the signal aborts or the lock is lost. */
  async announce(id: string, ttl: number, signal: AbortSignal): Promise<void> {
    const name = nameOf(`${this.#prefix}/servers`, id, randomBytes(8).toString("hex"));
    const hold = async (lock: { signal: AbortSignal }) => {
      if (!lock.signal.aborted) await once(lock.signal, "abort", { signal });
    };
    await this.#hawser.lock(name, hold, { ttl, signal });
  }

  /** Reports whether the prefix has any agent. */
  async isPrefixUsed(): Promise<boolean> {
    for await (const _ of this.#hawser.agents({ prefix: this.#prefix, limit: 1 })) return true;
    return false;
  }

  /** Returns all deployments that have started, or have runs or servers. It reads the names of all runs. */
  async list(): Promise<DeploymentInfo[]> {
    const latest = await this.latest();
    const found = new Map<string, DeploymentInfo>();
    const entry = (deployment: string) => {
      const info = found.get(deployment) ?? { deployment, latest: deployment === latest, unfinished_runs: 0, servers: [] };
      found.set(deployment, info);
      return info;
    };
    const segmentAfter = (prefix: string, name: string) => textOfSegment(name.slice(prefix.length + 1).split("/")[0] as string);

    const known: Version[] = [];
    for await (const version of versionsBelow(this.#hawser, `${this.#prefix}/deployments`)) known.push(version);
    known.sort((a, b) => Date.parse(a.created_at) - Date.parse(b.created_at));
    for (const { agent } of known) entry(segmentAfter(`${this.#prefix}/deployments`, agent));

    // Jobs are read first, because a job that starts a run is deleted only after the run exists.
    const starting = await this.#startingRuns();
    for await (const run of versionsBelow(this.#hawser, `${this.#prefix}/runs`)) {
      starting.delete(run.agent);
      if (!hasEnded(run)) entry(tagValue(run, "deployment") ?? defaultDeployment).unfinished_runs++;
    }
    for (const deployment of starting.values()) entry(deployment).unfinished_runs++;

    for await (const { name, holders } of this.#serverLocks()) {
      entry(segmentAfter(`${this.#prefix}/servers`, name)).servers.push(...holders.map(({ instance }) => instance));
    }
    return [...found.values()];
  }

  /**
   * Maps the agent of each run whose first message is queued to the run's deployment. The runtime
   * accepts a start even if it could only queue that message, so such a run may not exist yet.
   */
  async #startingRuns(): Promise<Map<string, string>> {
    const due: Version[] = [];
    for await (const job of versionsBelow(this.#hawser, `${this.#prefix}/queue`)) if (!job.agent.endsWith(".key")) due.push(job);
    const starting = new Map<string, string>();
    for (let at = 0; at < due.length; at += 100) {
      const states = await this.#hawser.loadAll(due.slice(at, at + 100).map(({ agent }) => ({ agent, version: 0 })));
      for (const state of states) {
        if (!(state instanceof Uint8Array)) continue;
        const { topic = defaultDeployment, payload } = decodeRow<Job<Message>>(new TextDecoder().decode(state));
        const { message } = payload;
        if ("runInput" in message && message.runInput) starting.set(runNameOf(this.#prefix, message.runId), topic);
      }
    }
    return starting;
  }

  async *#serverLocks(): AsyncGenerator<HeldLock> {
    let page: string | undefined;
    do {
      const answer = await this.#hawser.call("GET", "locks", { query: { prefix: `${this.#prefix}/servers`, page } });
      const { holdings, next } = answer.json() as { holdings: HeldLock[]; next: string };
      yield* holdings;
      page = next;
    } while (page);
  }
}
