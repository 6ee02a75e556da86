// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The options, agent names and caches that all adapters share.

import { HawserError, hasCode } from "../base/errors.js";
import { Hawser } from "../client/client.js";
import { type Agent, maxPage, type ReceiveOptions } from "../store/agent.js";
import type { Message } from "../store/message.js";
import { position } from "../store/stream-reader.js";
import { timeFor } from "../transport/retry.js";

const plain = /%(20|24|26|2B|2C|3A|3B|3D|40|7C)/g; // " $&+,:;=@|" stay as they are
const maxEntries = 256;
const maxBytes = 32 << 20; // max total size of the cached states

/**
 * Validates and returns an adapter's options. It also accepts a bare client, as Python does, so
 * that passing one does not silently select the default cluster.
 */
export function optionsOf<T extends { hawser?: Hawser }>(options: T): T {
  if (options instanceof Hawser) return { hawser: options as Hawser } as T;
  if (typeof options === "string" || typeof options.hawser === "string") {
    throw new TypeError("pass a client to select the cluster: { hawser: new Hawser(url) }");
  }
  return options;
}

/**
 * Converts an id to a string. It rejects plain objects, because they all convert to the same
 * string.
 */
export function textOfId(id: unknown): string {
  if (typeof id !== "string" && String(id) === "[object Object]") throw new TypeError("an id must be a string, not an object");
  return String(id);
}

/**
 * Encodes any string, such as a thread id, as one segment of an agent name. `decodeURIComponent`
 * reverses it.
 */
export function segmentOf(text: string): string {
  const name = encodeURIComponent(text).replace(plain, decodeURIComponent);
  return /^\.+$/.test(name) ? name.replaceAll(".", "%2E") : name; // nodes reject the segments "." and ".."
}

/**
 * Returns the name under which an agent is saved. Nodes reject a new name that ends in a space, so
 * a trailing space becomes %20. The space is kept if an agent with that name already exists.
 * Python has the same rule.
 */
export async function savable(hawser: Hawser, name: string): Promise<string> {
  if (!name.endsWith(" ")) return name;
  try {
    if ((await hawser.agent(name).show()).version) return name;
  } catch (error) {
    if (!hasCode(error, "not_found")) throw error;
  }
  return `${name.slice(0, -1)}%20`;
}

/** Reports whether `agent` is one of the names that `savable` may return for `name`. */
export function isSavedAs(name: string, agent: string): boolean {
  return agent === name || agent === name.replace(/ $/, "%20");
}

/** Reverses `segmentOf`. A segment that is not valid percent-encoding is returned unchanged. */
export function textOfSegment(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/**
 * Throws the `fenced` error that a write through this handle would get if another process owns the
 * agent. It writes nothing.
 */
export async function checkOwner(agent: Agent): Promise<void> {
  const mine = agent.fence()["Hawser-Fence"];
  const answer = await agent.db.call("GET", `claims/${agent.name}`);
  const { fenced, holders } = answer.json() as { fenced: boolean; holders: { fence: string; ending: boolean }[] };
  if (fenced && !holders.some(({ fence, ending }) => fence === mine && !ending)) {
    const detail = `${JSON.stringify(agent.name)} is fenced: only its owner can write to its data`;
    throw new HawserError({ code: "fenced", retry: "never", detail });
  }
}

/**
 * Calls `load`. After a timeout it looks up the state's size, and retries with a longer timeout if
 * the size requires one. `load` gets the extra time in ms, which the agent's own methods apply themselves.
 */
export async function patiently<T>(agent: Agent, load: (agent: Agent, wait: number) => Promise<T>): Promise<T> {
  try {
    return await load(agent, agent.loadTime);
  } catch (error) {
    if (!hasCode(error, "unavailable") || error.reasonCode !== "timeout") throw error;
    const needed = timeFor((await agent.show()).version?.size ?? 0);
    if (needed <= agent.loadTime) throw error;
    agent.loadTime = needed;
    return load(agent, needed);
  }
}

/** The cached data of one agent. Operations on it run one at a time. */
export class Remembered {
  /** The size of the newest state, in bytes. */
  size = 0;
  /** The number of queued or running operations. */
  users = 0;
  #queue: Promise<unknown> = Promise.resolve();

  /** Runs `work` after all earlier operations have finished. */
  protected async inTurn<T>(work: () => Promise<T>): Promise<T> {
    this.users++;
    const turn = this.#queue.then(work);
    this.#queue = turn.catch(() => {});
    try {
      return await turn;
    } finally {
      this.users--;
    }
  }
}

/** An LRU cache with one object per agent. Objects that are in use are never evicted. */
export class Recent<T extends Remembered> {
  readonly #make: (agent: string) => T;
  readonly #entries = new Map<string, T>(); // least recently used first

  /** `make` creates the object for an agent name. */
  constructor(make: (agent: string) => T) {
    this.#make = make;
  }

  /** Returns the cached object for an agent name, and creates the object if needed. */
  get(agent: string): T {
    const found = this.#entries.get(agent) ?? this.#make(agent);
    this.#entries.delete(agent);
    this.#entries.set(agent, found);
    let size = 0;
    for (const other of this.#entries.values()) size += other.size;
    for (const [name, other] of this.#entries) {
      if (this.#entries.size <= maxEntries && size <= maxBytes) break;
      if (other === found || other.users > 0) continue;
      this.#entries.delete(name);
      size -= other.size;
    }
    return found;
  }
}

/** Returns a value for the option `after` of `followStream`, with which any process reads all events from now on. */
export function streamPosition(agent: Agent): Promise<string | undefined> {
  return position(agent);
}

/** Reports whether the message with the given number is in the agent's inbox. */
export async function isInInbox(agent: Agent, number: number): Promise<boolean> {
  return (await agent.inbox(number - 1, 0, { limit: 1 }))[0]?.number === number;
}

/** Like `Agent.receive`, but returns all messages of one response, and none after the timeout. */
export function receivePage(agent: Agent, options: ReceiveOptions): Promise<Message[]> {
  return agent.receiveUpTo(maxPage, options);
}
