// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Warns if the repeat of a step may have ignored a commit. A correct step can look the same, so nothing fails.

import { scrub } from "../base/scrub.js";

export const skippedCommit =
  "a repeated step did not reach a transaction that its earlier attempt committed; " +
  'the commit remains; see "Pay from a step" in the manual';
export const skippedUnknown =
  "a repeated step did not reach a transaction that its earlier attempt may have committed; " +
  'look it up with `hawser txn show`, and see "Pay from a step" in the manual';

const maxReported = 4; // warnings in a health report
const maxBytes = 256; // of each

/** The warnings about one agent's steps. */
export class StepWarnings {
  readonly #log: (message: string) => void;
  #newest: string[] = [];

  constructor(log: (message: string) => void) {
    this.#log = log;
  }

  /** Logs a hazard, and adds it to the agent's health. */
  warn(hazard: string, txn: string): void {
    const subject = `transaction ${txn}`;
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
