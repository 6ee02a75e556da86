// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The labels of a checkpoint's versions, which let lists filter checkpoints without loading them.
// Python creates the same labels.

import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import type { Record } from "./record.js";

const maxLength = 128; // max characters of a label value, so that it fits the limit of 512 bytes
const metadataLabel = "metadata"; // the label that holds a digest of each string and integer in a checkpoint's metadata
const maxDigests = 42; // the number of digests that fit into a label

/** Matches control characters and lone surrogates, which a label cannot contain. */
export const refused = /[\p{Cc}\p{Cs}]/gu;

/** A checkpoint's metadata, or a filter that the metadata must match. */
export type Metadata = { [key: string]: unknown };

/**
 * Returns the labels for a checkpoint's metadata. Secret metadata gets no digests, because a digest
 * would let a reader test guesses of the value.
 */
export function labelsOf(metadata: Metadata, runId: unknown, isSecret: boolean): Record["labels"] {
  const shown = Object.entries({ step: metadata.step, source: metadata.source, run: runId });
  const labels = Object.fromEntries(shown.flatMap(([key, value]) => (value == null ? [] : [[key, labelOf(value)]])));
  const digests = Object.entries(metadata).map(digestOf).filter(Boolean).sort();
  return isSecret || digests.length > maxDigests ? labels : { ...labels, [metadataLabel]: digests.join(".") };
}

/** Returns a value as text, or its hash if a label cannot hold it. */
export function labelOf(value: unknown): string {
  const text = String(value);
  return text.length <= maxLength && text.search(refused) < 0 ? text : createHash("sha256").update(text).digest("hex");
}

/** A filter on checkpoint metadata. */
export class Filter {
  readonly #wanted: [string, unknown][];
  readonly #digests: string[];

  constructor(wanted: Metadata | undefined) {
    this.#wanted = Object.entries(wanted ?? {});
    // Do not compare the digest of thread_id. In a checkpoint that was copied from another thread,
    // that digest still describes the original thread.
    this.#digests = this.#wanted.map((entry) => (entry[0] === "thread_id" ? "" : digestOf(entry)));
  }

  /** Reports whether a checkpoint's metadata matches the filter. */
  matches(metadata: Metadata): boolean {
    return this.#wanted.every(([key, value]) => isDeepStrictEqual(metadata[key], value));
  }

  /**
   * Reports whether the checkpoint with these labels matches, or returns `undefined` if its
   * metadata must be loaded to decide.
   */
  matchLabels(labels: Record["labels"]): boolean | undefined {
    const has = labels[metadataLabel];
    if (has === undefined) return undefined;
    if (!this.#digests.every((digest) => has.includes(digest))) return false;
    return this.#digests.every(Boolean) || undefined;
  }
}

/**
 * Returns a 66-bit digest of an entry whose value is a string, integer or boolean, and "" for other
 * values.
 */
function digestOf([key, value]: [string, unknown]): string {
  const isNumber = typeof value === "boolean" || Number.isSafeInteger(value);
  if (!isNumber && typeof value !== "string") return "";
  const data = isNumber ? `n${Number(value)}` : `s${value}`;
  return createHash("sha256").update(`${key}\0${data}`).digest("base64url").slice(0, 11);
}
