// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Copies agents without going through an adapter, as an operator does. The tests of the adapters'
// packages import this file.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { promisify } from "node:util";
import type { Server } from "../src/testing.js";

/** Runs `hawser snapshot` against a test's cluster. */
export function snapshot(hawser: Server, ...args: string[]): Promise<void> {
  return command(hawser, "snapshot", ...args);
}

/** Runs `hawser` against a test's cluster. */
export async function command(hawser: Server, ...args: string[]): Promise<void> {
  const { hostname, port } = new URL(hawser.url);
  const flags = ["--endpoints", `${hostname}:${Number(port) - 60}`, "--timeout", "60s"];
  await promisify(execFile)(process.env.HAWSER_BINARY || "hawser", [...args, ...flags]);
}

async function restore(hawser: Server, flag: string, name: string, to: string): Promise<void> {
  const folder = await mkdtemp(`${tmpdir()}/hawser-`);
  try {
    await snapshot(hawser, "save", `${folder}/archive`, "--prefix", name);
    await snapshot(hawser, "restore", `${folder}/archive`, flag, name, "--as", to, "--yes");
  } finally {
    await rm(folder, { recursive: true });
  }
}

/** The ways to copy the agent `name` to the agent `to`. */
export const copies = {
  async fork(hawser: Server, name: string, to: string): Promise<void> {
    await hawser.agent(name).fork(to);
  },
  restore: (hawser: Server, name: string, to: string) => restore(hawser, "--agent", name, to),
  restorePrefix: (hawser: Server, name: string, to: string) => restore(hawser, "--prefix", name, to),
  async forkAndUndelete(hawser: Server, name: string, to: string): Promise<void> {
    await (await hawser.agent(name).fork(to)).delete();
    await hawser.agent(to).undelete();
  },
};

/** Fails if `work` saves, creates or deletes an agent below a prefix, or removes a version. */
export async function unchanged(hawser: Server, prefix: string, work: () => Promise<void>): Promise<void> {
  async function versions(): Promise<unknown[]> {
    const found = [];
    for await (const { agent, head, versions } of hawser.agents({ prefix })) found.push([agent, head, versions]);
    return found;
  }
  const before = await versions();
  assert.notEqual(before.length, 0);
  await work();
  assert.deepEqual(await versions(), before);
}
