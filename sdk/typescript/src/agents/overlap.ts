// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds the writes of a step that conflict with the commits during its waits.

import { base64 } from "../base/bytes.js";
import { decodeJson, type Encoded, isJson } from "../codec/state.js";
import { changedAgain } from "../store/hazards.js";
import { ChangedFields } from "./changed-fields.js";
import { hasChanged, type Part, type Parts, partsOf } from "./parts.js";
import { lostWrite, type StepWarnings } from "./step-warnings.js";

// The waits of one step whose replaced parts are watched. A step with more is a loop, which most likely holds references
// from its start or from its latest iterations.
const maxWaits = 32;
const maxAuthors = 100_000; // paths

/** Tracks the commits during the waits of one step. */
export class Overlap {
  readonly #warnings: StepWarnings;
  readonly #fields = new ChangedFields();
  /** The last transaction that changed anything in a path. */
  readonly #authors = new Map<string, string>();
  /** The parts that were replaced during each wait. */
  readonly #waits: (Part & { txn: string })[][] = [];

  constructor(warnings: StepWarnings) {
    this.#warnings = warnings;
  }

  /** Records that a transaction has changed the state of the waiting step. */
  commit(txn: string, before: Encoded, after: Encoded): void {
    if (this.#authors.size > maxAuthors) this.#authors.clear();
    const changed = new ChangedFields();
    changed.add(comparable(before), comparable(after));
    for (const path of ["", ...changed.paths().flatMap(outward)]) this.#authors.set(path, txn);
  }

  /** Records the end of a wait. `held` has the parts from before it. */
  resume(before: Encoded, after: Encoded, held: Parts, state: unknown): void {
    this.#checkFields(before);
    this.#fields.add(comparable(before), comparable(after));
    const reached = partsOf(state);
    const replaced = [...held.values()].filter(({ value }) => !reached.has(value));
    if (replaced.length > 0) this.#waits.push(replaced.map((part) => ({ ...part, txn: this.#authorOf(part.path) })));
    if (this.#waits.length > maxWaits) this.#waits.splice(maxWaits / 2, 1);
  }

  /** Warns of the conflicts in a state that the step has saved. */
  check(state: unknown, saved: Encoded): void {
    let reached: Parts | undefined;
    for (const { value, txn, path } of this.#waits.flat().filter(hasChanged)) {
      reached ??= partsOf(state);
      if (!reached.has(value)) this.#warnings.warn(lostWrite, txn, path); // otherwise the step has put the part back
    }
    this.#checkFields(saved);
  }

  #checkFields(state: Encoded): void {
    const path = this.#fields.isEmpty ? undefined : this.#fields.changedIn(comparable(state));
    if (path) this.#warnings.warn(changedAgain, this.#authorOf(path), path);
  }

  #authorOf(path: string): string {
    const known = outward(path).find((outer) => this.#authors.has(outer));
    return this.#authors.get(known ?? "") ?? "unknown";
  }
}

/** Returns a path and the paths that contain it, longest first. */
function outward(path: string): string[] {
  const keys = path.split("/");
  return keys.map((_, i) => keys.slice(0, keys.length - i).join("/"));
}

/** Decodes a state for `ChangedFields`. A binary state is a single field. */
const comparable = ({ data, type }: Encoded) => (isJson(type) ? decodeJson(data) : base64(data));
