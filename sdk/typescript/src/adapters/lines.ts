// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Growing lists, stored as JSON Lines in an agent's state. Python uses the same format.

import { createHash } from "node:crypto";
import { hasCode } from "../base/errors.js";
import { tagHeaders } from "../base/tags.js";
import { labelHeader, type Version } from "../base/version.js";
import type { Hawser } from "../client/client.js";
import type { Agent } from "../store/agent.js";
import { keepCommits } from "../store/batch.js";
import { Remembered, savable, segmentOf, textOfId } from "./shared.js";

const contentType = "application/jsonl";
const maxName = 512; // max bytes of an agent's name

/**
 * Returns an agent name with one segment per id. An id that does not fit into a name is replaced by
 * its hash.
 */
export function nameOf(prefix: string, ...ids: string[]): string {
  return ids.reduce((name, given) => {
    if (!given) throw new TypeError("the session id must not be empty");
    const id = textOfId(given);
    const isWhole = !/\p{Surrogate}/u.test(id);
    const plain = isWhole && `${name}/${segmentOf(id)}`;
    if (plain && Buffer.byteLength(plain) <= maxName) return plain;
    const hash = createHash("sha256").update(id, isWhole ? "utf8" : "utf16le");
    return `${name}/%-${hash.digest("hex").slice(0, 32)}`;
  }, prefix);
}

/**
 * The result of an edit: the new lines, `undefined` for no change, or `null` to delete the agent.
 */
export type Edited = readonly string[] | undefined | null;

/**
 * A list of text lines that is stored as the state of one agent. A change never loses lines that
 * other writers add concurrently.
 */
export class Lines extends Remembered {
  readonly #hawser: Hawser;
  #agent: Agent;
  readonly #beginsEmpty: boolean;
  /** @internal Whether the empty first version gets the labels of the first lines. */
  labelsEmptyVersion = false;
  #lines: readonly string[] = []; // the lines in the version that #agent last loaded or saved

  /**
   * A new agent gets an empty first version, so that several processes can create it at once, and
   * each can determine after a lost response whether its lines were saved. A crash can leave the
   * agent empty. Set `beginsEmpty` to false only if one process alone creates the agent.
   */
  constructor(hawser: Hawser, name: string, { beginsEmpty = true } = {}) {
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

  /**
   * Creates the agent without lines, or throws a conflict if it exists. A late or repeated request
   * brings back no lines. It therefore needs no idempotency key, with which the node could not
   * decide a retry after another process has created the agent.
   */
  async #createEmpty(labels: Record<string, string>, tags: string[] | undefined): Promise<void> {
    const agent = this.#agent;
    const headers = {
      "Content-Type": contentType,
      "If-None-Match": "*",
      "Hawser-Instance": agent.db.instance,
      ...(this.labelsEmptyVersion && labelHeader(labels)),
      ...tagHeaders({ tags }),
      ...agent.fence(),
      ...keepCommits(agent),
    };
    const answer = await agent.db.call("PUT", `state/${agent.name}`, { headers, body: new Uint8Array() });
    agent.setBase((answer.json() as Version).version, answer.headers.get("Hawser-Seen"));
  }

  /** Returns the newest lines, `undefined` if there is no agent. */
  read(): Promise<readonly string[] | undefined> {
    return this.inTurn(async () => {
      await this.#refresh();
      return this.#agent.head > 0 ? this.#lines : undefined;
    });
  }

  /**
   * Saves the lines that `edit` returns, and calls `edit` again after a conflict. `labels` and
   * `tags` are called after `edit`, and return the labels and the tags for the new version.
   */
  change(
    edit: (lines: readonly string[]) => Edited | Promise<Edited>,
    labels: () => Record<string, string> = () => ({}),
    tags?: () => string[] | undefined,
  ): Promise<void> {
    const isCreating = () => this.#beginsEmpty && this.#agent.head === 0;
    return this.inTurn(async () => {
      for (;;) {
        await this.#refresh();
        const lines = await edit(this.#lines);
        if (lines === undefined || (lines === null && this.#agent.head === 0)) return;
        try {
          if (lines === null) {
            await this.#agent.delete();
            this.#lines = [];
            this.size = 0;
            return;
          }
          const options = { contentType, labels: labels(), tags: tags?.() };
          if (isCreating()) await this.#createEmpty(options.labels, options.tags);
          const state = new TextEncoder().encode(lines.map((line) => `${line}\n`).join(""));
          await this.#agent.save(state, options);
          this.#lines = lines;
          this.size = state.length;
          return;
        } catch (error) {
          if (isCreating() && hasCode(error, "outcome_unknown")) continue; // no lines were sent
          if (!hasCode(error, "conflict", "not_found")) throw error;
        }
      }
    });
  }

  /**
   * Returns all labels of the newest version that has the given labels, or `undefined` if there is
   * none.
   */
  async labelsOf(labels: Record<string, string>): Promise<Record<string, string> | undefined> {
    if (this.#agent.head === 0) return undefined;
    for await (const version of this.#agent.versions({ labels, limit: 1 })) return version.labels;
    return undefined;
  }

  /** Deletes the agent and all of its versions. */
  delete(): Promise<void> {
    return this.change(() => null);
  }
}
