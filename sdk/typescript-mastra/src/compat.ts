// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Every use of the private parts of Mastra.
//
// Tested with @mastra/core 1.85.0.
//
// Mastra cannot copy a run, and keeps the ids of nested runs under private keys of the snapshot.

/**
 * Renames, in place, the nested runs to which a snapshot refers. Otherwise, resuming a copy would
 * resume the original's nested runs.
 */
export function renameNestedRuns(value: unknown, rename: (id: string) => string, parent = "", isId = false): void {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return;
  for (const [key, item] of Object.entries(value)) {
    const holdsId =
      isId || key === "nestedRunId" || key === "foreachNestedRunIds" || (key === "runId" && parent === "__workflow_meta");
    if (holdsId && typeof item === "string") Object.assign(value, { [key]: rename(item) });
    else renameNestedRuns(item, rename, key, holdsId);
  }
}
