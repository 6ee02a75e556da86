// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Lists that grow, as lines of JSON in the state of an agent. Python has the same format.

import { createHash } from "node:crypto";
import { Remembered, savable, segmentOf, textOfId } from "./adapter.js";
import type { Agent } from "./agent.js";
import type { Hawser } from "./client.js";
import { hasCode } from "./errors.js";

const contentType = "application/jsonl";
const mostName = 512; // bytes of an agent's name

/** Returns the name of an agent with one segment for each id. A hash stands for an id that does not fit into a name. */
export function nameOf(prefix: string, ...ids: string[]): string {
  return ids.reduce((name, given) => {
    if (!given) throw new TypeError("an id of a session cannot be empty");
    const id = textOfId(given);
    const isWhole = !/\p{Surrogate}/u.test(id);
    const plain = isWhole && `${name}/${segmentOf(id)}`;
    if (plain && Buffer.byteLength(plain) <= mostName) return plain;
    const hash = createHash("sha256").update(id, isWhole ? "utf8" : "utf16le");
    return `${name}/%-${hash.digest("hex").slice(0, 32)}`;
  }, prefix);
}

/** The new lines; `undefined` leaves them, and `null` deletes the agent. */
export type Edited = readonly string[] | undefined | null;

/** The lines of an agent. What others add meanwhile is kept. */
export class Lines extends Remembered {
  readonly #hawser: Hawser;
  #agent: Agent;
  readonly #beginsEmpty: boolean;
  #lines: readonly string[] = []; // of the version that the handle is at

  /**
   * With `beginsEmpty`, a new agent gets a first version without lines. If its answer is lost, that
   * save may still happen after somebody deletes the agent, and does no harm.
   */
  constructor(hawser: Hawser, name: string, { beginsEmpty = false } = {}) {
    super();
    this.#hawser = hawser;
    this.#agent = hawser.agent(name);
    this.#beginsEmpty = beginsEmpty;
  }

  async #refresh(): Promise<void> {
    const name = this.#agent.head > 0 ? this.#agent.name : await savable(this.#hawser, this.#agent.name);
    if (name !== this.#agent.name) this.#agent = this.#hawser.agent(name);
    try {
      const state = await this.#agent.loadNewer<Uint8Array>();
      if (!state) return;
      this.#lines = new TextDecoder().decode(state).split("\n").slice(0, -1);
      this.size = state.length;
    } catch (error) {
      if (!hasCode(error, "not_found")) throw error;
      this.#lines = [];
      this.size = 0;
    }
  }

  /** Returns the newest lines, `undefined` if there is no agent. */
  read(): Promise<readonly string[] | undefined> {
    return this.inTurn(async () => {
      await this.#refresh();
      return this.#agent.head > 0 ? this.#lines : undefined;
    });
  }

  /**
   * Saves what `edit` makes of the lines. It is called again if another
   * process was first. `labels` returns those of the version that follows from its last call.
   */
  change(
    edit: (lines: readonly string[]) => Edited | Promise<Edited>,
    labels: () => Record<string, string> = () => ({}),
  ): Promise<void> {
    return this.inTurn(async () => {
      for (;;) {
        await this.#refresh();
        const lines = await edit(this.#lines);
        if (lines === undefined || (lines === null && this.#agent.head === 0)) return;
        const begins = this.#beginsEmpty && this.#agent.head === 0;
        try {
          if (lines === null) {
            await this.#agent.delete();
            this.#lines = [];
            this.size = 0;
            return;
          }
          if (begins) {
            await this.#agent.save(new Uint8Array(), { contentType });
            continue;
          }
          const state = new TextEncoder().encode(lines.map((line) => `${line}\n`).join(""));
          await this.#agent.save(state, { contentType, labels: labels() });
          this.#lines = lines;
          this.size = state.length;
          return;
        } catch (error) {
          if (!hasCode(error, "conflict", "not_found", ...(begins ? ["outcome_unknown"] : []))) throw error;
        }
      }
    });
  }

  /** Returns whether a version has these labels, and what other labels it has. */
  async labelsOf(labels: Record<string, string>): Promise<Record<string, string> | undefined> {
    if (this.#agent.head === 0) return undefined;
    for await (const version of this.#agent.versions({ labels, limit: 1 })) return version.labels;
    return undefined;
  }

  /** Deletes the agent, with all that its versions say. */
  delete(): Promise<void> {
    return this.change(() => null);
  }
}
