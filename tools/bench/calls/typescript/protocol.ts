// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The types and commands of ../python/protocol.py, which documents them.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";

export type State = { step: number; messages: unknown[]; records: Record<string, { seen: number }> };

export type Edit = { splices: { at: number; remove: number; insert: unknown[] }[]; seen: Record<string, number> };

export interface Input {
  prefix: string;
  agent: string;
  partner: string;
  size: number;
  edits: Edit[];
  text: string;
  served: boolean;
  votes: boolean;
  sql: Record<string, string>;
}

/** Makes the call with that number, and returns a result for the trial to check. */
export type Call = (number: number) => Promise<unknown>;

/** Prepares the calls of a case. The trial does not measure the preparation. */
export type Operation = (given: Input) => Call | Promise<Call>;

/** Returns the value, which must exist. */
export function present<T>(value: T | undefined): T {
  assert(value !== undefined);
  return value;
}

/** Changes the state in place. */
export function apply(state: State, edit: Edit | undefined): void {
  assert(edit);
  state.step++;
  for (const { at, remove, insert } of edit.splices) state.messages.splice(at, remove, ...insert);
  for (const [key, seen] of Object.entries(edit.seen)) present(state.records[key]).seen = seen;
}

/** Answers the trial's commands until standard input ends. */
export async function obey(operations: Record<string, Operation>): Promise<never> {
  const calls = new Map<string, Call>();
  const results = new Map<string, unknown>();
  for await (const line of createInterface({ input: process.stdin })) {
    const [command, name, ...rest] = JSON.parse(line);
    if (command === "prepare") {
      const [operation, path] = rest;
      calls.set(name, await present(operations[operation])(JSON.parse(readFileSync(path, "utf8"))));
    } else if (command === "run") {
      const [first, count] = rest;
      for (let number = first; number < first + count; number++) results.set(name, await present(calls.get(name))(number));
    }
    console.log(`reply ${JSON.stringify(command === "result" ? (results.get(name) ?? null) : null)}`);
  }
  process.exit();
}
