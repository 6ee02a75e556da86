// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { wakeOf } from "../base/wake.js";

/** The last version that a program has loaded or saved, through a handle or its claims. */
export class KnownVersion {
  schema = "";
  /** The labels of the version's wake time. */
  wake: Record<string, string> | undefined;
  #number: number | undefined;
  #seen: string | undefined;

  /** Records a version, or with the number 0, that the agent does not exist. `seen` is the header `Hawser-Seen`. */
  record(number: number, seen: string | undefined, schema = "", labels?: Record<string, string>): void {
    this.#number = number;
    this.#seen = seen;
    this.schema = schema;
    this.wake = wakeOf(labels);
  }

  /** Whether the program has neither loaded nor saved the agent. */
  get isEmpty(): boolean {
    return this.#number === undefined;
  }

  /**
   * Returns the version on which a claim bases its first save, given the newest version. A claim returns no state, so
   * it never moves a program past the state that it has. After a restore of the cluster, an equal number may name another state.
   */
  baseOfClaim(newest: number, seen: string | undefined): [head: number, seen: string | undefined] {
    if (this.#number === undefined) return [newest, seen];
    const isSameHistory = newest === 0 || !this.#seen || this.#seen.split(".")[0] === seen?.split(".")[0];
    return [this.#number, this.#number === newest && isSameHistory ? seen : this.#seen];
  }
}
