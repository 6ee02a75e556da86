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
      if (options.default === undefined) await new Agent(this.#db, name).load(); // the agent does not exist, so this call throws not_found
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
   * @internal Saves all states, unless another writer has saved one of the agents since it was
   *   loaded.
   */
  async commit(): Promise<void> {
    const changes: [Agent, Encoded, Encoded | undefined][] = [];
    for (const [name, agent] of this.#agents) {
      const opened = await agent;
      if (this.#states.has(name)) changes.push([opened, encode(this.#states.get(name)), this.#stored.get(name)]);
    }
    if (changes.length > 0) await saveAll(this.#db, await Promise.all(changes.map((change) => savingOf(...change))));
  }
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
  const detail = `agent ${agent.name} has changed since version ${agent.head} was loaded`;
  const newest = version ? { head: version.version, version } : { head: 0 };
  throw new HawserError({ code: "conflict", retry: "never", detail, agent: agent.name, ...newest });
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
