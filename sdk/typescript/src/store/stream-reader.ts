// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Reads an agent's output stream, and signs URLs with which browsers read it.

import { HawserError, invalid } from "../base/errors.js";
import { json } from "../codec/state.js";
import { sleep } from "../tasks/waits.js";
import { serverEvents } from "../transport/sse.js";
import type { Handle } from "./handle.js";

const silence = 45_000; // idle timeout in ms; a node sends a comment every 15 s
const minPause = 50; // ms before reconnecting
const maxPause = 1000;

/**
 * An event of an output stream. Pass its `id` as the option `after` to resume after it.
 *
 * - `chunk`: the next value of a step.
 * - `reset`: the step is repeated. Discard the chunks that you have received for it.
 * - `commit`: the step's output is complete. For a turn, `version` is the version that saved it.
 * - `expired`: the oldest events have expired, and the remaining events follow.
 * - `end`: no event follows. `reason` is `finished`, `cancelled`, `failed`, `deleted` or `closed`.
 */
export type StreamEvent =
  | { type: "chunk"; id: string; step: string; value: unknown }
  | { type: "reset"; id: string; step: string }
  | { type: "commit"; id: string; step: string; version?: number }
  | { type: "expired"; id: string }
  | { type: "end"; id: string; reason: string };

/** Options for `Agent.followStream`. */
export interface FollowStreamOptions {
  /**
   * The id of the event after which to start, or `now` for the start of the iteration. Without it, or
   * with `null`, the reader starts at the oldest event.
   */
  after?: string | null | undefined;
  /** Ends the iteration without an error. */
  signal?: AbortSignal | undefined;
}

/** A signed URL that reads one output stream. It is a secret, so do not log it. */
export interface StreamURL {
  /** The full URL, with the address of the node that signed it. */
  url: string;
  /** The path and query of the URL. They are valid at every node, and behind a proxy. */
  path: string;
  /** The time at which the URL stops working. */
  expires: Date;
}

/** Yields the events of an agent's stream, and reconnects after the last event if a connection breaks. */
export async function* followStream(agent: Handle, options: FollowStreamOptions): AsyncGenerator<StreamEvent> {
  if (typeof options !== "object") throw invalid("followStream takes an options object; write followStream({ after: id })");
  const { signal } = options;
  let after = options.after ?? undefined;
  try {
    for (let pause = minPause; ; pause = Math.min(2 * pause, maxPause)) {
      const answer = await agent.db.call("GET", `streams/${agent.name}`, { query: { after }, signal, silence });
      try {
        for await (const { id, data } of serverEvents(answer)) {
          if (id === undefined) continue;
          [after, pause] = [id, minPause];
          if (!data) continue;
          signal?.throwIfAborted();
          const event = { ...data, id } as StreamEvent;
          yield event;
          if (event.type === "end") return;
        }
      } catch (error) {
        if (error instanceof HawserError && error.retry === "never") throw error;
      }
      if (answer.status === 204) return; // the reader has already received the stream's end event
      await sleep(pause, signal);
    }
  } catch (error) {
    if (!signal?.aborted) throw error;
  }
}

/**
 * Returns the id after which an agent's future events follow. If the connection breaks first, it returns `undefined`,
 * which makes a reader start at the oldest event.
 */
export async function position(agent: Handle): Promise<string | undefined> {
  const closing = new AbortController();
  const answer = await agent.db.call("GET", `streams/${agent.name}`, {
    query: { after: "now" },
    signal: closing.signal,
    silence,
  });
  try {
    for await (const { id } of serverEvents(answer)) if (id !== undefined) return id;
  } catch (error) {
    if (error instanceof HawserError && error.retry === "never") throw error;
  } finally {
    closing.abort();
  }
  return undefined;
}

/** Requests a signed URL that is valid for `options.ttl` ms. */
export async function signStream(agent: Handle, options: { ttl?: number }): Promise<StreamURL> {
  if (typeof options !== "object") throw invalid("signStream takes an options object; write signStream({ ttl: ms })");
  const { ttl = 3_600_000 } = options;
  const body = JSON.stringify({ ttl_ms: checkedTtl("ttl", ttl, 7) });
  const answer = await agent.db.call("POST", `stream-urls/${agent.name}`, { headers: { "Content-Type": json }, body });
  const { url, path, expires } = answer.json() as Record<keyof StreamURL, string>;
  return { url, path, expires: new Date(expires) };
}

/** Returns `ms` as a whole number, and throws unless it is between one second and `maxDays`. */
export function checkedTtl(option: string, ms: number, maxDays: number): number {
  if (ms >= 1000 && ms <= maxDays * 86_400_000) return Math.round(ms);
  throw invalid(`${option} must be between 1000 ms and ${maxDays} days, not ${ms} ms`);
}
