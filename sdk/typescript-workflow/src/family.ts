// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Decides when the streams of a run end.
//
// A run may pass its stream to a child, which may pass it on, and the payloads that show this may be
// encrypted. A stream therefore ends when its run and all descendants of that run have ended. The end
// is derived and not stored, so it also applies to all stored runs, and discards no write.

import type { Event } from "@workflow/world";
import type { Hawser, Version } from "hawserdb";
import { decodeRow, Lines } from "hawserdb/records";
import type { Catalog } from "./catalog.js";
import { hasEnded, type Lineage, lineageOf, newestOf, noParent, orderOf, runNameOf, tagOf, versionsBelow } from "./metadata.js";

/** Returns the run in the name of a stream of `getWritable()`, or `undefined` for another stream. */
export function runInName(stream: string): string | undefined {
  const id = /^strm_(.+?)_user(_|$)/.exec(stream)?.[1];
  return id && `wrun_${id}`;
}

/**
 * Returns the run with whose family a stream ends. `runId` may be a run that only reads the stream. A stream
 * that is an argument or a result has no such run: its source may outlast the run, and closes the stream itself.
 */
export function ownerOf(runId: string, stream: string): string | undefined {
  return /^strm_[0-9A-Z]{26}(_system_abort)?$/.test(stream) ? undefined : (runInName(stream) ?? runId);
}

/** A run and its descendants. */
export class Family {
  readonly #hawser: Hawser;
  readonly #prefix: string;
  readonly #catalog: Catalog;
  readonly #runId: string;
  /** The agent of the unfinished descendant that the last search has found. */
  #unfinished: string | undefined;

  constructor(hawser: Hawser, prefix: string, catalog: Catalog, runId: string) {
    this.#hawser = hawser;
    this.#prefix = prefix;
    this.#catalog = catalog;
    this.#runId = runId;
  }

  /** Reports whether all these runs have ended, except the descendant `reader`, which would wait for itself. */
  async hasEnded(reader: string | undefined): Promise<boolean> {
    const run = await this.#newest(this.#runId);
    if (!run || !hasEnded(run)) return false;
    return !(await this.#hasUnfinished(run, reader));
  }

  /** Like `hasEnded`, for a run that has expired, was deleted or has never existed. */
  async isGone(reader: string | undefined): Promise<boolean> {
    if (await this.#newest(this.#runId)) return false;
    // If `start` could not create the run, its first message does.
    for await (const _ of versionsBelow(this.#hawser, `${this.#prefix}/queue`, tagOf("run", this.#runId))) return false;
    if (await this.#newest(this.#runId)) return false;
    return !(await this.#hasUnfinished(undefined, reader));
  }

  /** Reports whether a descendant other than `reader` is unfinished. `run` is the run's newest version, if it exists. */
  async #hasUnfinished(run: Version | undefined, reader: string | undefined): Promise<boolean> {
    const known = this.#unfinished && (await newestOf(this.#hawser, this.#unfinished));
    if (known && !hasEnded(known)) return true;
    const root = (run && (await this.#lineage(run)).root) ?? this.#runId;
    const order = run?.order ?? orderOf(this.#runId, new Date(0));
    const ignored = reader && runNameOf(this.#prefix, reader);
    const visited = new Set([noParent]);
    for await (const other of this.#catalog.unfinishedSince(order)) {
      if (other.agent === ignored || !(await this.#isDescendant(other, root, visited))) continue;
      this.#unfinished = other.agent;
      return true;
    }
    return false;
  }

  /** `familyRoot` is the family's first ancestor. `visited` collects the ids of the parents that need no further check. */
  async #isDescendant(run: Version, familyRoot: string, visited: Set<string>): Promise<boolean> {
    const { parent, root } = await this.#lineage(run);
    if (parent === this.#runId || root === this.#runId) return true;
    if (visited.has(parent) || parent === familyRoot || (root && root !== familyRoot)) return false;
    visited.add(parent);
    const next = await this.#newest(parent);
    return next ? this.#isDescendant(next, familyRoot, visited) : true; // an expired parent may have been a descendant
  }

  async #lineage({ agent, labels: { parent, root } }: Version): Promise<Lineage> {
    if (parent) return { parent, ...(root && { root }) };
    const [line] = (await new Lines(this.#hawser, agent).read()) ?? [];
    const event = line ? decodeRow<Event>(line) : undefined;
    return lineageOf((event?.eventType === "run_created" && event.eventData.attributes) || {});
  }

  #newest(runId: string): Promise<Version | undefined> {
    return newestOf(this.#hawser, runNameOf(this.#prefix, runId));
  }
}
