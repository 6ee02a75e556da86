// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { HawserError, hasCode } from "../base/errors.js";
import { finished, isFinished, type Version } from "../base/version.js";
import { queueLabel } from "../base/wake.js";
import { decode, type Encoded, encode, isJson, isSame } from "../codec/state.js";
import { Agent, type LoadOptions } from "./agent.js";
import { type Saving, saveAll } from "./batch.js";
import type { StoreConnection } from "./handle.js";

const archiveLabel = "hawser.archive"; // a save with this label counts as a restore from an archive
const leaseLabel = "hawser.lease";
const wasCreated = "was created after the transaction read it";
const maxMissing = 64; // missing agents that one save can check

/** The states of agents, which are saved together at the end of `Hawser.transaction`. */
export class Transaction {
  readonly #db: StoreConnection;
  readonly #agents = new Map<string, Promise<Agent>>();
  readonly #states = new Map<string, unknown>();
  readonly #stored = new Map<string, Encoded>();

  /** @internal */
  constructor(db: StoreConnection) {
    this.#db = db;
  }

  /**
   * Returns an agent's state, or `default` if it has none. Changes to the returned object are
   * saved. A second call returns the same object.
   */
  async load<T = unknown>(name: string, options: Pick<LoadOptions<T>, "default"> = {}): Promise<T> {
    await this.#open(name);
    if (!this.#states.has(name)) {
      if (options.default === undefined) {
        const agent = new Agent(this.#db, name);
        await agent.load(); // this call throws not_found, unless another writer has just created the agent
        throw conflict(agent, wasCreated, await agent.newest());
      }
      this.#states.set(name, options.default);
    }
    return this.#states.get(name) as T;
  }

  /** Replaces the state that is saved for an agent at the end of the transaction. */
  async save(name: string, state: unknown): Promise<void> {
    await this.#open(name); // load the agent, because the save needs its current version as the precondition
    this.#states.set(name, state);
  }

  /** Loads an agent on first use. */
  #open(name: string): Promise<Agent> {
    let opened = this.#agents.get(name);
    if (!opened) {
      opened = this.#load(name);
      this.#agents.set(name, opened);
    }
    return opened;
  }

  async #load(name: string): Promise<Agent> {
    const agent = new Agent(this.#db, name);
    try {
      const stored = await agent.read();
      this.#stored.set(name, stored);
      this.#states.set(name, decode(stored.data, stored.type));
    } catch (error) {
      if (!hasCode(error, "not_found")) throw error;
    }
    return agent;
  }

  /**
   * @internal Saves all states, unless another writer has saved or created one of the agents since
   *   it was loaded.
   */
  async commit(): Promise<void> {
    const changes: [Agent, Encoded, Encoded | undefined][] = [];
    const missing: Agent[] = [];
    for (const [name, agent] of this.#agents) {
      const opened = await agent;
      if (this.#states.has(name)) changes.push([opened, encode(this.#states.get(name)), this.#stored.get(name)]);
      else missing.push(opened);
    }
    const savings = await Promise.all(changes.map((change) => savingOf(...change)));
    if (savings.length === 0) return checkMissing(missing);
    await checkMissing(missing.slice(maxMissing));
    const names = missing.slice(0, maxMissing).map((agent) => agent.name);
    await saveAll(this.#db, savings, names.length > 0 ? names : undefined);
  }
}

/** Reads the agents again, and throws `conflict` if one exists. */
async function checkMissing(agents: Agent[]): Promise<void> {
  for (const agent of agents) {
    const version = await agent.newest();
    if (version) throw conflict(agent, wasCreated, version);
  }
}

function conflict(agent: Agent, what: string, version: Version | undefined): HawserError {
  const newest = version ? { head: version.version, version } : { head: 0 };
  return new HawserError({
    code: "conflict",
    retry: "never",
    detail: `agent ${agent.name} ${what}`,
    agent: agent.name,
    ...newest,
  });
}

/**
 * Returns a save that differs from the loaded version only by the changes of the state. An unchanged
 * agent is saved too, because only a save checks its version atomically.
 */
async function savingOf(agent: Agent, next: Encoded, stored: Encoded | undefined): Promise<[Agent, Saving]> {
  if (!stored) return [agent, next];
  const version = await loadedVersion(agent);
  const kept = { labels: keptLabels(version), schema: version.schema };
  if (isJson(next.type) !== isJson(stored.type)) return [agent, { ...kept, ...next }];
  if (hasValue(stored, next)) return [agent, { ...kept, data: stored.data, type: version.content_type }];
  return [agent, { ...kept, data: next.data, type: stored.type }];
}

/** Reports whether a stored state has the value of `next`, whichever language has stored it. */
function hasValue(stored: Encoded, next: Encoded): boolean {
  try {
    return isSame(encode(decode(stored.data, stored.type)), next);
  } catch {
    return false; // the program has replaced a value that JavaScript cannot encode
  }
}

/** Describes the version that a handle has loaded. It throws `conflict` unless that version is the newest. */
async function loadedVersion(agent: Agent): Promise<Version> {
  const version = await agent.newest();
  if (version?.version === agent.head) return version;
  throw conflict(agent, `has changed since version ${agent.head} was loaded`, version);
}

/** Returns the labels of a version, except those that would gain an effect in a new save. */
function keptLabels(version: Version): Record<string, string> {
  const { labels, origin } = version;
  const dropped = [archiveLabel];
  // A rollback or a fork is neither finished nor running.
  if (!isFinished(version)) dropped.push(finished);
  if (origin && leaseLabel in labels) dropped.push(leaseLabel, queueLabel);
  return Object.fromEntries(Object.entries(labels).filter(([key]) => !dropped.includes(key)));
}
