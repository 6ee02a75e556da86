// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { hasCode } from "../base/errors.js";
import { encode } from "../codec/state.js";
import { Agent, type LoadOptions } from "./agent.js";
import { type Saving, saveAll } from "./batch.js";
import type { StoreConnection } from "./handle.js";

/** The states of agents, which are saved together at the end of `Hawser.transaction`. */
export class Transaction {
  readonly #db: StoreConnection;
  readonly #agents = new Map<string, Promise<Agent>>();
  readonly #states = new Map<string, unknown>();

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
      this.#states.set(name, await agent.load());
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
    const savings: [Agent, Saving][] = [];
    for (const [name, agent] of this.#agents) {
      const opened = await agent;
      if (this.#states.has(name)) savings.push([opened, encode(this.#states.get(name))]);
    }
    if (savings.length > 0) await saveAll(this.#db, savings);
  }
}
