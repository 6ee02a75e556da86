// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// This package reuses Mastra's in-memory stores, which implement Mastra's rules for filtering,
// paging and merging. A document is the part of the in-memory database that one agent stores. To
// make a change, the package loads a document, runs an in-memory store on it, and saves the
// document. It retries after a conflict.

import { InMemoryDB } from "@mastra/core/storage";
import { hasCode } from "hawserdb";
import { Rows, type RowsOf } from "hawserdb/records";
import { adopt, documentOf, storedId } from "./copies.js";
import { type Row, tables } from "./row.js";

/** Adds rows to a database. */
export function fill(rows: Row[], db = new InMemoryDB()): InMemoryDB {
  for (const [table, key, value] of rows) (db[table] as Map<string, unknown>).set(key, value);
  return db;
}

/**
 * Stores documents in the agents below a prefix. A document holds the Mastra rows of one id, such
 * as a thread with its messages.
 */
export class Documents extends Rows<Row> {
  /** Returns the current contents of a document as an in-memory database. */
  async load(id: string): Promise<InMemoryDB> {
    return fill((await this.read(id)).map((row) => adopt(row, id)));
  }

  /**
   * Loads the documents with these ids into one database, omitting the rows that `keep` rejects.
   */
  loadAll(ids: string[], keep: (row: Row) => boolean = () => true): Promise<InMemoryDB> {
    return this.#loadAgents(new Map(ids.map((id) => [this.nameOf(id), id])), keep);
  }

  /**
   * Like `loadAll`, but takes agents that `list` returned. It skips an agent whose document id
   * cannot be determined.
   */
  loadListed(agents: RowsOf[], keep: (row: Row) => boolean): Promise<InMemoryDB> {
    return this.#loadAgents(new Map(agents.map(({ name }) => [name, undefined])), keep);
  }

  async #loadAgents(ids: Map<string, string | undefined>, keep: (row: Row) => boolean): Promise<InMemoryDB> {
    const db = new InMemoryDB();
    for await (const [name, rows] of this.readNamed([...ids.keys()])) {
      const id = ids.get(name) ?? this.idOf(name, rows[0] && storedId(rows[0]));
      if (!id) continue;
      const own = rows.filter(keep).map((row) => adopt(row, id));
      fill(own, db);
    }
    return db;
  }

  /** Changes a document atomically, and returns the result of `work`, which may be called more than once. */
  async update<T>(id: string, work: (db: InMemoryDB) => Promise<T>, tags?: () => string[] | undefined): Promise<T> {
    let result: T | undefined;
    const edit = async (rows: Row[]) => {
      const db = fill(rows.map((row) => adopt(row, id)));
      result = await work(db);
      return tables.flatMap((table) => Array.from<[string, unknown], Row>(db[table], (entry) => [table, ...entry]));
    };
    await this.change(id, edit, tags);
    return result as T;
  }
}

/**
 * A secondary index that maps keys to document ids. An index entry is added before the document is
 * saved, and is removed only after the document has lost the key. A crash can therefore leave a
 * stale entry, which readers ignore.
 */
export class Index extends Rows<string> {
  /**
   * Adds index entries from each of these keys to a document id. `beforeAdd` is called with each
   * key whose entry does not exist yet.
   */
  async add(keys: Iterable<string>, document: string, beforeAdd?: (key: string) => Promise<void>): Promise<void> {
    await inGroups(keys, (key) =>
      this.change(key, async (found) => {
        if (found.includes(document)) return found;
        await beforeAdd?.(key);
        return [...found, document];
      }),
    );
  }

  /** Removes the index entries from these keys to a document id. */
  async remove(keys: Iterable<string>, document: string): Promise<void> {
    await inGroups(keys, (key) => this.change(key, (found) => found.filter((other) => other !== document)));
  }

  /** Returns the ids of the documents that are indexed under any of these keys. */
  async find(keys: Iterable<string>): Promise<string[]> {
    const wanted = [...keys].filter(Boolean);
    const found = [wanted.flatMap((key) => documentOf(key) ?? [])];
    for await (const documents of this.readAll(wanted.map((key) => this.nameOf(key)))) found.push(documents);
    return [...new Set(found.flat())];
  }
}

/** Ignores the error of a reader that cannot add the index entries of an undeleted or restored document. */
export function unlessReadOnly(error: unknown): void {
  if (!hasCode(error, "permission_denied", "storage_full")) throw error;
}

async function inGroups(keys: Iterable<string>, work: (key: string) => Promise<void>): Promise<void> {
  const all = [...keys];
  while (all.length > 0) await Promise.all(all.splice(0, 32).map(work));
}
