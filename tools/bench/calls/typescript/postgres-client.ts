// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The calls that have a counterpart in PostgreSQL, through node-postgres.

import { isDeepStrictEqual } from "node:util";
import pg from "pg";
import { apply, type Call, type Input, obey, present, type State } from "./protocol.ts";

const connection = new pg.Client({ connectionString: process.env.POSTGRES_URL });
await connection.connect();

/** Executes a prepared statement, and returns its rows. */
async function execute<Row extends object>(given: Input, name: string, ...values: unknown[]): Promise<Row[]> {
  return (await connection.query<Row>({ name, text: present(given.sql[name]), values })).rows;
}

/** Returns that version of the agent's state, or the newest. */
async function load(given: Input, version?: number): Promise<State> {
  const [row] = version
    ? await execute<{ state: string }>(given, "load-version", given.agent, version)
    : await execute<{ state: string }>(given, "load", given.agent);
  return JSON.parse(present(row).state);
}

async function saving(given: Input): Promise<Call> {
  const state = await load(given);
  return async (number) => {
    apply(state, given.edits[number]);
    await execute(given, "save", given.agent, JSON.stringify(state));
  };
}

await obey({
  turn: (given) => async (number) => {
    await execute(given, "send", given.agent, JSON.stringify(given.edits[number]));
    const rows = await execute<{ number: number; payload: string; state: string }>(given, "claim", given.agent);
    const claimed = present(rows[0]);
    const state: State = JSON.parse(claimed.state);
    apply(state, JSON.parse(claimed.payload));
    await execute(given, "finish", given.agent, claimed.number, JSON.stringify(state));
  },
  step: saving,
  save: saving,
  update: (given) => async (number) => (await saving(given))(number),
  load: (given) => () => load(given),
  "load-old": (given) => (number) => load(given, given.edits.length - number),
  diff: (given) => async (number) => {
    const old = await load(given, number + 1);
    const current = await load(given, number + 2);
    return (["step", "messages", "records"] as const).filter((key) => !isDeepStrictEqual(old[key], current[key])).length;
  },
  versions: (given) => async () => (await execute(given, "versions", given.agent)).length,
  list: (given) => async () => (await execute(given, "list", given.prefix)).length,
  "list-tag": (given) => async () => (await execute(given, "list-tag", given.prefix)).length,
  send: (given) => () => execute(given, "send", given.agent, JSON.stringify(given.text)),
});
