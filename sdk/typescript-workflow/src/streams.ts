// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A stream is stored as a series of pages, so that the cost of a write does not grow with the
// stream. Each page is stored in an agent that is named after the index of the page's first chunk.
// A page has one row per chunk, and a null row marks the end of the stream.
//
// The runtime encrypts streamed values, but not byte streams. A World cannot tell the two apart, so
// it encrypts all chunks of an encrypted run.

import { createHash } from "node:crypto";
import { WorkflowRunNotFoundError } from "@workflow/errors";
import type { Streamer } from "@workflow/world";
import type { Hawser, Watch } from "hawserdb";
import { Recent, Remembered } from "hawserdb/adapter";
import { Lines, nameOf, Rows } from "hawserdb/records";
import type { Catalog } from "./catalog.js";
import { healthCheck } from "./compat.js";
import { currentDelivery, currentStepId } from "./delivery.js";
import { isOutage, pause } from "./errors.js";
import { Family, ownerOf, runInName } from "./family.js";
import type { Keys, Sealed } from "./keys.js";
import { expiringWith } from "./metadata.js";

const renewalsAtOnce = 8;
const minSilence = 1000; // ms without a chunk after which a reader checks whether the run has ended
const maxSilence = 4000; // the interval of these checks doubles up to this time

type Chunk = Uint8Array | Sealed;
type Page = (Chunk | null)[];

/** The secrets with which streams are encrypted. */
export interface Encryption {
  keys: Keys;
  /** Returns the id of a run's secret, or `undefined` if the run is not encrypted. */
  keyIdOfRun(runId: string): Promise<string | undefined>;
}

const isSealed = (chunk: Chunk): chunk is Sealed => "keyId" in chunk;
const sizeOf = (chunk: Chunk | null) => (chunk ? (isSealed(chunk) ? chunk.data : chunk).length : 0);

/**
 * Reports whether a page is full. A full page never changes, and the next chunk begins the next
 * page.
 */
const isFull = (page: Page) => page.at(-1) !== null && page.reduce((size, chunk) => size + 16 + sizeOf(chunk), 0) >= 32 << 10;

/**
 * Returns the name prefix of the agents that store a stream's pages. If the stream's name is too
 * long to append a page index, the prefix contains a hash of the name instead.
 */
function pagesOf(prefix: string, name: string): string {
  const plain = nameOf(prefix, name);
  return Buffer.byteLength(plain) <= 490 ? plain : `${prefix}/%-${createHash("sha256").update(plain).digest("hex").slice(0, 32)}`;
}

class Stream extends Remembered {
  readonly #hawser: Hawser;
  readonly prefix: string;
  /** The secret of the stream's run, once it has been looked up. */
  secret: { keyId: string | undefined } | undefined;
  #last: number | undefined; // the index at which the stream's last page begins, as far as this object knows

  constructor(hawser: Hawser, prefix: string) {
    super();
    this.#hawser = hawser;
    this.prefix = prefix;
  }

  get #pages(): Rows<Page[number]> {
    return new Rows(this.#hawser, this.prefix);
  }

  /**
   * Finds the page that contains the chunk at `index`, by default the last page. Returns the index
   * of that page's first chunk.
   */
  async pageOf(index = Number.POSITIVE_INFINITY): Promise<number> {
    const firsts = (await this.#pages.list()).map(({ name }) => Number(name.slice(this.prefix.length + 1)));
    return firsts.reduce((best, first) => (first <= index ? Math.max(best, first) : best), 0);
  }

  /**
   * Reads the page that begins at the chunk index `first`. Returns its chunks from `index` on, and
   * the position at which reading continues.
   */
  async read(first: number, index = first) {
    const page = await this.#pages.read(String(first));
    const [done, more] = [page.at(-1) === null, isFull(page)];
    const chunks = page.filter((chunk) => chunk !== null);
    return {
      chunks: chunks.slice(index - first),
      done,
      more,
      end: first + chunks.length,
      next: more ? first + page.length : first,
    };
  }

  /**
   * Appends the chunks that `encode` returns atomically, unless the stream is closed. `begin` is
   * called before the first chunk is saved.
   */
  append(encode: () => Promise<Page>, labels: Record<string, string>, begin: () => Promise<void>): Promise<void> {
    return this.inTurn(async () => {
      const chunks = await encode();
      this.#last ??= await this.pageOf();
      for (let first = -1; first !== this.#last;) {
        first = this.#last;
        await new Rows<Page[number]>(this.#hawser, this.prefix, () => labels).change(String(first), async (page) => {
          if (first === 0 && page.length === 0) await begin();
          if (isFull(page)) this.#last = first + page.length;
          return isFull(page) || page.at(-1) === null ? page : [...page, ...chunks];
        });
      }
    });
  }
}

/**
 * Saves the agents of a run's streams again, so that their age for expiry counts from now. It is
 * called just before the run ends.
 */
export async function renewStreams(hawser: Hawser, prefix: string, runId: string): Promise<void> {
  const names = new Rows<string>(hawser, `${prefix}/streams`);
  const streams = await names.read(runId);
  if (streams.length === 0) return;
  const agents = [names.nameOf(runId)];
  for (const stream of streams) {
    for (const { name } of await new Rows(hawser, pagesOf(`${prefix}/chunks`, stream)).list()) agents.push(name);
  }
  const labels = expiringWith(prefix, runId);
  const renew = (name: string) =>
    new Lines(hawser, name).change(
      (lines) => (lines.length > 0 ? lines : undefined),
      () => labels,
    );
  while (agents.length > 0) await Promise.all(agents.splice(0, renewalsAtOnce).map(renew));
}

/** Waits for the next save of a stream, or until `hasEnded` returns true. It reports whether the stream has ended. */
async function awaitSaveOrEnd(saves: Watch, hasEnded: () => Promise<boolean>): Promise<boolean> {
  const stop = new AbortController();
  const skipOutage = (error: unknown) => (isOutage(error) ? false : Promise.reject(error));
  async function poll(): Promise<boolean> {
    for (let silence = minSilence; ; silence = Math.min(2 * silence, maxSilence)) {
      await pause(silence, stop.signal);
      if (stop.signal.aborted) return false;
      if (await hasEnded().catch(skipOutage)) return true;
    }
  }
  return Promise.race([saves.next().then(() => false), poll()]).finally(() => stop.abort());
}

/** Returns the streams below a prefix. Their readers end when the signal aborts. */
export function createStreams(
  hawser: Hawser,
  prefix: string,
  catalog: Catalog,
  encryption: Encryption,
  signal: AbortSignal,
): Streamer["streams"] {
  const { keys, keyIdOfRun } = encryption;
  const names = new Rows<string>(hawser, `${prefix}/streams`);
  const recent = new Recent((pages) => new Stream(hawser, pages));
  const streamOf = (name: string) => recent.get(pagesOf(`${prefix}/chunks`, name));
  const opened = (name: string, chunk: Chunk) => (isSealed(chunk) ? keys.open(name, chunk) : chunk);

  async function append(runId: string, name: string, chunks: (string | Uint8Array | null)[]): Promise<void> {
    const stream = streamOf(name);
    async function encode(): Promise<Page> {
      stream.secret ??= { keyId: name.startsWith(healthCheck) ? undefined : await keyIdOfRun(runId) };
      const { keyId } = stream.secret;
      const plain = chunks.map((chunk) => (typeof chunk === "string" ? new TextEncoder().encode(chunk) : chunk));
      return plain.map((chunk) => (chunk && keyId ? keys.seal(name, keyId, chunk) : chunk));
    }
    const labels = expiringWith(prefix, runId);
    const register = () =>
      new Rows<string>(hawser, `${prefix}/streams`, () => labels).change(runId, (known) => [...new Set([...known, name])]);
    const saved = stream.append(encode, labels, register);
    if (ownerOf(runId, name)) currentDelivery()?.trackWrite(saved);
    await saved;
  }

  /** Returns a function that reports whether a stream has ended with its run. Call it before reading the last chunks. */
  function endOf(runId: string, name: string): () => Promise<boolean> {
    const owner = ownerOf(runId, name);
    if (!owner) return async () => false;
    const family = new Family(hawser, prefix, catalog, owner);
    const reader = currentDelivery()?.runId;
    return async () => (await family.hasEnded(reader)) || (owner === runInName(name) && family.isGone(reader));
  }

  /** Throws if neither a stream of `getWritable()` nor its run exists. An end would look like a run without output. */
  async function checkExists(name: string): Promise<void> {
    const runId = runInName(name);
    if (!runId || !(await new Family(hawser, prefix, catalog, runId).isGone(currentDelivery()?.runId))) return;
    const { end, done } = await lastPage(name);
    if (end === 0 && !done) throw new WorkflowRunNotFoundError(runId);
  }

  const lastPage = async (name: string) => streamOf(name).read(await streamOf(name).pageOf());

  async function getInfo(runId: string, name: string) {
    const { end, done } = await lastPage(name);
    if (done || !(await endOf(runId, name)())) return { tailIndex: end - 1, done };
    return { tailIndex: (await lastPage(name)).end - 1, done: true };
  }
  return {
    write: (runId, name, chunk) => append(runId, name, [chunk]),
    writeMulti: append,
    close: (runId, name) => append(runId, name, [null]),
    list: (runId) => names.read(runId),
    getInfo,
    async getChunks(runId, name, { cursor, limit = 100 } = {}) {
      const { done } = await getInfo(runId, name);
      const from = Number(cursor ?? 0);
      const chunks: Chunk[] = [];
      let found = { next: await streamOf(name).pageOf(from), more: true };
      while (found.more && chunks.length <= limit) {
        const page = await streamOf(name).read(found.next, Math.max(from, found.next));
        chunks.push(...page.chunks);
        found = page;
      }
      const data = chunks.slice(0, limit).map((chunk, i) => ({ index: from + i, data: opened(name, chunk) }));
      const hasMore = chunks.length > limit;
      return {
        data,
        hasMore,
        cursor: hasMore ? String(from + limit) : null,
        done,
      };
    },
    async get(runId, name, start = 0) {
      await checkExists(name);
      const stream = streamOf(name);
      let index = start < 0 ? Math.max((await lastPage(name)).end + start, 0) : start;
      let first = await stream.pageOf(index);
      const cancelled = new AbortController();
      const [delivery, stepId] = [currentDelivery(), currentStepId()];
      const hasEnded = endOf(runId, name);
      let isOver = false;
      let saves: Watch | undefined;
      async function pull(reader: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
        while (!cancelled.signal.aborted) {
          const { chunks, done, more, end, next } = await stream.read(first, index);
          [first, index] = [next, Math.max(index, end)];
          for (const chunk of chunks) reader.enqueue(opened(name, chunk));
          if (done || (isOver && !more)) {
            cancelled.abort();
            return reader.close();
          }
          if (chunks.length > 0) return;
          if (more) continue;
          signal.throwIfAborted();
          if (saves) isOver = await awaitSaveOrEnd(saves, hasEnded).finally(delivery?.beginWait(runId, stepId));
          else saves = await hawser.watch({ prefix: stream.prefix, signal: AbortSignal.any([signal, cancelled.signal]) });
        }
      }
      return new ReadableStream({
        pull: (reader) =>
          pull(reader).catch((error) => {
            cancelled.abort();
            throw error;
          }),
        cancel: () => cancelled.abort(),
      });
    },
  };
}
