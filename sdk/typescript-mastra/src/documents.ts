// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Mastra's in-memory stores hold its rules for filters, pages and merges. A document is the part of their database
// that one agent keeps. A change loads a document, has such a store work on it, and saves it if no other process was first.

import { InMemoryDB } from "@mastra/core/storage";
import { Rows } from "hawserdb/records";

const tables = ["threads", "messages", "resources", "workflows", "observationalMemory"] as const;

/** An entry of a map of the database. */
export type Row = [table: (typeof tables)[number], key: string, value: unknown];

/** Adds rows to a database. */
export function fill(rows: Row[], db = new InMemoryDB()): InMemoryDB {
  for (const [table, key, value] of rows) (db[table] as Map<string, unknown>).set(key, value);
  return db;
}

/** Documents below a prefix. */
export class Documents extends Rows<Row> {
  /** Returns the newest document. */
  async load(id: string): Promise<InMemoryDB> {
    return fill(await this.read(id));
  }

  /** Returns one database with the rows that `keep` accepts, of the agents with these names. */
  async loadAll(names: string[], keep: (row: Row) => boolean = () => true): Promise<InMemoryDB> {
    const db = new InMemoryDB();
    for await (const rows of this.readAll([...new Set(names)])) fill(rows.filter(keep), db);
    return db;
  }

  /** Changes a document atomically, and returns the result of `work`, which may be called more than once. */
  async update<T>(id: string, work: (db: InMemoryDB) => Promise<T>): Promise<T> {
    let result: T | undefined;
    await this.change(id, async (rows) => {
      const db = fill(rows);
      result = await work(db);
      return tables.flatMap((table) => Array.from<[string, unknown], Row>(db[table], (entry) => [table, ...entry]));
    });
    return result as T;
  }
}

/**
 * Finds documents by something in them. An entry is added before its document is saved, and removed afterwards.
 * So a crash can leave an entry too many, which readers ignore.
 */
export class Index extends Rows<string> {
  /** Notes that a document has these keys. */
  async add(keys: Iterable<string>, document: string): Promise<void> {
    await inGroups(keys, (key) => this.change(key, (found) => [...new Set([...found, document])]));
  }

  /** Notes that a document has lost these keys. */
  async remove(keys: Iterable<string>, document: string): Promise<void> {
    await inGroups(keys, (key) => this.change(key, (found) => found.filter((other) => other !== document)));
  }

  /** Returns the documents that have one of these keys. */
  async find(keys: Iterable<string>): Promise<string[]> {
    const found: string[][] = [];
    for await (const documents of this.readAll([...keys].filter(Boolean).map((key) => this.nameOf(key)))) found.push(documents);
    return [...new Set(found.flat())];
  }
}

async function inGroups(keys: Iterable<string>, work: (key: string) => Promise<void>): Promise<void> {
  const all = [...keys];
  while (all.length > 0) await Promise.all(all.splice(0, 32).map(work));
}
