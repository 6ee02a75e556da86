// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Recognizes the errors of a node that is too old for a request. The Python package has the same rule.

/** The advice for such an error. */
export const upgradeAdvice = "If the nodes are older than this client, upgrade all nodes before their clients";

// A node rejects an unknown parameter, header or JSON field as invalid, without a reason code.
const unknownName = /(unknown query|has no) parameter "|(not accept the|takes no) header |: unknown field "/;

/** Reports whether an error shows that the node lacks a route, a name or a feature level. */
export function mayNeedUpgrade(code: string, reasonCode: string | undefined, detail: string): boolean {
  if (code === "invalid") return unknownName.test(detail);
  return code === "unimplemented" || reasonCode === "feature_level";
}
