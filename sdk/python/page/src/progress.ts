// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Combines a thread's saved state with the events of its open run.

import { display, isObject, itemsOf } from "./json";
import { appended, isChunk, type Message, messageOf, messagesIn } from "./messages";

/** The messages, the other values and the running nodes of a thread. */
export class Progress {
  /** The state without its messages, as text. It is empty if the state has nothing else. */
  otherValues = "";
  #saved: Message[] = [];
  /** The messages of the current step, by id. */
  #drafts = new Map<unknown, Message>();
  /** The running tasks, by id. Each has the names of its node's parents, and then its node's name. */
  #tasks = new Map<unknown, string[]>();

  constructor(values: unknown = {}) {
    this.#setValues(values);
  }

  /** Returns the saved messages, and then the drafts. */
  messages(): Message[] {
    const savedIds = new Set(this.#saved.map(({ id }) => id));
    return [...this.#saved, ...[...this.#drafts.values()].filter(({ id }) => !savedIds.has(id))];
  }

  /** Returns the paths of the running nodes. */
  nodes(): string[][] {
    return [...this.#tasks.values()];
  }

  /** Applies an event of the modes `values`, `messages-tuple` and `tasks`. */
  apply(event: string, data: unknown): void {
    const [mode, ...namespace] = event.split("|");
    if (mode === "values" && namespace.length === 0) this.#onValues(data);
    if (mode === "values" && namespace.length > 0) this.addSubgraph(data);
    if (mode === "messages") this.#onMessage(itemsOf(data)[0]);
    if (mode === "tasks" && isObject(data)) this.#onTask(data, namespace);
    if (mode === "gap") {
      // After a takeover the interrupted node runs again, and streams its whole answer with a new id.
      this.#drafts.clear();
      this.#tasks.clear();
    }
  }

  /** Adds the messages in the state of an unfinished subgraph. Only ids distinguish them from its parent's messages. */
  addSubgraph(values: unknown): void {
    for (const message of messagesIn(values)) if (message.id) this.#drafts.set(message.id, message);
  }

  /** Handles the end of a step, whose state determines which of the drafts count. */
  #onValues(values: unknown): void {
    if (isObject(values) && "__interrupt__" in values) return; // such an event may lack the state
    this.#drafts.clear();
    this.#setValues(values);
  }

  #setValues(values: unknown): void {
    const { messages, ...others } = isObject(values) ? values : { messages: undefined };
    const rest = Array.isArray(messages) ? others : (values ?? {});
    this.#saved = itemsOf(messages).map(messageOf);
    this.otherValues = isObject(rest) && Object.keys(rest).length === 0 ? "" : display(rest);
  }

  #onMessage(value: unknown): void {
    const message = messageOf(value);
    const earlier = this.#drafts.get(message.id);
    this.#drafts.set(message.id, earlier && isChunk(value) ? appended(earlier, message) : message);
  }

  #onTask(task: Record<string, unknown>, namespace: string[]): void {
    const hasEnded = "result" in task;
    const parents = namespace.filter((part) => part.includes(":")).map((part) => part.slice(0, part.lastIndexOf(":")));
    if (hasEnded) this.#tasks.delete(task.id);
    else this.#tasks.set(task.id, [...parents, String(task.name)]);
  }
}
