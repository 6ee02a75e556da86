// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Lists of values by id: one agent for each id, one line of JSON for each value.

import { isDate, isUint8Array } from "node:util/types";
import type { Hawser } from "../client/client.js";
import { Lines, nameOf } from "./lines.js";
import { Recent, textOfSegment } from "./shared.js";

const batchSize = 100; // max states that one request loads
const removal = { "hawser.removal": "true" }; // full storage accepts a smaller state with this label

/**
 * Returns a value as one line of JSON. Dates, bytes and bigints become strings that begin with
 * "~D", "~B" and "~I". A string that begins with "~" is escaped with a second "~". Other values are
 * encoded as by `JSON.stringify`.
 */
export function encodeRow(row: unknown): string {
  return JSON.stringify(row, function (this: Record<string, unknown>, key, value) {
    const raw = this[key]; // the value before its toJSON ran; it may come from another realm, where instanceof fails
    if (isDate(raw)) return value && `~D${value}`;
    if (isUint8Array(raw)) return `~B${Buffer.from(raw).toString("base64")}`;
    if (typeof value === "bigint") return `~I${value}`;
    return typeof value === "string" && value.startsWith("~") ? `~${value}` : value;
  });
}

/** Reverses `encodeRow`. */
export function decodeRow<T>(line: string): T {
  return JSON.parse(line, (_, value) => {
    if (typeof value !== "string" || !value.startsWith("~")) return value;
    if (value[1] === "D") return new Date(value.slice(2));
    if (value[1] === "B") return new Uint8Array(Buffer.from(value.slice(2), "base64"));
    return value[1] === "I" ? BigInt(value.slice(2)) : value.slice(1);
  });
}

/** An entry in the result of `Rows.list`. */
export interface RowsOf {
  /** The name of the agent. */
  name: string;
  /** The labels of the agent's newest version. */
  labels: Record<string, string>;
}

/**
 * Stores a list of rows for each id, in one agent per id below a prefix. An id without rows has no
 * agent, unless a crash during its first change has left an empty one.
 */
export class Rows<T> {
  readonly #hawser: Hawser;
  readonly #prefix: string;
  readonly #labels: (rows: T[]) => Record<string, string>;
  readonly #lines: Recent<Lines>;

  /** `labels` computes the labels of a new version from its rows. `list` returns these labels. */
  constructor(hawser: Hawser, prefix: string, labels: (rows: T[]) => Record<string, string> = () => ({})) {
    this.#hawser = hawser;
    this.#prefix = prefix;
    this.#labels = labels;
    this.#lines = new Recent((name) => {
      const lines = new Lines(hawser, name);
      lines.labelsEmptyVersion = true; // labels can determine when an agent expires
      return lines;
    });
  }

  /**
   * Returns the name of the agent that stores the rows of `id`. It throws a `TypeError` for an
   * empty id.
   */
  nameOf(id: string): string {
    if (!id) throw new TypeError(`an id under ${JSON.stringify(this.#prefix)} must not be empty`);
    return nameOf(this.#prefix, id).replace(/ $/, "%20");
  }

  /**
   * Returns the id whose rows the agent `name` stores, or `undefined` if the id cannot be
   * determined. A name may contain only a hash of the id, so the method also tries `hint`, an id
   * found in the rows. It verifies `hint` against the name, because the rows may have been copied
   * from another agent.
   */
  idOf(name: string, hint?: string): string | undefined {
    return [textOfSegment(name.slice(this.#prefix.length + 1)), hint].find((id) => id && this.nameOf(id) === name);
  }

  /** Returns the current rows of `id`. The result is a copy, which the caller may modify. */
  async read(id: string): Promise<T[]> {
    const lines = id ? await this.#lines.get(this.nameOf(id)).read() : undefined;
    return lines?.map(decodeRow<T>) ?? [];
  }

  /**
   * Atomically replaces the rows of an id with the result of `edit`. `edit` is called again after a
   * conflict. `tags` computes the agent's tags from the new rows, or returns `undefined` to keep them.
   */
  change(id: string, edit: (rows: T[]) => T[] | Promise<T[]>, tags?: (rows: T[]) => string[] | undefined): Promise<void> {
    let rows: T[];
    let isRemoval = false;
    return this.#lines.get(this.nameOf(id)).change(
      async (before) => {
        rows = await edit(before.map(decodeRow<T>));
        const after = rows.map(encodeRow);
        isRemoval = after.length < before.length;
        if (after.length === 0) return null;
        return after.length === before.length && after.every((line, i) => line === before[i]) ? undefined : after;
      },
      () => ({ ...this.#labels(rows), ...(isRemoval && removal) }),
      () => tags?.(rows),
    );
  }

  /**
   * Returns the name and the labels of every agent that stores rows, sorted by name. It loads no
   * state.
   */
  async list(): Promise<RowsOf[]> {
    const found: RowsOf[] = [];
    for await (const { agent, version } of this.#agents()) if (version?.size) found.push({ name: agent, labels: version.labels });
    return found;
  }

  #agents(): ReturnType<Hawser["agents"]> {
    return this.#hawser.agents({ prefix: this.#prefix, limit: Number.MAX_SAFE_INTEGER }); // a high limit makes each page as large as possible
  }

  /**
   * Yields the rows of each named agent, in the order of `names`. It skips agents that have no
   * rows.
   */
  async *readAll(names: string[]): AsyncGenerator<T[]> {
    for await (const [, rows] of this.readNamed(names)) yield rows;
  }

  /** Like `readAll`, but also yields the name of each agent. */
  async *readNamed(names: string[]): AsyncGenerator<[name: string, rows: T[]]> {
    for (let at = 0; at < names.length; at += batchSize) {
      const states = await this.#hawser.loadAll(names.slice(at, at + batchSize).map((agent) => ({ agent, version: 0 })));
      for (const [i, state] of states.entries()) {
        if (!(state instanceof Uint8Array) || state.length === 0) continue;
        const lines = new TextDecoder().decode(state).split("\n").slice(0, -1);
        yield [names[at + i] as string, lines.map(decodeRow<T>)];
      }
    }
  }

  /** Deletes the agents of all ids. */
  async clear(): Promise<void> {
    for await (const { agent } of this.#agents()) await this.#lines.get(agent).delete();
  }
}
