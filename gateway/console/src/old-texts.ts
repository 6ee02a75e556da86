// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Recognizes the texts of releases up to 0.3.0. Never change or add one for a current message.

/** Returns the label `question_kind` for the label `question` of an old worker, if the run has failed. */
export function oldQuestionKind(question = ""): string | undefined {
  if (/(^| \| )The run was set aside: /.test(question)) return "crashed";
  return /(^| \| )The run has failed: /.test(question) ? "failed" : undefined;
}

/** Returns those of an old node's notes that name a member whose status is missing. */
export function oldUnreported(notes: string[]): string[] {
  return notes.filter((note) => note.includes("did not report its status"));
}
