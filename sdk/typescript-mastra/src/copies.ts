// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A fork or a restore copies a document to another agent, with the ids of the original in its rows. The id of a
// document comes from the name of its agent, so these functions rewrite the rows of a copy when it is loaded.

import type { ObservationalMemoryRecord, StorageMessageType, StorageWorkflowRun } from "@mastra/core/storage";
import { textOfSegment } from "hawserdb/adapter";
import type { Row } from "./documents.js";

/** Returns the id of the document in which a row was written. */
export function storedId([table, key, value]: Row): string {
  if (table === "messages") return (value as StorageMessageType).thread_id;
  return table === "workflows" ? (value as StorageWorkflowRun).run_id : key;
}

/** Rewrites the ids in a row so that the row belongs to the document `id`. */
export function adopt(row: Row, id: string): Row {
  const [table, key, value] = row;
  const original = storedId(row);
  if (original === id) return row;
  switch (table) {
    case "threads":
    case "resources":
      return [table, id, { ...(value as object), id }];
    case "messages":
      return [table, copyId(id, key), { ...(value as object), id: copyId(id, key), thread_id: id }];
    case "observationalMemory":
      return [table, id, (value as ObservationalMemoryRecord[]).map((record) => adoptObservations(record, id))];
    case "workflows": {
      const run = value as StorageWorkflowRun;
      const snapshot = typeof run.snapshot === "string" ? JSON.parse(run.snapshot) : run.snapshot;
      renameNestedRuns(snapshot, (nested) => (nested === original ? id : `${id}-${nested}`));
      return [table, `${run.workflow_name}-${id}`, { ...run, run_id: id, snapshot: snapshot && { ...snapshot, runId: id } }];
    }
  }
}

/**
 * Returns the id of a message or an observation record in a copy. Mastra finds both by id alone, so the id must differ
 * from the original's. The id contains its document, because a copy has no index entries.
 */
function copyId(document: string, id: string): string {
  return `copy:${encodeURIComponent(document.toWellFormed())}:${id}`;
}

/** Returns the document in an id that `copyId` has made, or `undefined` for any other id. */
export function documentOf(id: string): string | undefined {
  const document = /^copy:([^:]+):/.exec(id)?.[1];
  return document && textOfSegment(document);
}

/**
 * Rewrites the ids in an observation record for its new owner. `owner` is "thread:" or "resource:",
 * followed by the id.
 */
function adoptObservations(record: ObservationalMemoryRecord, owner: string): ObservationalMemoryRecord {
  const id = owner.slice(owner.indexOf(":") + 1);
  const copy = { ...record, id: copyId(owner, record.id) };
  if (record.supersededBy) copy.supersededBy = copyId(owner, record.supersededBy);
  if (!owner.startsWith("thread:")) return { ...copy, scope: "resource", threadId: null, resourceId: id };
  const copied = (messages: string[]) => messages.map((message) => copyId(id, message));
  if (copy.observedMessageIds) copy.observedMessageIds = copied(copy.observedMessageIds);
  for (const chunk of copy.bufferedObservationChunks ?? []) chunk.messageIds &&= copied(chunk.messageIds);
  return { ...copy, scope: "thread", threadId: id };
}

/**
 * Renames, in place, the nested runs to which a snapshot refers. Otherwise, resuming a copy would
 * resume the original's nested runs.
 */
function renameNestedRuns(value: unknown, rename: (id: string) => string, parent = "", isId = false): void {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return;
  for (const [key, item] of Object.entries(value)) {
    const holdsId =
      isId || key === "nestedRunId" || key === "foreachNestedRunIds" || (key === "runId" && parent === "__workflow_meta");
    if (holdsId && typeof item === "string") Object.assign(value, { [key]: rename(item) });
    else renameNestedRuns(item, rename, key, holdsId);
  }
}
