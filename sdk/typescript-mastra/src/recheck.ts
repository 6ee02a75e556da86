// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { type Hawser, hasCode } from "hawserdb";
import { unlessReadOnly } from "./documents.js";

/**
 * The marks that an undelete, a rollback or a restore leaves for a thread, because the index may
 * lack its messages. The mark `PREFIX/recheck/NAME` belongs to the agent `PREFIX/threads/NAME`.
 */
export class RecheckMarks {
  readonly #hawser: Hawser;
  readonly #marks: string;
  readonly #threads: string;

  constructor(hawser: Hawser, prefix: string) {
    this.#hawser = hawser;
    this.#marks = `${prefix}/recheck`;
    this.#threads = `${prefix}/threads`;
  }

  /** Calls `index` with the name of each marked thread's agent, and then removes the mark. */
  async drain(index: (agent: string) => Promise<void>): Promise<void> {
    for await (const { agent } of this.#hawser.agents({ prefix: this.#marks, limit: Number.MAX_SAFE_INTEGER })) {
      const mark = this.#hawser.agent(agent);
      try {
        await mark.load(); // the delete then spares the mark of a later operation
        await index(this.#threads + agent.slice(this.#marks.length));
        await mark.delete();
      } catch (error) {
        if (!hasCode(error, "not_found", "conflict")) unlessReadOnly(error);
      }
    }
  }
}
