// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds the writes of a step that conflict with the commits during its waits.

import { HawserError } from "../base/errors.js";
import { decodeJson, type Encoded, isJson } from "../codec/state.js";
import { ChangedFields } from "./changed-fields.js";
import { changedKeys, isPart, type Part, type Parts, partsOf, pathOf } from "./parts.js";

// The replaced parts of one step that are watched. A step with more is a loop, which most likely holds references
// from its start or from its latest iterations.
const maxWatched = 100_000;
const maxAuthors = 100_000; // paths

/** Ends an attempt whose save would lose a commit or a write. The runner repeats the step, even if the step catches it. */
export class StepConflict extends HawserError {
  /** The field or part that the step has changed. It is empty if it is unknown. */
  readonly path: string;

  constructor(txn: string, path: string, problem: string) {
    super({ code: "conflict", retry: "never", detail: `${problem} (transaction ${txn})` });
    this.message = this.detail; // without the advice for a handle's conflict
    this.path = path;
  }
}

/** Tracks the commits during the waits of one attempt of a step. */
export class Overlap {
  readonly #fields = new ChangedFields();
  /** The scalars that commits have written, by their part. Unlike a path, a part identifies a record that has moved. */
  readonly #written = new Map<object, Map<string, { value: unknown; path: string }>>();
  /** The last transaction that changed anything in a path. */
  readonly #authors = new Map<string, string>();
  /** The parts that have lost a place in the state, oldest first. */
  readonly #replaced = new Map<unknown, Part & { txn: string }>();

  /** Whether a commit has changed a field that the step must not change. */
  get hasFields(): boolean {
    return !this.#fields.isEmpty || this.#written.size > 0;
  }

  /** Records that a transaction has changed the state of the waiting step. */
  commit(txn: string, before: Encoded, after: Encoded): void {
    if (this.#authors.size > maxAuthors) this.#authors.clear();
    const changed = new ChangedFields();
    changed.add(comparable(before), comparable(after));
    for (const path of ["", ...changed.paths().flatMap(outward)]) this.#authors.set(path, txn);
  }

  /** Records the parts that the commits of one wait have replaced. `held` and `now` are the parts before and after it. */
  watchParts(held: Parts, now: Parts): void {
    for (const part of held.values()) {
      const earlier = this.#replaced.get(part.value);
      if (earlier && part.paths.length < earlier.paths.length) continue;
      this.#replaced.delete(part.value);
      if (hasLostPlace(part, now)) this.#replaced.set(part.value, { ...part, txn: this.#authorOf(part.paths[0] ?? "") });
    }
    if (this.#replaced.size <= maxWatched) return;
    for (const value of [...this.#replaced.keys()].slice(maxWatched / 4, -maxWatched / 2)) this.#replaced.delete(value);
  }

  /** Records the fields that the commits of one wait have changed. */
  watchFields(before: Encoded, after: Encoded, held: Parts, now: Parts): void {
    this.#fields.add(comparable(before), comparable(after));
    for (const part of this.#written.keys()) if (!now.has(part)) this.#written.delete(part);
    for (const part of held.values()) {
      const kept = now.get(part.value);
      if (!kept) continue;
      for (const key of changedKeys(part)) {
        const written = this.#written.get(part.value) ?? new Map();
        const value = kept.content.get(key);
        if (isPart(value)) written.delete(key);
        else written.set(key, { value, path: pathOf(kept.paths[0] ?? "", key) });
        this.#written.set(part.value, written);
      }
    }
  }

  /** Returns a conflict if the step has changed a field that a commit has changed. `state` is the step's state. */
  overwrite(state: Encoded): StepConflict | undefined {
    const path = this.#fields.changedIn(comparable(state)) ?? this.#changedScalar();
    if (path === undefined) return undefined;
    return this.conflict(`the step changed the field ${JSON.stringify(path)}, which a commit had changed during its wait`, path);
  }

  #changedScalar(): string | undefined {
    for (const [part, written] of this.#written) {
      const members = new Map(Object.entries(part));
      for (const [key, { value, path }] of written) if (members.get(key) !== value) return path;
    }
    return undefined;
  }

  /** Returns a conflict if a save of `state` would lose a write to a replaced part. The step may have put the part back. */
  lostWrite(state: unknown): StepConflict | undefined {
    const changed = [...this.#replaced.values()].filter((part) => changedKeys(part).length > 0);
    if (changed.length === 0) return undefined;
    const now = partsOf(state);
    const lost = changed.find((part) => hasLostPlace(part, now));
    if (!lost) return undefined;
    const [path = ""] = lost.paths;
    const problem = `the step wrote to ${JSON.stringify(path || "/")}, which a commit had replaced or removed during its wait`;
    return new StepConflict(lost.txn, path, problem);
  }

  /** Returns a conflict with the last commit that has changed a path. */
  conflict(problem: string, path = ""): StepConflict {
    return new StepConflict(this.#authorOf(path), path, problem);
  }

  #authorOf(path: string): string {
    const known = outward(path).find((outer) => this.#authors.has(outer));
    return this.#authors.get(known ?? "") ?? "unknown";
  }
}

function hasLostPlace({ value, paths }: Part, now: Parts): boolean {
  return (now.get(value)?.paths.length ?? 0) < paths.length;
}

/** Returns a path and the paths that contain it, longest first. */
function outward(path: string): string[] {
  const keys = path.split("/");
  return keys.map((_, i) => keys.slice(0, keys.length - i).join("/"));
}

/** Decodes a state for `ChangedFields`. A binary state is a single field. */
export const comparable = ({ data, type }: Encoded): unknown => (isJson(type) ? decodeJson(data) : data.toBase64());
