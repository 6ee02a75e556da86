// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Converts a chat's output to the response that `useChat` reads.

import { createUIMessageStreamResponse, type UIMessageChunk } from "ai";
import { type Agent, HawserError, hasCode, type StreamEvent, type Version } from "hawserdb";
import { effectStatus, isInInbox, sleep } from "hawserdb/adapter";
import {
  answerId,
  type Input,
  labelNames,
  newestRequest,
  noSpaceId,
  type Piece,
  plain,
  type State,
  type Ticket,
} from "./format.js";
import { Page } from "./page.js";

const pollInterval = 1000; // ms without output after which a reader checks the chat's versions
const maxAbsences = 3; // polls without a trace of a request, after which it counts as dropped

/** A request that waits in the inbox, with the number of its message. */
export type Queued = Input & Ticket & { number: number };

/** The output that a response consists of, as of the version `agent.head`. */
export interface Output {
  /** The saved chunks of the newest answer. */
  chunks?: UIMessageChunk[];
  /** The request that continues `chunks`. */
  open?: Ticket | undefined;
  queued: Queued[];
}

/** Returns a response that ends when the last request is answered and saved. */
export function respondWith(agent: Agent, output: Output): Response {
  const closing = new AbortController();
  const chunks = chunksOf(agent, output, closing.signal);
  const stream = new ReadableStream<UIMessageChunk>({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (closing.signal.aborted) return;
      if (done) controller.close();
      else controller.enqueue(value);
    },
    async cancel() {
      closing.abort();
      await chunks.return();
    },
  });
  return createUIMessageStreamResponse({ stream, keepAliveMs: 15_000 });
}

async function* chunksOf(agent: Agent, output: Output, signal: AbortSignal): AsyncGenerator<UIMessageChunk, void> {
  const { chunks = [], open, queued } = output;
  const requests: (Ticket | Queued)[] = open ? [open, ...queued] : queued;
  // useChat stops reading at an error, so only the last answer may have one.
  yield* chunks.filter(({ type }) => type !== "error" || requests.length === 0);
  for (const request of requests) {
    // An early start keeps the answer next to its question, even if the user sends again before a worker begins.
    if ("message" in request) yield { type: "start", messageId: answerId(request.message) };
    const reader = new Reader(agent, request, request === open ? newestRequest(chunks).length : 0);
    for await (const chunk of reader.read(signal)) if (chunk.type !== "error" || request === requests.at(-1)) yield chunk;
    if (signal.aborted) return;
  }
}

/** Reads the output of one request from the chat's stream, and from its versions if the stream is full or has expired. */
class Reader {
  readonly #agent: Agent;
  readonly #request: Ticket | Queued;
  readonly #page: Page;
  /** The newest version whose chunks the page has got from the state. Earlier pieces are skipped. */
  #base: number;
  /** The newest version of the chat at the last poll. */
  #polled = 0;
  /** The pieces of an incomplete chunk. */
  #json = "";
  /** Whether the stream has had no piece of the request during this poll interval. */
  #isIdle = true;
  /** The number of consecutive polls at which the request was neither in the inbox nor begun. */
  #absences = 0;

  constructor(agent: Agent, request: Ticket | Queued, savedChunks: number) {
    this.#agent = agent;
    this.#request = request;
    this.#page = new Page(savedChunks);
    this.#base = agent.head;
  }

  /** Yields the chunks until the request is answered and saved, or the signal aborts. */
  async *read(closed: AbortSignal): AsyncGenerator<UIMessageChunk, void> {
    const ending = new AbortController();
    const signal = AbortSignal.any([closed, ending.signal]);
    const stream = events(this.#agent, this.#request.after, signal);
    const nextEvent = () => handled(stream.next());
    const nextTick = () => sleep(pollInterval, signal).catch(() => {});
    let [event, tick] = [nextEvent(), nextTick()];
    try {
      while (!this.#page.isDone && !signal.aborted) {
        const next = await Promise.race([event, tick]);
        if (next?.done || signal.aborted) return;
        if (next) {
          event = nextEvent();
          yield* await this.#handle(next.value);
        } else {
          if (this.#isIdle) yield* await this.#poll().catch(skipOutage);
          this.#isIdle = true;
          tick = nextTick();
        }
      }
    } finally {
      ending.abort();
      await stream.return(undefined);
    }
  }

  async #handle(event: StreamEvent): Promise<UIMessageChunk[]> {
    switch (event.type) {
      case "chunk":
        return this.#add(event.value as Piece);
      case "commit":
        return this.#page.commit();
      case "reset":
        this.#json = "";
        return this.#page.reset();
      case "end":
        return this.#fail(`the chat has ended: ${event.reason}`);
      default:
        return [];
    }
  }

  async #add(piece: Piece): Promise<UIMessageChunk[]> {
    if (piece.request !== this.#request.id || piece.base < this.#base) return [];
    this.#isIdle = false;
    // The worker has saved chunks without streaming them.
    const missed = (piece.saved ?? 0) > this.#page.saved ? await this.#catchUp(await this.#newestVersion()) : [];
    if (piece.base < this.#base) return missed;
    this.#json += piece.json;
    if (piece.more) return missed;
    const chunk: UIMessageChunk = JSON.parse(this.#json);
    this.#json = "";
    return [...missed, ...this.#page.add(chunk)];
  }

  /** Returns the saved chunks that the stream has not delivered, or else the reason why the chat cannot continue. */
  async #poll(): Promise<UIMessageChunk[]> {
    const { version: head } = await this.#agent.show();
    if (!head) return [];
    const { labels } = head;
    if (head.version !== this.#polled) {
      const missed = await this.#catchUp(labels[labelNames.request] === this.#request.id ? head : await this.#newestVersion());
      this.#polled = head.version;
      if (missed.length > 0) return missed;
    } else if ((await effectStatus(this.#agent, noSpaceId(head.version))) !== "not begun") {
      return this.#fail("the chat cannot be saved, and continues when there is space again; reload it later");
    }
    this.#absences = (await this.#isAbsent()) ? this.#absences + 1 : 0;
    if (this.#absences >= maxAbsences)
      return this.#fail("an operator has dropped the request; reload the chat, and send it again");
    return this.#page.notify(labelNames.unknown in labels ? labels[labelNames.question] : undefined);
  }

  /** Reports whether the request has left the inbox, although no worker has saved it. */
  async #isAbsent(): Promise<boolean> {
    const request = this.#request;
    if (!("number" in request) || this.#page.saved > 0) return false;
    // One save consumes the message and labels its version, so the inbox must be read first.
    return !(await isInInbox(this.#agent, request.number)) && !(await this.#newestVersion());
  }

  /** Returns the newest version that answers the request. */
  async #newestVersion(): Promise<Version | undefined> {
    for await (const version of this.#agent.versions({ labels: { [labelNames.request]: this.#request.id }, limit: 1 }))
      return version;
    return undefined;
  }

  /** Returns the chunks of a version that the page lacks. */
  async #catchUp(version: Version | undefined): Promise<UIMessageChunk[]> {
    if (!version) return [];
    const refusal = version.labels[labelNames.refusal];
    if (refusal) return this.#fail(refusal);
    if (Number(version.labels[labelNames.chunks]) <= this.#page.saved) return [];
    const { chunks } = await this.#agent.load<State>({ version: version.version });
    this.#base = version.version;
    this.#json = "";
    return this.#page.catchUp(plain(newestRequest(chunks)));
  }

  #fail(errorText: string): UIMessageChunk[] {
    const chunks = this.#page.notify(undefined);
    this.#page.isDone = true;
    return [...chunks, { type: "error", errorText }];
  }
}

/** Ignores the error of a poll if the next poll or the stream will report what has happened. */
function skipOutage(error: unknown): UIMessageChunk[] {
  if (error instanceof HawserError && (error.retry !== "never" || hasCode(error, "not_found"))) return [];
  throw error;
}

/** Returns a promise whose rejection does not end the process while the reader awaits something else. */
function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {});
  return promise;
}

/** Yields the events after a position, or from the oldest event if the position has expired. */
async function* events(agent: Agent, after: string | undefined, signal: AbortSignal): AsyncGenerator<StreamEvent> {
  let hasStarted = false;
  try {
    for await (const event of agent.followStream({ after, signal })) {
      hasStarted = true;
      yield event;
    }
  } catch (error) {
    if (hasStarted || !hasCode(error, "compacted")) throw error;
    yield* agent.followStream({ signal });
  }
}
