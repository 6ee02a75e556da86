// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// What differs between Node.js, Deno, Bun and workers.

type Process = Pick<typeof process, "env" | "versions" | "getBuiltinModule">;

const found = (globalThis as { process?: Partial<Process> }).process;

/** Returns a variable of the environment. Deno may refuse to tell. */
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

/** Node's own modules, undefined where there are none. An import would keep the package out of browsers. */
export const builtin: Process["getBuiltinModule"] | undefined = found?.getBuiltinModule?.bind(found);
