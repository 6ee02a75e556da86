// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { InMemoryDB, InMemoryMemory, MemoryStorage } from "@mastra/core/storage";
import type { Hawser } from "hawserdb";
import { documentOf } from "./copies.js";
import { Documents, Index, unlessReadOnly } from "./documents.js";

type Owner = { threadId: string | null; resourceId: string };
type Method = (...args: unknown[]) => Promise<unknown>;

// The methods of observational memory, grouped by how their first arguments identify the records.
const byOwner = [
  "getObservationalMemory",
  "getObservationalMemoryHistory",
  "initializeObservationalMemory",
  "insertObservationalMemoryRecord",
  "clearObservationalMemory",
] as const;
const byRecord = [
  "updateActiveObservations",
  "commitActiveObservations",
  "updateBufferedObservations",
  "appendBufferedObservations",
  "swapBufferedToActive",
  "createReflectionGeneration",
  "updateBufferedReflection",
  "swapBufferedReflectionToActive",
  "setReflectingFlag",
  "setObservingFlag",
  "setBufferingObservationFlag",
  "setBufferingReflectionFlag",
  "setPendingMessageTokens",
  "updateObservationalMemoryConfig",
] as const;

const idsOf = (db: InMemoryDB) => [...db.observationalMemory.values()].flat().map(({ id }) => id);

/**
 * Mastra's observational memory. One agent stores all generations of the observations of one thread
 * or resource.
 */
export abstract class Observations extends MemoryStorage {
  override readonly supportsObservationalMemory = true;
  override readonly supportsObservationalMemoryHistorySearch = true;
  readonly #records: Documents;
  readonly #byId: Index;

  constructor(hawser: Hawser, prefix: string) {
    super();
    this.#records = new Documents(hawser, `${prefix}/observations`);
    this.#byId = new Index(hawser, `${prefix}/index/observations`);
    const methods = this as unknown as Record<string, Method>;
    for (const method of byOwner) {
      methods[method] = (...args) => {
        const [first, second] = args;
        const { threadId, resourceId } = (
          first && typeof first === "object" ? first : { threadId: first, resourceId: second }
        ) as Owner;
        return this.#call(threadId ? `thread:${threadId}` : `resource:${resourceId}`, method, args);
      };
    }
    for (const method of byRecord) {
      methods[method] = async (...args) => {
        const first = args[0] as string | { id?: string; currentRecord?: { id: string } };
        const id = typeof first === "string" ? first : (first.currentRecord?.id ?? first.id);
        return this.#call((await this.#byId.read(id ?? "")).at(-1) ?? documentOf(id ?? ""), method, args);
      };
    }
  }

  /**
   * Atomically calls a method of Mastra's in-memory store on the observation records of `owner`,
   * which is a thread or a resource. If `owner` is undefined, the method runs on an empty database.
   */
  async #call(owner: string | undefined, method: keyof MemoryStorage, args: unknown[]): Promise<unknown> {
    const call = (db: InMemoryDB) => (new InMemoryMemory({ db })[method] as Method)(...args);
    if (!owner) return call(new InMemoryDB());
    // Collects the ids of the records in every attempt of the update, including attempts that hit a
    // conflict.
    const seen = new Set<string>();
    const { result, after } = await this.#records.update(owner, async (db) => {
      const before = idsOf(db);
      const result = await call(db);
      const after = idsOf(db);
      const added = after.filter((id) => !before.includes(id));
      await this.#byId.add(added, owner);
      for (const id of [...before, ...added]) seen.add(id);
      return { result, after };
    });
    const gone = [...seen].filter((id) => !after.includes(id));
    await this.#byId.remove(gone, owner);
    if (method === "getObservationalMemory" && result) {
      // An undeleted or restored record is in no index, and its reader may now change it by its id.
      await this.#byId.add([(result as { id: string }).id], owner).catch(unlessReadOnly);
    }
    return result;
  }

  protected async clearObservations(): Promise<void> {
    await this.#records.clear();
    await this.#byId.clear();
  }
}
