// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Warns if a step and a transaction may have lost each other's work. A correct step can look the same, so nothing fails.

import { scrub } from "../base/scrub.js";

export const lostWrite =
  "a step wrote to a part of the state that a transaction had replaced, so the write is not saved; " +
  "take that part from turn.state again after the wait";
export const skippedCommit =
  "a repeated step did not reach a transaction that its earlier attempt committed; " +
  'the commit remains; see "Pay from a step" in the manual';
export const skippedUnknown =
  "a repeated step did not reach a transaction that its earlier attempt may have committed; " +
  'look it up with `hawser txn show`, and see "Pay from a step" in the manual';

const maxPaths = 100; // for which an agent reports one hazard
const maxReported = 4; // warnings in a health report
const maxBytes = 256; // of each

/** The warnings about one agent's steps. */
export class StepWarnings {
  readonly #log: (message: string) => void;
  readonly #paths = new Map<string, Set<string>>();
  #newest: string[] = [];

  constructor(log: (message: string) => void) {
    this.#log = log;
  }

  /** Logs a hazard, and adds it to the agent's health. Each path is reported once. */
  warn(hazard: string, txn: string, path?: string): void {
    let subject = `transaction ${txn}`;
    if (path) {
      const paths = this.#paths.get(hazard) ?? new Set();
      if (paths.has(path) || paths.size === maxPaths) return;
      this.#paths.set(hazard, paths.add(path));
      subject += `, field ${JSON.stringify(path)}`;
    }
    this.#log(`${hazard} (${subject})`);
    const text = scrub(`${hazard.split(";")[0]} (${subject})`);
    const { read } = new TextEncoder().encodeInto(text, new Uint8Array(maxBytes));
    this.#newest = [...this.#newest, text.slice(0, read)].slice(-maxReported);
  }

  /** Returns the fields for a health report. */
  report(): { warnings?: string[] } {
    return this.#newest.length > 0 ? { warnings: this.#newest } : {};
  }
}
