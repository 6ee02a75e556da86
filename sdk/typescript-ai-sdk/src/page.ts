// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tracks what a page shows of one request, and converts changes to chunks.

import type { UIMessageChunk } from "ai";
import { addChunk, isEnd } from "./format.js";

const noticeId = "hawser-notice";

/**
 * The output of one request in a page. Each method returns the chunks to send. The chunks of a model's step pass at
 * once, because `reset-step` can remove them. All other chunks, and approval requests, wait for their commit.
 */
export class Page {
  /** The number of saved chunks that the page has. */
  saved: number;
  /** Whether the page has the last chunk of the request. */
  isDone = false;
  /** The chunks since the last commit, in the form in which they are saved. */
  #unsaved: UIMessageChunk[] = [];
  /** The unsaved chunks that the page does not have yet. */
  #held: UIMessageChunk[] = [];
  #isLive = false;
  /** The state of the page's newest step. `reset-step` keeps the start of a step, so the next step reuses it. */
  #step: "saved" | "unsaved" | "emptied" = "saved";
  #notice: string | undefined;

  constructor(saved: number) {
    this.saved = saved;
  }

  /** Adds a chunk that is not saved yet. */
  add(chunk: UIMessageChunk): UIMessageChunk[] {
    const chunks = this.notify(undefined);
    addChunk(this.#unsaved, chunk);
    if (isEnd(chunk) || chunk.type === "tool-approval-request") this.#isLive = false;
    if (chunk.type === "start-step") {
      chunks.push(...this.#startStep());
      this.#isLive = true;
    } else if (this.#isLive) chunks.push(chunk);
    else this.#held.push(chunk);
    return chunks;
  }

  /** Marks the added chunks as saved. */
  commit(): UIMessageChunk[] {
    if (this.#unsaved.length === 0) return [];
    this.saved += this.#unsaved.length;
    this.isDone = this.#unsaved.some(isEnd);
    this.#unsaved = [];
    this.#isLive = false;
    if (this.#step === "unsaved") this.#step = "saved";
    return this.#held.splice(0);
  }

  /** Removes the chunks that are not saved. */
  reset(): UIMessageChunk[] {
    if (this.#unsaved.length === 0) return [];
    this.#unsaved = [];
    this.#held = [];
    this.#isLive = false;
    return this.#emptyStep();
  }

  /** Replaces the chunks that are not saved with those that the page lacks. `all` holds the saved chunks of the request. */
  catchUp(all: UIMessageChunk[]): UIMessageChunk[] {
    const chunks = this.reset();
    for (const chunk of all.slice(this.saved)) {
      if (chunk.type === "start-step") chunks.push(...this.commit());
      chunks.push(...this.add(chunk));
    }
    chunks.push(...this.commit());
    this.saved = all.length;
    return chunks;
  }

  /** Shows a text in a step of its own until the next chunk, or removes it. The text never enters the history. */
  notify(text: string | undefined): UIMessageChunk[] {
    if (text === this.#notice || this.#unsaved.length > 0) return [];
    const chunks = this.#emptyStep();
    this.#notice = text;
    if (text === undefined) return chunks;
    return [
      ...chunks,
      ...this.#startStep(),
      { type: "text-start", id: noticeId, providerMetadata: { hawser: { notice: "unknown-outcome" } } },
      { type: "text-delta", id: noticeId, delta: text },
      { type: "text-end", id: noticeId },
    ];
  }

  #startStep(): UIMessageChunk[] {
    const isStarted = this.#step === "emptied";
    this.#step = "unsaved";
    return isStarted ? [] : [{ type: "start-step" }];
  }

  #emptyStep(): UIMessageChunk[] {
    if (this.#step !== "unsaved") return [];
    this.#step = "emptied";
    return [{ type: "reset-step" }];
  }
}
