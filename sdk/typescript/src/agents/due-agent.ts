// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The handle of a served agent, which reads only what its worker and its grant lack.

import { sha256 } from "../base/bytes.js";
import type { Version } from "../base/version.js";
import { isSearchable } from "../codec/save-cache.js";
import type { Encoded } from "../codec/state.js";
import { type InboxOptions, type LoadOptions, maxPage, Owned } from "../store/agent.js";
import type { Saving } from "../store/batch.js";
import type { StoreConnection } from "../store/handle.js";
import { answers, type Message } from "../store/message.js";
import type { Grant } from "../workers/due.js";
import { baseOf, type Kept } from "./kept-states.js";

/** The number of messages that come with a grant. A claim may end after one slow step. */
export const firstPage = 8;

/** A handle to a claimed due agent. */
export class DueAgent extends Owned {
  /** The oldest messages of the inbox, without a gap. */
  unread: Message[];
  /** Whether the last page of the inbox was full. */
  hasMoreMessages: boolean;
  /** The number of the newest message that `unread` has contained. */
  #lastRead: number;
  /** The number of messages that the claim has read. The next page is as long, so at most half of all are unused. */
  #readCount: number;
  readonly #grant: Grant;
  /** The state from the agent's last claim or vote in this worker, until the granted version is read. */
  #kept: Kept | undefined;

  constructor(db: StoreConnection, grant: Grant, kept: Kept | undefined) {
    super(db, grant.hold);
    this.unread = grant.messages;
    this.hasMoreMessages = grant.hasMoreMessages;
    this.#lastRead = grant.messages.at(-1)?.number ?? 0;
    this.#readCount = grant.messages.length;
    this.#grant = grant;
    this.#kept = kept;
  }

  /** The oldest known message that is not an answer. */
  get firstUnread(): Message | undefined {
    return this.unread.find(({ labels }) => !(answers in labels));
  }

  /** Reads the inbox up to its oldest message that is not an answer. */
  async readFirst(): Promise<void> {
    while (!this.firstUnread) {
      if ((await this.#readPage(0)).length === 0) return;
    }
  }

  /** Reads the messages that follow `unread`, and appends them to it. */
  async #readPage(ms: number, signal?: AbortSignal): Promise<Message[]> {
    const limit = Math.min(Math.max(this.#readCount, firstPage), maxPage);
    const page = await super.inbox(this.#lastRead, ms, { signal, limit });
    const added = page.filter(({ number }) => number > this.#lastRead); // a step may read twice at once
    this.unread = [...this.unread, ...added];
    this.hasMoreMessages = page.length === limit;
    this.#lastRead = added.at(-1)?.number ?? this.#lastRead;
    this.#readCount += added.length;
    return page;
  }

  override async inbox(after: number, ms: number, options: InboxOptions = {}): Promise<Message[]> {
    this.check();
    if (options.answers) return super.inbox(after, ms, options);
    const known = this.unread.filter(({ number }) => number > after);
    if (known.length > 0) return known;
    const isNextPage = after <= this.#lastRead && this.unread.length < 2 * maxPage;
    return isNextPage ? this.#readPage(ms, options.signal) : super.inbox(after, ms, options);
  }

  override keptWake(): undefined {
    return undefined; // the step uses up the wake time
  }

  override async read(options: LoadOptions<unknown> = {}): Promise<Encoded> {
    const { state, version, hold } = this.#grant;
    if (this.head !== version.version || options.version !== undefined || options.labels) return super.read(options);
    const kept = this.#kept;
    this.#kept = undefined;
    const base = await baseOf(kept);
    if (kept) this.cache.adopt(kept.cache);
    let data = base?.sha256 === version.sha256 ? base.data : undefined;
    if (!data && state && (await sha256(state)).toHex() === version.sha256) data = state;
    if (!data) return super.read(options, base);
    this.setBase(this.head, hold.seen, data, version.schema);
    return { data, type: version.content_type };
  }

  /** Allows the search also for a local node, because the first save of a claim may lack the layout of its base. */
  protected override maySearch(size: number): boolean {
    return isSearchable(size);
  }

  override async write(saving: Saving, overwrite = false): Promise<Version> {
    const version = await super.write(saving, overwrite);
    this.unread = this.unread.filter(({ number }) => !saving.consume?.includes(number));
    return version;
  }
}
