// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests that a transaction and a running step never lose each other's work silently.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { done, type Step, type TxnRequest } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { until } from "./relay.js";

type Job = { id: string; amount: number; done: boolean; tags: { done?: boolean } };
type Desk = { credits: number; invoices: Record<string, Job>; jobs: Job[]; current: Job };
type Result = { marked: string[]; conflict?: string };
type Table = { start: Desk; cases: { name: string; holds: string; commits: string[]; want: Result }[] };

const tableFile = new URL("../../../../client/agent/testdata/held_references.json", import.meta.url);
const { start, cases }: Table = JSON.parse(readFileSync(tableFile, "utf8"));
const timeout = 120_000; // no transaction may expire on a busy machine

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

const set = (part: object | undefined, fields: object) => () => Object.assign(part ?? assert.fail("no such part"), fields);

function prepare(desk: Desk, request: TxnRequest): void {
  assert.ok(request.attempt);
  const next = { id: "next", amount: 0, done: false, tags: {} };
  const changes: Record<string, () => unknown> = {
    pay: set(desk, { credits: desk.credits - 30 }),
    "add invoice": set(desk.invoices, { next }),
    "raise rent": set(desk.invoices.rent, { amount: 2 }),
    "remove rent": () => delete desk.invoices.rent,
    "append job": () => desk.jobs.push(next),
    "raise first job": set(desk.jobs[0], { amount: 2 }),
    "remove first job": () => desk.jobs.shift(),
    "rotate jobs": () => desk.jobs.reverse(),
    "replace current": set(desk, { current: next }),
  };
  (changes[request.json<string>()] ?? assert.fail("unknown change"))();
}

/** Takes a part of the state, and returns a function that marks it. */
function hold(desk: Desk, part: string): () => unknown {
  const markFirst = set(desk.jobs[0], { done: true });
  const marks: Record<string, () => unknown> = {
    nothing: () => {},
    credits: set(desk, { credits: desk.credits - 1 }),
    rent: set(desk.invoices.rent, { done: true }),
    invoices: set(desk.invoices, { new: { id: "new", done: true } }),
    "first job": markFirst,
    "tags of first job": set(desk.jobs[0]?.tags, { done: true }),
    current: set(desk.current, { done: true }),
    "tags of current": set(desk.current.tags, { done: true }),
    "first job as invoice": () => Object.assign(desk.invoices, { job: markFirst() }),
  };
  return marks[part] ?? assert.fail("unknown part");
}

async function run(name: string, step: Step<Desk>): Promise<{ desk: Desk; warnings: string[]; lines: string[] }> {
  const lines: string[] = [];
  const desk = await hawser.run(name, step, { start, prepare, ttl: 30_000, log: (line) => lines.push(line) });
  return { desk, lines, warnings: lines.filter((line) => line.includes("did not reach")) };
}

async function ownerOf(prefix: string): Promise<{ steps?: number; warnings?: string[]; problem?: string }> {
  const answer = await hawser.call("GET", "health", { query: { prefix } });
  return (answer.json() as { instances: object[] }).instances[0] ?? {};
}

for (const [number, { name, holds, commits, want }] of cases.entries()) {
  test(`a step holds ${name}`, async () => {
    const agent = `desk${number}`;
    let attempts = 0;
    const { desk, lines } = await run(agent, async (turn) => {
      if (++attempts > 1) return done;
      const mark = hold(turn.state, holds);
      await turn.wait(async () => {
        for (const [i, change] of commits.entries())
          await hawser.transact({ [agent]: change }, { id: `${agent}-${i + 1}`, timeout });
      });
      mark();
      return done;
    });
    const jobs = [...Object.values(desk.invoices), ...desk.jobs, desk.current];
    const marked = jobs.filter((job) => job.done || job.tags.done).map((job) => job.id);
    assert.deepEqual(marked, want.marked);
    assert.equal(attempts, want.conflict ? 2 : 1);
    assert.match(lines.join(), want.conflict ? new RegExp(`repeating the step: .*"${want.conflict}"`) : /^$/);
  });
}

for (const [script, warns] of Object.entries({
  "pay-fail-done": true,
  "pay-fail-fail-save-done": true,
  "pay-fail-pay-fail-done": true,
  "pay-fail-save-pay-done": false,
  "pay-save-fail-done": false,
  "pay-next-fail-done": false,
  "unnamed-fail-done": false,
})) {
  test(`a repeat that skips its commit warns: ${script}`, async () => {
    const actions = script.split("-");
    const { warnings } = await run(script, async (turn) => {
      for (;;) {
        const action = actions.shift();
        if (action === "fail") throw Object.assign(new Error("the model is down"), { transient: true });
        if (action === "save") await turn.save();
        else if (action === "pay") await turn.transact({ [script]: "pay" }, { id: script, timeout });
        else if (action === "unnamed") await turn.transact({ [script]: "pay" }, { timeout });
        else return action === "next" ? undefined : done;
      }
    });
    assert.match(warnings.join(), warns ? new RegExp(`did not reach.*transaction ${script}`) : /^$/);
  });
}

test("health shows a warning", async () => {
  let attempts = 0;
  await run("warned", async (turn) => {
    if (++attempts === 1) {
      await turn.transact({ warned: "pay" }, { id: "skipped-order", timeout });
      throw new Error("HTTP 503");
    }
    if (attempts === 2) return undefined;
    await until(async () => (await ownerOf("warned")).warnings);
    const { warnings, problem } = await ownerOf("warned");
    assert.match(String(warnings), /skipped-order/);
    assert.equal(problem, undefined);
    return done;
  });
});

test("queued transactions precede each step, and later ones wait", async () => {
  const calls: Promise<unknown>[] = [];
  const seen: number[] = [];
  let hasDecision = () => false;
  async function enqueue(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const id = `queued-${calls.length}`;
      calls.push(hawser.transact({ rounds: 1 }, { id, timeout }));
      await until(() => hawser.showTransaction(id).catch(() => undefined));
    }
  }
  async function count(votes: number): Promise<number> {
    if (votes !== 5) return votes + 1;
    // This is the last vote of the second round. The next transaction begins after the round's first decision.
    await until(hasDecision);
    const decided = hawser.clock.now();
    await until(() => hawser.clock.now() > decided + 20);
    await enqueue(1);
    return votes + 1;
  }
  const step: Step<number> = async (turn) => {
    if (seen.push(turn.state) === 1) {
      await turn.wait(); // returns, because transactions have changed the restored state
      const { head } = turn.agent;
      hasDecision = () => turn.agent.head > head;
      await enqueue(3);
    }
    return turn.state === 7 ? done : undefined;
  };
  await hawser.agent("rounds").save(0);
  await enqueue(3);
  await hawser.run("rounds", step, { start: 0, prepare: count, ttl: 30_000 });
  await Promise.all(calls);
  assert.deepEqual([...new Set(seen)], [3, 6, 7]);
});

for (const [name, storedVotes] of Object.entries({ memory: false, stored: true }))
  test(`a step stops waiting for its transaction when the claim ends: ${name}`, async () => {
    const leases: string[] = [];
    let steps = 0;
    async function count(votes: number): Promise<number> {
      for (const lease of leases.splice(0)) await hawser.call("DELETE", `leases/${lease}`, { query: { namespace: undefined } });
      return votes + 1;
    }
    const step: Step<number> = async (turn) => {
      if (steps++ === 0) leases.push(turn.agent.hold.lease);
      // A transaction without a record ends with its step's claim, so the repeat must begin it again.
      if (steps === 1 || !storedVotes) await turn.transact({ [name]: 1 }, { timeout });
      return done;
    };
    assert.equal(await hawser.run(name, step, { start: 0, prepare: count, storedVotes, ttl: 30_000, log: () => {} }), 1);
  });
