// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Recognizes the stored questions of releases up to 0.3.0, which have no kinds. Never change or add a
// text for a current message.

/** Returns the label `question_kind` for such a label `question`, if the run has failed. */
export function oldQuestionKind(question = ""): string | undefined {
  if (/(^| \| )The run was set aside: /.test(question)) return "crashed";
  return /(^| \| )The run has failed: /.test(question) ? "failed" : undefined;
}
