// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/**
 * What the packages that keep the state of agent frameworks share. Programs do not need it.
 *
 * @module
 */

import type { Agent } from "./agent.js";
import { HawserError, hasCode } from "./errors.js";
import { timeFor } from "./http.js";

const plain = /%(20|24|26|2B|2C|3A|3B|3D|40|7C)/g; // " $&+,:;=@|" stay as they are
const most = 256;
const mostBytes = 32 << 20; // of the newest states

/** Returns any text, such as the id of a thread, as one segment of an agent's name. `decodeURIComponent` undoes it. */
export function segmentOf(text: string): string {
  const name = encodeURIComponent(text).replace(plain, decodeURIComponent);
  return /^\.+$/.test(name) ? name.replaceAll(".", "%2E") : name; // "." and ".." are refused
}

/** Throws the error that a write by a handle would get because the agent is claimed. It writes nothing. */
export async function checkOwner(agent: Agent): Promise<void> {
  const mine = agent.fence()["Hawser-Fence"];
  const answer = await agent.db.call("GET", `claims/${agent.name}`);
  const { fenced, holders } = answer.json() as { fenced: boolean; holders: { fence: string; ending: boolean }[] };
  if (fenced && !holders.some(({ fence, ending }) => fence === mine && !ending)) {
    const detail = `${JSON.stringify(agent.name)} is fenced: what belongs to it takes writes of its owner only`;
    throw new HawserError({ code: "fenced", retry: "never", detail });
  }
}

/** Loads a state by a handle. After a timeout it asks for the size, and tries again if a state so large needs more time. */
export async function patiently<T>(agent: Agent, load: (agent: Agent) => Promise<T>): Promise<T> {
  try {
    return await load(agent);
  } catch (error) {
    if (!hasCode(error, "unavailable") || !error.detail.includes("no answer within")) throw error;
    const needed = timeFor((await agent.show()).version?.size ?? 0);
    if (needed <= agent.loadTime) throw error;
    agent.loadTime = needed;
    return load(agent);
  }
}

/** What is known of an agent. Those who use it take turns. */
export class Remembered {
  /** Bytes of the newest state. */
  size = 0;
  /** How many calls wait or work. */
  users = 0;
  #turn: Promise<unknown> = Promise.resolve();

  /** Works when all that was asked for before is done. */
  protected async inTurn<T>(work: () => Promise<T>): Promise<T> {
    this.users++;
    const turn = this.#turn.then(work);
    this.#turn = turn.catch(() => {});
    try {
      return await turn;
    } finally {
      this.users--;
    }
  }
}

/** One object for each agent that is in use, and those that were used last. */
export class Recent<T extends Remembered> {
  readonly #make: (agent: string) => T;
  readonly #found = new Map<string, T>(); // the one that was used last stands last

  /** `make` returns the object for an agent's name. */
  constructor(make: (agent: string) => T) {
    this.#make = make;
  }

  /** Returns the object for an agent's name. */
  get(agent: string): T {
    const found = this.#found.get(agent) ?? this.#make(agent);
    this.#found.delete(agent);
    this.#found.set(agent, found);
    let size = 0;
    for (const other of this.#found.values()) size += other.size;
    for (const [name, other] of this.#found) {
      if (this.#found.size <= most && size <= mostBytes) break;
      if (other === found || other.users > 0) continue;
      this.#found.delete(name);
      size -= other.size;
    }
    return found;
  }
}
