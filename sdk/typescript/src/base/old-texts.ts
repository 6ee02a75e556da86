// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Recognizes the errors of nodes up to 0.3.0, which send no `reason_code`. The texts are those of the
// releases, so never change or add one for a current message.

const reasons = [
  ["invalid", "would leave a gap after message", "sequence_gap"],
  ["invalid", 'no parameter "create"', "feature_level"],
] as const;

/** Returns the reason code of an old node's error if this package acts on it, or "". */
export function oldReasonCode(code: string, detail: string): string {
  return reasons.find(([known, text]) => known === code && detail.includes(text))?.[2] ?? "";
}
