// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Starts the renewer: a worker thread that renews leases while the event loop is blocked.
//
// The main thread renews its own leases whenever it can. Without a renewer, leases are at risk only
// while the event loop is blocked.

import type { Worker } from "node:worker_threads";
import { builtin, variable } from "../base/runtime.js";
import type { Settings } from "../transport/http.js";
import { now } from "./lease-times.js";

/**
 * The message that the main thread sends to the renewer thread when a lease is created, and when
 * the lease's health report changes.
 */
export interface LeaseUpdate {
  lease: string;
  ttl: number;
  memory: ArrayBufferLike;
  report: object | undefined;
  /**
   * Identifies the client that holds the lease. The leases of one client are renewed in one
   * request.
   */
  client: number;
  settings: Settings;
}

const program = "./renewer-thread.js"; // not a literal inside `new URL`, because bundlers would then copy the file without its imports

let worker: Worker | undefined;

/** The reason why the renewer is permanently unavailable, or "". */
export let unavailableReason = "";

/** Sends a lease to this thread's renewer. The first call starts the renewer. */
export function notifyRenewer(update: LeaseUpdate): void {
  if (unavailableReason) return;
  try {
    worker ??= start();
    worker.postMessage(update);
  } catch (error) {
    giveUp(error);
  }
}

function giveUp(error: unknown): void {
  unavailableReason ||= (error as Error).message || String(error);
}

function start(): Worker {
  if (variable("HAWSER_RENEWER") === "off") throw new Error("$HAWSER_RENEWER is off");
  const threads = builtin?.("node:worker_threads");
  if (!threads || !globalThis.SharedArrayBuffer) throw new Error("this runtime has no worker threads");
  const file = import.meta.url ? new URL(program, import.meta.url) : undefined;
  if (file && !mayRead(file)) throw new Error("Deno needs --allow-read for the package");
  if (!file || !builtin?.("node:fs").existsSync(file)) throw new Error("the package is bundled; mark hawserdb as external");
  // Modules that the program preloads must not run a second time.
  const env = { ...process.env, NODE_OPTIONS: "" };
  const started = new threads.Worker(file, { execArgv: [], env, workerData: now() });
  started.on("error", giveUp);
  started.unref(); // do not keep the process alive
  return started;
}

/** Reports whether a file can be read without a permission prompt. */
function mayRead(path: URL): boolean {
  const { Deno } = globalThis as { Deno?: { permissions: { querySync(permission: object): { state: string } } } };
  return !Deno || Deno.permissions.querySync({ name: "read", path }).state === "granted";
}
