// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// What happens in the cluster, as it happens: server-sent events, read by fetch, because
// EventSource cannot show a token.

import { Problem, request } from "./api";

const silence = 15_000; // ms after which a node that says nothing is asked anew; it speaks more often
const pause = 1000; // ms until the next connection

/** Something that happened. */
export interface LiveEvent {
  kind: string;
  revision: number;
  time: string;
  namespace: string;
  /** The agent, lock or cut. */
  name: string;
  /** The version or message, or the first of several. */
  number?: number;
  last?: number;
  size?: number;
  instance?: string;
  reason?: string;
  txn?: string;
  effect?: string;
  health?: string;
}

/** What to follow. */
export interface Interest {
  namespace: string | undefined;
  prefix?: string;
  kinds?: readonly string[];
}

/**
 * Calls take with what happens, until the returned function is called. It calls missed where events
 * may be missing, also once at the beginning: then whatever is shown has to be read again.
 *
 * While the tab is hidden there is no connection, since a browser has six for all tabs. What
 * happened meanwhile comes when it is shown again.
 */
export function follow(interest: Interest, take: (events: LiveEvent[]) => void, missed: () => void): () => void {
  const end = new AbortController();
  let last = "";
  const run = async () => {
    while (!end.signal.aborted) {
      await shown(end.signal);
      try {
        const connection = new AbortController();
        const stop = () => connection.abort();
        const hide = () => document.hidden && stop();
        end.signal.addEventListener("abort", stop);
        document.addEventListener("visibilitychange", hide);
        try {
          await read(connection, interest, last, (events, id) => {
            if (last === "") missed();
            last = id;
            if (events.length > 0) take(events);
          });
        } finally {
          end.signal.removeEventListener("abort", stop);
          document.removeEventListener("visibilitychange", hide);
        }
      } catch (error) {
        if (
          error instanceof Problem &&
          (error.code === "compacted" || error.code === "wrong_generation" || error.status === 400)
        ) {
          last = "";
        }
        if (error instanceof Problem && (error.status === 401 || error.status === 403)) return;
      }
      await new Promise((resolve) => setTimeout(resolve, pause));
    }
  };
  if (!end.signal.aborted) void run();
  return () => end.abort();
}

/** Waits until the tab is shown. */
export async function shown(signal: AbortSignal): Promise<void> {
  while (document.hidden && !signal.aborted) {
    await new Promise<void>((resolve) => {
      document.addEventListener("visibilitychange", () => resolve(), { once: true, signal });
      signal.addEventListener("abort", () => resolve(), { once: true });
    });
  }
}

async function read(
  connection: AbortController,
  { namespace, prefix, kinds }: Interest,
  last: string,
  take: (events: LiveEvent[], id: string) => void,
): Promise<void> {
  let timer = setTimeout(() => connection.abort(), silence);
  try {
    const answer = await request("events", {
      query: { namespace, prefix, kinds: kinds?.join(",") },
      headers: last ? { "Last-Event-ID": last } : {},
      signal: connection.signal,
    });
    const reader = (answer.body as ReadableStream<Uint8Array>).getReader();
    const decoder = new TextDecoder();
    const batches = new Batches(take);
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      clearTimeout(timer);
      timer = setTimeout(() => connection.abort(), silence);
      batches.add(decoder.decode(value, { stream: true }));
    }
  } finally {
    clearTimeout(timer);
    connection.abort();
  }
}

/** Puts the text of a stream together again. Events up to one with an id belong together. */
export class Batches {
  #text = "";
  #events: LiveEvent[] = [];

  constructor(readonly take: (events: LiveEvent[], id: string) => void) {}

  add(text: string): void {
    const blocks = (this.#text + text).split("\n\n");
    this.#text = blocks.pop() ?? "";
    for (const block of blocks) {
      const fields = new Map(block.split("\n").map((line) => line.split(/: (.*)/s, 2) as [string, string]));
      const data = fields.get("data");
      if (fields.get("event") === "error") {
        const problem = JSON.parse(data ?? "{}");
        throw new Problem(problem.status, problem.code, problem.detail);
      }
      if (data) this.#events.push(JSON.parse(data) as LiveEvent);
      const id = fields.get("id");
      if (id === undefined) continue;
      const events = this.#events;
      this.#events = [];
      this.take(events, id);
    }
  }
}
