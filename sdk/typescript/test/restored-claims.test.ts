// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// An owner continues in a restored cluster, whichever call reveals that its claim has ended.

import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { type TestContext, test } from "node:test";
import { done, Hawser, type Turn } from "../src/index.js";
import { startServer } from "../src/testing.js";
import { exempt } from "./aged.js";
import { snapshot } from "./copies.js";
import { relayTo, until } from "./relay.js";

const ttl = 600_000; // no renewal reveals the restore during a test
const timeout = 240_000;

/** Starts a cluster. `strikeOnce` replaces it with its restored copy, at the address of `db`. */
async function disaster(t: TestContext) {
  const [old, next] = await exempt("a restore needs an empty cluster", () => Promise.all([startServer(), startServer()]));
  const relay = await relayTo(old.url);
  const folder = await mkdtemp(`${tmpdir()}/hawser-`);
  const db = new Hawser(relay.url);
  t.after(async () => {
    await db.close();
    await Promise.all([relay[Symbol.asyncDispose](), old.stop(), next.stop(), rm(folder, { recursive: true })]);
  });
  await old.agent("till").save(0);
  await old.agent("other").save(0);
  const strikeOnce = async () => {
    if (relay.node !== old.url) return;
    await snapshot(old, "save", `${folder}/archive`);
    await snapshot(next, "restore", `${folder}/archive`, "--continues", "archive");
    relay.node = next.url;
  };
  return { old, next, relay, db, strikeOnce };
}

const calls: Record<string, (turn: Turn<number>) => unknown> = {
  save: () => {},
  effect: (turn) => turn.effect("mail", () => "sent"),
  question: (turn) => turn.ask("other", "why?"),
};

for (const [name, call] of Object.entries(calls)) {
  test(`a step's ${name} reveals the restore`, { timeout }, async (t) => {
    const { db, next, strikeOnce } = await disaster(t);
    const fences: string[] = [];
    const step = async (turn: Turn<number>) => {
      if (fences.push(turn.agent.hold.fence) === 1) {
        await strikeOnce();
        await call(turn);
      }
      turn.state++;
      return done;
    };
    assert.equal(await db.run("till", step, { start: 0, ttl }), 1);
    assert.equal(new Set(fences).size, 2);
    assert.equal(await next.agent("till").load(), 1);
  });
}

test("a vote between steps reveals the restore", { timeout }, async (t) => {
  const { db, old, next, relay, strikeOnce } = await disaster(t);
  const paying = old.transact({ till: 5 }, { id: "payment", timeout: ttl }).catch(() => {});
  await until(async () => JSON.stringify((await old.call("GET", "transactions")).json()).includes("payment"));
  const prepare = async (state: number) => {
    await strikeOnce();
    return state + 5;
  };
  try {
    assert.equal(await db.run("till", () => done, { start: 0, prepare, ttl }), 0);
  } finally {
    await old.call("DELETE", "transactions/payment", { query: { reason: "the test ends" } });
    await paying;
  }
  assert.equal(relay.node, next.url);
});
