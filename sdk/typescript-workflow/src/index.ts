// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/**
 * A World for the Workflow SDK that keeps runs, their queue and their streams in Hawser.
 *
 * @module
 */

import { setMaxListeners } from "node:events";
import { WorkflowWorldError } from "@workflow/errors";
import { mintedSpecVersion, type World } from "@workflow/world";
import { Hawser, HawserError } from "hawserdb";
import { optionsOf } from "hawserdb/adapter";
import { Jobs } from "hawserdb/records";
import { createQueue, type Message, offer } from "./queue.js";
import { createStorage } from "./storage.js";
import { createStreams } from "./streams.js";

/** Options for `createWorld`. */
export interface WorldOptions {
  /** The client. Default: a client configured by the environment. */
  hawser?: Hawser;
  /**
   * The prefix of agent names. Use one per application. Default: `$HAWSER_WORKFLOW_PREFIX`, or
   * `workflow`.
   */
  prefix?: string;
  /**
   * The address of the server that runs the workflows. Default: `$WORKFLOW_LOCAL_BASE_URL`, or this
   * process's own server.
   */
  baseUrl?: string;
  /** The number of messages that this process handles concurrently. Default: 100. */
  concurrency?: number;
  /**
   * The time in ms after a worker's last renewal until another worker gets its messages. Default:
   * 10,000.
   */
  ttl?: number;
}

/** Returns a World. The process works on the queue from `start()` until `close()`. */
export function createWorld(options: WorldOptions = {}): World & Required<Pick<World, "start" | "close">> {
  const {
    hawser = new Hawser(),
    prefix = process.env.HAWSER_WORKFLOW_PREFIX || "workflow",
    baseUrl = process.env.WORKFLOW_LOCAL_BASE_URL || undefined,
    ...limits
  } = optionsOf(options);
  const closed = new AbortController();
  setMaxListeners(0, closed.signal); // remove the listener limit, because each queue message adds a listener
  const onError = (error: unknown) => console.error(`@hawserdb/workflow will retry after: ${error}`);
  const jobs = new Jobs<Message>(hawser, `${prefix}/queue`, { ...limits, onError });
  const { runs, steps, events, hooks } = createStorage(hawser, prefix);
  const { createQueueHandler, ...queue } = createQueue(jobs);
  let working: Promise<void> | undefined;
  return {
    specVersion: mintedSpecVersion(),
    capabilities: { hookResumeDedup: true },
    runs: translated(runs),
    steps: translated(steps),
    events: translated(events),
    hooks: translated(hooks),
    streams: translated(createStreams(hawser, prefix, closed.signal)),
    ...translated(queue),
    createQueueHandler,
    async start() {
      working ??= jobs.follow((name, job) => offer(baseUrl, name, job.payload, closed.signal), closed.signal);
    },
    async close() {
      closed.abort();
      await working;
    },
  };
}

/** Gives Hawser's errors a status. The runtime retries after a 503, and would fail the run for an error that it does not know. */
function translated<T extends object>(methods: T): T {
  const translate = (cause: unknown) => {
    if (!(cause instanceof HawserError)) throw cause;
    throw new WorkflowWorldError(cause.message, { status: ["invalid", "too_large"].includes(cause.code) ? 400 : 503, cause });
  };
  const wrapped = Object.entries(methods).map(([name, call]) => [name, (...args: unknown[]) => call(...args).catch(translate)]);
  return Object.fromEntries(wrapped);
}
