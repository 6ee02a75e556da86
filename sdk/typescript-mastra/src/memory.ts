// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { InMemoryDB, InMemoryMemory, type MemoryStorage, type StorageMessageType } from "@mastra/core/storage";
import type { Hawser } from "hawserdb";
import { Documents, Index, unlessReadOnly } from "./documents.js";
import { Observations } from "./observations.js";
import { RecheckMarks } from "./recheck.js";
import { ResourceTags } from "./resource-tags.js";
import type { Row } from "./row.js";

type Args<Method extends keyof MemoryStorage> = MemoryStorage[Method] extends (args: infer A) => unknown ? A : never;
type Work<T> = (store: MemoryStorage, db: InMemoryDB) => Promise<T>;

const over = (db: InMemoryDB): MemoryStorage => new InMemoryMemory({ db });
const without = (keys: Set<string>, others: Set<string>) => [...keys].filter((key) => !others.has(key));

/** Returns the ids by which the indexes find a thread. */
function keysOf({ threads, messages }: InMemoryDB) {
  const resources = [...threads.values(), ...messages.values()].flatMap((row) => row.resourceId || []);
  return { messages: new Set(messages.keys()), resources: new Set(resources) };
}

/** Returns the id of the only thread in a database, whose own row may be missing. */
function threadIdOf({ threads, messages }: InMemoryDB): string | undefined {
  return threads.keys().next().value ?? messages.values().next().value?.thread_id;
}

/** Threads, messages and working memory. A thread is an agent, together with its messages. */
export class HawserMemory extends Observations {
  override readonly supportsPartialThreadUpdate = true;
  override readonly supportsAtomicWorkingMemoryMerge = true;
  override readonly listThreadsPaginatesInMemory = true;
  readonly #threads: Documents;
  readonly #resources: Documents;
  readonly #byMessage: Index;
  readonly #byResource: Index;
  readonly #tags: ResourceTags;
  readonly #marks: RecheckMarks;

  constructor(hawser: Hawser, prefix: string) {
    super(hawser, prefix);
    this.#threads = new Documents(hawser, `${prefix}/threads`, () => ({ "conversation.kind": "mastra" }));
    this.#resources = new Documents(hawser, `${prefix}/resources`);
    this.#byMessage = new Index(hawser, `${prefix}/index/messages`);
    this.#byResource = new Index(hawser, `${prefix}/index/resources`);
    this.#tags = new ResourceTags(hawser, `${prefix}/threads`);
    this.#marks = new RecheckMarks(hawser, prefix);
  }

  /** Changes a thread atomically, and updates the indexes. */
  async #change<T>(id: string, work: Work<T>): Promise<T> {
    let tags: string[] | undefined;
    const edit = async (db: InMemoryDB) => {
      const before = keysOf(db);
      const result = await work(over(db), db);
      const after = keysOf(db);
      // Indexes all messages of a thread whose resource entry was missing. That happens on the
      // first change of a copied or undeleted thread, which is in no index until then.
      const reindex = async (resource: string) => {
        if (before.resources.has(resource)) await this.#byMessage.add(after.messages, id);
      };
      await Promise.all([
        this.#byMessage.add(without(after.messages, before.messages), id),
        this.#byResource.add(after.resources, id, reindex),
      ]);
      const hasNewResource = without(after.resources, before.resources).length > 0;
      tags = hasNewResource ? await this.#tags.of(this.#threads.nameOf(id), after.resources) : undefined;
      return { result, before, after };
    };
    const { result, before, after } = await this.#threads.update(id, edit, () => tags);
    await this.#byMessage.remove(without(before.messages, after.messages), id);
    await this.#byResource.remove(without(before.resources, after.resources), id);
    return result;
  }

  /** Returns the ids of a resource's threads, and indexes those that were undeleted, restored or copied. */
  async #threadsOf(resource: string): Promise<string[]> {
    const [ids, tagged] = await Promise.all([this.#byResource.read(resource), this.#tags.find(resource)]);
    const indexed = new Set(ids.map((id) => this.#threads.nameOf(id)));
    for (const agent of tagged.filter(({ name }) => !indexed.has(name))) {
      const db = await this.#threads.loadListed([agent], () => true);
      const id = threadIdOf(db);
      const { messages, resources } = keysOf(db);
      if (!id || !resources.has(resource)) continue;
      ids.push(id);
      await this.#byResource.add([resource], id, () => this.#byMessage.add(messages, id)).catch(unlessReadOnly);
    }
    return ids;
  }

  /** Returns the ids of the threads that may contain these messages, and indexes those that an operator has restored. */
  async #threadsWith(messages: string[]): Promise<string[]> {
    if (messages.length === 0) return [];
    const restored: string[] = [];
    // The marks come first: if another process has removed a mark, the index has its messages.
    await this.#marks.drain(async (name) => {
      const db = await this.#threads.loadListed([{ name, labels: {} }], () => true);
      const id = threadIdOf(db);
      if (!id) return;
      if (messages.some((message) => db.messages.has(message))) restored.push(id);
      await this.#byMessage.add(db.messages.keys(), id);
    });
    return [...new Set([...restored, ...(await this.#byMessage.find(messages))])];
  }

  /**
   * Loads the given threads into one in-memory database, together with the threads that contain the
   * given messages.
   */
  async #load(threads: string[], messages: string[] = []): Promise<InMemoryDB> {
    const ids = [...new Set([...threads, ...(await this.#threadsWith(messages))])].filter(Boolean);
    if (ids.length === 1) return this.#threads.load(ids[0] as string); // `load` is cheaper than `loadAll`, because it transfers nothing if the thread is unchanged
    return this.#threads.loadAll(ids);
  }

  override async getThreadById(args: Args<"getThreadById">) {
    return over(await this.#load([args.threadId])).getThreadById(args);
  }

  override saveThread(args: Args<"saveThread">) {
    return this.#change(args.thread.id, (store) => store.saveThread(args));
  }

  override updateThread(args: Args<"updateThread">) {
    return this.#change(args.id, (store) => store.updateThread(args));
  }

  override updateThreadMetadata(args: Args<"updateThreadMetadata">) {
    return this.#change(args.id, (store) => store.updateThreadMetadata(args));
  }

  override updateThreadResourceId(args: Args<"updateThreadResourceId">) {
    return this.#change(args.threadId, (store) => store.updateThreadResourceId(args));
  }

  override deleteThread(args: Args<"deleteThread">) {
    return this.#change(args.threadId, (store) => store.deleteThread(args));
  }

  override async listThreads(args: Args<"listThreads">) {
    const isThread = ([table]: Row) => table === "threads";
    const db = args.filter?.resourceId
      ? await this.#threads.loadAll(await this.#threadsOf(args.filter.resourceId), isThread)
      : await this.#threads.loadListed(await this.#threads.list(), isThread);
    return over(db).listThreads(args);
  }

  override async copyThread(args: Args<"copyThread">) {
    const { sourceThreadId } = args;
    const newThreadId = args.newThreadId || crypto.randomUUID();
    const source = await this.#load([sourceThreadId]);
    const copy = await over(source).copyThread({ ...args, newThreadId });
    await over(source).deleteThread({ threadId: sourceThreadId }); // remove the source from this in-memory database, so that only the copy remains
    return this.#change(newThreadId, async (_, db) => {
      if (db.threads.size > 0) throw new Error(`Thread with id ${newThreadId} already exists`);
      db.threads.set(newThreadId, copy.thread);
      for (const [id, message] of source.messages) db.messages.set(id, message);
      return copy;
    });
  }

  override async listMessages(args: Args<"listMessages">) {
    return over(
      await this.#load(
        [args.threadId].flat(),
        args.include?.map(({ id }) => id),
      ),
    ).listMessages(args);
  }

  override async listMessagesByResourceId(args: Args<"listMessagesByResourceId">) {
    return over(await this.#load(await this.#threadsOf(args.resourceId))).listMessagesByResourceId(args);
  }

  override async listMessagesById(args: Args<"listMessagesById">) {
    return over(await this.#load([], args.messageIds)).listMessagesById(args);
  }

  override async saveMessages(args: Args<"saveMessages">) {
    const invalid = args.messages.find((message) => !message.threadId || !message.id);
    if (invalid) throw new TypeError(`message ${JSON.stringify(invalid.id)} requires an id and a threadId`);
    const checked = new InMemoryDB();
    const saved = await over(checked).saveMessages(args); // validate first, so that a rejected message changes no thread
    await this.#put([...checked.messages.values()]);
    return saved;
  }

  /** Saves messages in their threads, and then removes them from any other thread that has them. */
  async #put(messages: StorageMessageType[]): Promise<void> {
    for (const [threadId, rows] of Map.groupBy(messages, (message) => message.thread_id)) {
      const ids = rows.map(({ id }) => id);
      const others = (await this.#threadsWith(ids)).filter((other) => other !== threadId);
      await this.#change(threadId, async (_, db) => {
        for (const row of rows) db.messages.set(row.id, row);
        for (const thread of db.threads.values()) thread.updatedAt = new Date();
      });
      for (const other of others) await this.#change(other, async (_, db) => ids.map((id) => db.messages.delete(id)));
    }
  }

  override async updateMessages(args: Args<"updateMessages">) {
    const updated = [];
    const moved: StorageMessageType[] = [];
    for (const threadId of await this.#threadsWith(args.messages.map(({ id }) => id))) {
      const [messages, leaving] = await this.#change(threadId, async (store, db) => {
        const before = new Map(Array.from(db.messages, ([id, row]) => [id, { ...row }]));
        const messages = await store.updateMessages(args);
        const leaving = [...db.messages.values()].filter((row) => row.thread_id !== threadId);
        for (const { id } of leaving) db.messages.set(id, before.get(id) as StorageMessageType); // keep the message until it is saved in its new thread
        return [messages, leaving] as const;
      });
      updated.push(...messages);
      moved.push(...leaving);
    }
    await this.#put(moved);
    const place = new Map(args.messages.map(({ id }, i) => [id, i]));
    return updated.sort((a, b) => Number(place.get(a.id)) - Number(place.get(b.id)));
  }

  override async deleteMessages(ids: string[]): Promise<void> {
    for (const threadId of await this.#threadsWith(ids)) await this.#change(threadId, (store) => store.deleteMessages(ids));
  }

  override async getResourceById(args: Args<"getResourceById">) {
    return over(await this.#resources.load(args.resourceId)).getResourceById(args);
  }

  override saveResource(args: Args<"saveResource">) {
    return this.#resources.update(args.resource.id, (db) => over(db).saveResource(args));
  }

  override updateResource(args: Args<"updateResource">) {
    return this.#resources.update(args.resourceId, (db) => over(db).updateResource(args));
  }

  override mergeResourceWorkingMemory({ resourceId, merge }: Args<"mergeResourceWorkingMemory">) {
    return this.#resources.update(resourceId, (db) =>
      over(db).updateResource({ resourceId, workingMemory: merge(db.resources.get(resourceId)?.workingMemory) }),
    );
  }

  override async dangerouslyClearAll(): Promise<void> {
    for (const rows of [this.#threads, this.#resources, this.#byMessage, this.#byResource]) await rows.clear();
    await this.#marks.drain(async () => {});
    await this.clearObservations();
  }
}
