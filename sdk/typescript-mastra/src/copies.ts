// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A document is the set of Mastra rows that one agent stores. A fork or a restore copies a document
// to another agent, but its rows still contain the ids of the original. The id of a document comes
// from the name of its agent, so these functions rewrite the ids in a copy when it is loaded.

import type { ObservationalMemoryRecord, StorageMessageType, StorageWorkflowRun } from "@mastra/core/storage";
import { textOfSegment } from "hawserdb/adapter";
import { renameNestedRuns } from "./compat.js";
import type { Row } from "./row.js";

/** Returns the id of the thread, resource or run for which a row was originally written. */
export function storedId([table, key, value]: Row): string {
  if (table === "messages") return (value as StorageMessageType).thread_id;
  return table === "workflows" ? (value as StorageWorkflowRun).run_id : key;
}

/**
 * Rewrites the ids in a copied row, so that the row belongs to the thread, resource or run `id`.
 */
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
 * Returns the id that a message or an observation record gets when its document is copied. Mastra
 * looks both up by id alone, so the new id must differ from the original id. The new id includes
 * the id of the copied document, because the indexes have no entries for a copy.
 */
function copyId(document: string, id: string): string {
  return `copy:${encodeURIComponent(document.toWellFormed())}:${id}`;
}

/**
 * Extracts the document id from an id that `copyId` has made. Returns `undefined` for any other id.
 */
export function documentOf(id: string): string | undefined {
  const document = /^copy:([^:]+):/.exec(id)?.[1];
  return document && textOfSegment(document);
}

/**
 * Rewrites the ids in a copied observation record, so that the record belongs to `owner`. `owner`
 * has the form "thread:ID" or "resource:ID".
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
