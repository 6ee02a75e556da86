// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { isTransient } from "../src/agents/run.js";
import { done, HawserError } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import * as aged from "./aged.js";
import { endLease, leaseOf, useLongLeases } from "./leases.js";
import { until } from "./relay.js";

let hawser: Server;
before(async () => {
  useLongLeases();
  hawser = await startServer();
});
after(() => hawser.stop());

test("a failed step changes nothing, and passing errors repeat it", async () => {
  let tries = 0;
  const state = await hawser.run(
    "stubborn",
    (turn) => {
      turn.state.steps++;
      if (++tries < 3) throw Object.assign(new Error("busy"), { transient: true });
      return done;
    },
    { start: { steps: 0 } },
  );
  assert.deepEqual([state, tries], [{ steps: 1 }, 3]);

  const fail = () => {
    throw new Error("a bug");
  };
  await assert.rejects(hawser.run("buggy", fail, { start: {} }), { message: "a bug" });
  const once = { start: { steps: 0 }, once: true };
  assert.deepEqual(await hawser.run("stubborn", fail, once), { steps: 1 });
  const odd = (turn: { state: object }) => void Object.assign(turn.state, { seen: new Set() });
  await assert.rejects(hawser.run("odd", odd, { start: {} }), { code: "invalid", message: /^state\.seen: Set/ });
});

test("who waits ends with the agent", async () => {
  let steps = 0;
  const ends = [1, 2, 3].map(() =>
    hawser.run(
      "shared",
      async (turn) => {
        const claim = () => hawser.call("GET", "claims/shared");
        await until(async () => ((await claim()).json() as { waiting: number }).waiting === 2);
        turn.state.steps = ++steps;
        return done;
      },
      { start: { steps: 0 } },
    ),
  );
  assert.deepEqual(await Promise.all(ends), Array(3).fill({ steps: 1 }));
});

test("run continues from the last save when the agent was lost", async () => {
  const owners = new Set<object>();
  const state = await hawser.run<number[]>(
    "taken",
    async (turn) => {
      turn.state.push(owners.size);
      owners.add(turn.agent);
      if (owners.size > 1) return done;
      await turn.save();
      turn.state.push(100);
      await hawser.call("POST", "open/taken", { body: '{"reason":"test"}', headers: { "Content-Type": "application/json" } });
      await until(() => turn.signal.aborted);
      turn.check();
    },
    { start: [] },
  );
  assert.deepEqual(state, [0, 1]);
  const other = new HawserError({ code: "ownership_lost", retry: "never", detail: "of something else" });
  await assert.rejects(
    hawser.run("taken", () => Promise.reject(other), { start: [] }),
    other,
  );
});

test("a hung step loses the agent", { timeout: 60_000 }, async () => {
  let isTaken = false;
  let hung: AbortSignal | undefined;
  const hang = hawser.run<string[]>(
    "hung",
    async (turn) => {
      if (!isTaken) {
        hung = turn.signal;
        await until(() => isTaken);
        turn.state.push("late");
      }
      return done;
    },
    { start: [], stepLimit: 200 },
  );
  await until(() => hung?.aborted);
  await endLease(hawser, await leaseOf(hawser, "hung"));
  const work = hawser.run<string[]>(
    "hung",
    (turn) => {
      isTaken = true;
      turn.state.push("in time");
      return done;
    },
    { start: [] },
  );
  assert.deepEqual(await Promise.all([hang, work]), [["in time"], ["in time"]]);
});

test("states of an older program are converted", async () => {
  const agent = hawser.agent("old");
  await agent.save({ note: "old" }, { schema: "research/1" });
  const step = (turn: { state: { notes: string[] } }) => {
    turn.state.notes.push("new");
    return done;
  };
  const migrations = { "research/1": (state: unknown) => ({ notes: [(state as { note: string }).note] }) };
  const options = { start: { notes: [] }, schema: "research/2", migrations };
  assert.deepEqual(await hawser.run("old", step, options), { notes: ["old", "new"] });
  const { version, head } = await agent.show();
  assert.deepEqual([version?.schema, head], ["research/2", aged.version(2)]);
  await assert.rejects(hawser.run("old", step, { ...options, schema: "research/3" }), {
    code: "schema",
    message: /there is no migration/,
  });
  assert.equal((await agent.show()).head, aged.version(2));
});

test("run reports how the agent does", { timeout: 60_000 }, async () => {
  const health = async () => {
    const answer = await hawser.call("GET", "health", { query: { prefix: "healthy" } });
    return (answer.json() as { instances: { steps: number; waits_for?: string }[] }).instances;
  };
  const running = hawser.run<number>(
    "healthy",
    async (turn) => {
      if (++turn.state < 3) return;
      await turn.receive();
      return done;
    },
    { start: 0 },
  );
  await until(async () => (await health()).some((instance) => instance.steps === 2 && instance.waits_for === "a message"));
  await hawser.agent("healthy").send("end");
  assert.equal(await running, 3);
});

test("a program under hawser agent run owns its agent", async () => {
  await hawser.agent("given").claim((own) => own.save(1));
  const module = new URL("../src/index.js", import.meta.url).href;
  const program = `const { Hawser } = await import("${module}"); const a = new Hawser().agent("given"); await a.save(await a.load() + 1)`;
  const port = Number(new URL(hawser.url).port) - 60;
  const command = [
    "agent",
    "run",
    "--endpoints",
    `127.0.0.1:${port}`,
    "given",
    "--",
    process.execPath,
    "--input-type=module",
    "-e",
    program,
  ];
  await promisify(execFile)(process.env.HAWSER_BINARY || "hawser", command, { env: { ...process.env, HAWSER_URL: hawser.url } });
  assert.equal(await hawser.agent("given").load(), 2);
});

test("what may pass is found below the errors of libraries", () => {
  const wrapped = new Error("Connection error.", { cause: Object.assign(new Error(), { code: "ECONNREFUSED" }) });
  for (const error of [wrapped, { status: 429 }, { response: { status: 503 } }, { name: "TimeoutError" }])
    assert.ok(isTransient(error));
  for (const error of [new Error("a bug"), { status: 400 }, undefined, "text"]) assert.ok(!isTransient(error));
});

test("a fenced effect waits for the claim", async () => {
  let tries = 0;
  const state = await hawser.run(
    "fenced-effect",
    async (turn) => {
      if (++tries === 1) await endLease(hawser, await leaseOf(hawser, "fenced-effect"));
      turn.state.paid = await turn.effect("pay", () => tries);
      return done;
    },
    { start: { paid: 0 } },
  );
  assert.deepEqual(state, { paid: 2 });
});
