// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { done, type Recorded, type ServeTurn, type Turn } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { useLongLeases } from "./leases.js";

type Equal<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;

let hawser: Server;
before(async () => {
  useLongLeases();
  hawser = await startServer();
});
after(() => hawser.stop());

test("a Date in a state has the type string, unless parse restores it", async () => {
  const start = { due: new Date(0), count: 0 };
  const text = start.due.toISOString();
  const stored = await hawser.run(
    "plain",
    (turn) => {
      true satisfies Equal<typeof turn.state, { due: string; count: number }>;
      return done;
    },
    { start, check: (state) => state.due.length > 0 },
  );
  assert.equal(stored.due satisfies string, text);
  assert.equal((await hawser.agent("plain").load<typeof start>()).due satisfies string, text);
  assert.equal((await hawser.agent("plain").load({ start })).due satisfies string, text);

  const parse = (state: unknown) => ({ ...(state as typeof start), due: new Date((state as typeof stored).due) });
  const parsed = await hawser.run("parsed", (turn) => (turn.state.due.getTime() === 0 ? done : assert.fail()), { start, parse });
  assert.deepEqual(parsed.due satisfies Date, start.due);
  assert.deepEqual((await hawser.agent("parsed").load({ start, parse })).due satisfies Date, start.due);

  await hawser.serve("served", (turn) => void (turn.state.due satisfies string), { start, signal: AbortSignal.abort() });
  const generic = <S>(start: S): Promise<S> => hawser.run("generic", (_: Turn<S>) => done, { start });
  assert.equal(await generic(7), 7);
});

test("a step that declares a Date in its state compiles only with parse", async () => {
  type State = { due: Date };
  const start: State = { due: new Date(0) };
  const signal = AbortSignal.abort();
  const step = (_: Turn<State>): typeof done => done;
  const served = (_: ServeTurn<State>) => {};
  // @ts-expect-error The step would get a string.
  await hawser.run("declared", step, { start });
  // @ts-expect-error The same with a type argument.
  await hawser.run<State>("declared", (turn) => (turn.state.due satisfies Date) && done, { start });
  // @ts-expect-error The step would get a string.
  await hawser.serve("declared", served, { start, signal });

  const parse = (state: unknown): State => ({ due: new Date((state as Recorded<State>).due) });
  assert.deepEqual((await hawser.run("declared", step, { start, parse })).due satisfies Date, start.due);
  await hawser.serve("declared", served, { start, parse, signal });
  const stored = await hawser.run("declared", (_: Turn<Recorded<State>>) => done, { start });
  assert.equal(stored.due satisfies string, start.due.toISOString());
  await hawser.serve("declared", (_: ServeTurn<Recorded<State>>) => {}, { start, signal });
  const generic = <S extends object>(start: S) => hawser.serve("generic", (_: ServeTurn<S>) => {}, { start, signal });
  await generic({});
});

test("a reader gets the state of the next step", async () => {
  const options = {
    start: { amount: 7 },
    schema: "2",
    migrations: { "": (old: unknown) => ({ amount: (old as { cents: number }).cents }) },
    check: (invoice: { amount: number }) => invoice.amount >= 0,
  };
  const [agent, reader] = [hawser.agent("invoice"), hawser.agent("invoice")];
  await assert.rejects(reader.load(options), { code: "not_found" });
  await agent.send("hello", { create: true });
  assert.deepEqual(await reader.load(options), { amount: 7 });
  await agent.save({ cents: 300 }, { overwrite: true });
  assert.deepEqual(await reader.load(options), { amount: 300 });
  await agent.save({ amount: -1 }, { schema: "2" });
  assert.deepEqual(await reader.load(options), { amount: 300 });
  // A migrated state must not be saved under the old schema.
  await assert.rejects(reader.save({ amount: 300 }), { code: "conflict" });
  const newest = await agent.save({ amount: 1 }, { schema: "3" });
  await assert.rejects(reader.load(options), { code: "schema" });
  assert.equal((await agent.show()).head, newest.version);
});

test("an undecodable answer names its message and the command that drops it", async () => {
  const agent = hawser.agent("asker");
  await agent.save(0);
  const number = await agent.send(new TextEncoder().encode("yes"), { labels: { "hawser.answers": "q" } });
  const [answer] = await agent.inbox(0, 0);
  const text = `the answer in message ${number} is not valid JSON.*hawser message drop --force asker ${number}`;
  assert.throws(() => answer?.json(), new RegExp(text));
});
