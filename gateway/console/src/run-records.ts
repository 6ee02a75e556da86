// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Reads the records in the state of a durable run, which may be malformed. See
// sdk/python/src/hawserdb/_engine/journal.py for their fields.

import type { Version } from "./api";
import { type Fields, isFields, word } from "./decode";
import { oldQuestionKind } from "./old-texts";

/** Returns a number unchanged, and 0 for any other value. */
export function numberOf(value: unknown): number {
  return typeof value === "number" && Number.isFinite(value) ? value : 0;
}

/**
 * Returns the record of each step. A page holds records in progress, unless a later page or a record
 * outside of the pages replaces them (durable/_journal/pages.py).
 */
export function recordsOf(run: unknown): Map<string, Fields> {
  const stored: Fields = Object(Object(run).steps);
  const records = new Map<string, Fields>();
  for (const [key, entry] of Object.entries(stored)) {
    const { page } = Object(entry);
    if (!isFields(page)) records.set(key, Object(entry));
    else
      for (const [inner, record] of Object.entries(page)) if (!Object.hasOwn(stored, inner)) records.set(inner, Object(record));
  }
  return records;
}

/** Reports whether a run has failed, and asks whether to retry. */
export function hasFailed({ labels }: Version): boolean {
  return labels.run === "waiting" && (labels.question_kind ?? oldQuestionKind(labels.question)) === "failed";
}

/** Describes the error with which a step has ended. */
export function errorOf(record: Fields): string {
  const { classes, message } = Object(record.error);
  const kind = word(classes?.[0]).split(/[.:]/).at(-1);
  return [kind, word(message)].filter(Boolean).join(": ");
}
