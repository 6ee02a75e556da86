// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/** The last version that a program has loaded or saved, through a handle or its claims. */
export class KnownVersion {
  schema = "";
  #number: number | undefined;
  #seen: string | undefined;

  /** Records a version, or with the number 0, that the agent does not exist. `seen` is the header `Hawser-Seen`. */
  record(number: number, seen: string | undefined, schema = ""): void {
    this.#number = number;
    this.#seen = seen;
    this.schema = schema;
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
