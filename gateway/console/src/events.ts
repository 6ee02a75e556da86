// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Follows the cluster's server-sent events. It uses fetch, because EventSource cannot send a token.

import { Problem, request } from "./api";

const silence = 15_000; // idle timeout in ms; a node sends heartbeats more often
const pause = 1000; // ms before reconnecting

/** A cluster event. */
export interface LiveEvent {
  kind: string;
  revision: number;
  time: string;
  namespace: string;
  /** The agent, lock or cut. */
  name: string;
  /** The number of the version or message, or the first number of a range. */
  number?: number;
  last?: number;
  size?: number;
  instance?: string;
  reason?: string;
  txn?: string;
  effect?: string;
  health?: string;
}

/** Selects the cluster events that a screen subscribes to. */
export interface Interest {
  namespace: string | undefined;
  prefix?: string;
  kinds?: readonly string[];
}

/**
 * Calls `take` with new events until the returned function is called. It calls `missed` at the
 * start and whenever events may have been lost; the caller must then reload its data.
 *
 * A hidden tab disconnects, because a browser has only six connections for all tabs. It catches up
 * when it becomes visible again.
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

/** Waits until the tab is visible. */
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

/** Parses a stream of server-sent events into batches. Each batch ends at an event id. */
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
