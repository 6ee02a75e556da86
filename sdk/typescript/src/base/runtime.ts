// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The differences between Node.js, Deno, Bun and workers.

type Process = Pick<typeof process, "env" | "versions" | "getBuiltinModule">;

const found = (globalThis as { process?: Partial<Process> }).process;

/** Returns an environment variable, or undefined if it is empty or Deno denies access. */
export function variable(name: string): string | undefined {
  try {
    return found?.env?.[name] || undefined;
  } catch {
    return undefined;
  }
}

/** Returns the names and values of all environment variables, or none if Deno denies access. */
export function variables(): [string, string | undefined][] {
  try {
    return Object.entries(found?.env ?? {});
  } catch {
    return [];
  }
}

/** Whether this is Node.js itself, whose fetch is a library named undici. */
export const isNode = Boolean(found?.versions?.undici);

/**
 * Loads a built-in Node.js module; undefined in runtimes without them. A static import would break
 * in browsers.
 */
export const builtin: Process["getBuiltinModule"] | undefined = found?.getBuiltinModule?.bind(found);

/** Waits for the next turn of the event loop. It is saved at import time, before a test can install fake timers. */
export const nextTurn = builtin?.("node:timers/promises")?.setImmediate;
