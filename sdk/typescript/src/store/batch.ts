// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Atomic batches: saves of several agents, with the messages that they consume and send.

import { type Bytes, hex, join, random, sha256 } from "../base/bytes.js";
import { corrupt, HawserError, hasCode, type Problem } from "../base/errors.js";
import type { Version, VersionRef } from "../base/version.js";
import type { Hawser } from "../client/client.js";
import { apply } from "../codec/delta.js";
import { decodeJson, type Encoded, encode, isJson } from "../codec/state.js";
import type { Agent, LoadOptions } from "./agent.js";
import { partOf } from "./message.js";

/** A message to another agent. */
export type Sending = [agent: string, payload: Bytes, labels?: Record<string, string> | undefined, create?: boolean | undefined];

/** One agent's save in an atomic batch: its state, its metadata and its messages. */
export interface Saving extends Encoded {
  labels?: Record<string, string> | undefined;
  schema?: string | undefined;
  /** The numbers of the messages to remove from the inbox. */
  consume?: number[];
  /** Messages to other agents. */
  send?: Sending[];
}

/** Saves all agents atomically. */
export async function saveAll(db: Hawser, savings: [Agent, Saving][]): Promise<Version[]> {
  const parts = savings.flatMap(([agent, { data, type, labels, schema, consume, send }]) => {
    const head = {
      agent: agent.name,
      size: data.length,
      content_type: type,
      labels,
      schema,
      consume,
      send: send?.map(([agent, payload, labels, create]) => ({
        agent: db.nameOf(agent),
        labels,
        ...(create && { create }),
        ...partOf(payload),
      })),
      ...agent.condition(),
    };
    return [new TextEncoder().encode(`${JSON.stringify(head)}\n`), data];
  });
  const headers = { "Idempotency-Key": random(16), "Hawser-Instance": db.instance };
  const answer = await db.call("POST", "save-all", { headers, body: join(parts), write: true });
  const { versions } = answer.json() as { versions: (Version & { seen: string })[] };
  return versions.map(({ seen, ...version }, i) => {
    savings[i]?.[0].setBase(version.version, seen, savings[i]?.[1].data);
    return version;
  });
}

/**
 * Loads states, and returns `undefined` for each missing state. Callers should list the versions of
 * one agent together, oldest first, so that the node can send deltas.
 */
export async function loadAll(db: Hawser, wanted: VersionRef[]): Promise<unknown[]> {
  if (wanted.length === 0) return [];
  const get = wanted.map((ref) => (ref.namespace ? ref : { ...ref, agent: db.nameOf(ref.agent) }));
  const { body } = await db.call("POST", "states", { body: JSON.stringify({ get, deltas: true }) });
  const states: unknown[] = [];
  let state: Bytes = new Uint8Array();
  for (let at = 0; states.length < wanted.length; ) {
    const { problem, delta, begin, end, ...found } = partAt(body, at);
    at = end;
    if (!problem) {
      const sent = body.subarray(begin, at);
      state = delta ? apply(state, sent) : sent;
      if (hex(await sha256(state)) === found.sha256) states.push(isJson(found.content_type) ? decodeJson(state) : state);
      else if (!delta) throw corrupt(found.version, found.agent);
      // The state rebuilt from the delta has the wrong hash. The node does not verify the deltas
      // that it sends, so request the whole state, which makes the node search for an intact copy.
      else states.push(...(await loadAll(db, [{ agent: found.agent, version: found.version }])));
    } else if (problem.code === "not_found" || problem.code === "version_gone") {
      states.push(undefined);
    } else if (problem.retry === "never" || states.length === 0 || wanted.slice(states.length).some(({ version }) => !version)) {
      // Do not request the remaining states separately, because a second request would read the
      // newest versions at a different point in time.
      throw new HawserError(problem);
    } else {
      // Request only the remaining states. If that request is rejected, the transport backs off and
      // tries other nodes.
      return [...states, ...(await loadAll(db, wanted.slice(states.length)))];
    }
  }
  return states;
}

/** The header of one part of a response, and the offsets of the part's bytes. */
type Part = Version & { problem?: Problem; delta?: number; begin: number; end: number };

/**
 * Returns the part at offset `at`. A proxy can end an interrupted response normally, so an
 * incomplete part is returned as a problem.
 */
function partAt(body: Bytes, at: number): Part {
  const begin = body.indexOf(10, at) + 1;
  const head = (begin > 0 ? JSON.parse(new TextDecoder().decode(body.subarray(at, begin))) : {}) as Part;
  const end = head.problem ? begin : begin + (head.delta ?? head.size);
  if (begin > 0 && end <= body.length) return { ...head, begin, end };
  const problem: Problem = { code: "unavailable", retry: "backoff", detail: "the response ended before all states" };
  return { ...head, problem, begin, end: body.length };
}

/** The states of agents, which are saved together at the end of `Hawser.transaction`. */
export class Transaction {
  readonly #db: Hawser;
  readonly #agents = new Map<string, Promise<Agent>>();
  readonly #states = new Map<string, unknown>();

  /** @internal */
  constructor(db: Hawser) {
    this.#db = db;
  }

  /**
   * Returns an agent's state, or `default` if it has none. Changes to the returned object are
   * saved. A second call returns the same object.
   */
  async load<T = unknown>(name: string, options: Pick<LoadOptions<T>, "default"> = {}): Promise<T> {
    await this.#open(name);
    if (!this.#states.has(name)) {
      if (options.default === undefined) await this.#db.agent(name).load(); // the agent does not exist, so this call throws not_found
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
    const agent = this.#db.agent(name);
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
