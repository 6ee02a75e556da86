// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The retention rule for finished agents deletes ended runs with their streams, and nothing that is still needed.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { type TestContext, test } from "node:test";
import { Hawser } from "hawserdb";
import { begin, bytes, until, worldOf, write } from "./harness.js";

const day = 86_400_000;

/** Starts a node with a test clock, on other ports if the first ones are in use. */
async function startNode(t: TestContext): Promise<Hawser> {
  for (let attempt = 0; attempt < 20; attempt++) {
    const base = 20_000 + 100 * randomInt(120);
    const flags = ["dev", "--test-clock", "--base-port", String(base)];
    const node = spawn(process.env.HAWSER_BINARY || "hawser", flags, { stdio: ["ignore", "pipe", "ignore"] });
    const ended = once(node, "exit");
    await Promise.race([once(node.stdout, "data"), ended]); // the command prints nothing until the node is ready
    if (node.exitCode !== null) continue;
    t.after(() => node.kill("SIGINT") && ended);
    return new Hawser({ url: `http://127.0.0.1:${base + 60}`, timeout: 120_000 });
  }
  throw new Error("hawser dev --test-clock does not start");
}

test("a run and its streams expire together, counted from the end of the run", async (t) => {
  const hawser = await startNode(t);
  const world = worldOf("app", { hawser });
  const end = (runId: string, type = "run_completed") => write(world, runId, type, undefined, { output: bytes, error: bytes });
  const agentsOf = (runId: string) => [`chunks/${runId}/0`, `chunks/${runId}/1`, `runs/${runId}`, `streams/${runId}`];

  /** Advances the clock, waits until the agents of a run have expired, and returns the remaining agents. */
  async function remainingAfter(days: number, runId: string): Promise<string[]> {
    await hawser.call("POST", "clock/advance", { body: JSON.stringify({ by_ms: days * day }), query: { namespace: undefined } });
    const names: string[] = [];
    await until(async () => {
      names.length = 0;
      for await (const { agent } of hawser.agents({ prefix: "app" })) if (agent !== "app/index") names.push(agent.slice(4));
      return !names.some((name) => agentsOf(runId).includes(name));
    }, 200);
    return names;
  }

  for (const runId of ["first", "second", "slow"]) {
    await begin(world, runId);
    for (const _page of [0, 1]) await world.streams.write(runId, runId, "x".repeat(40_000));
  }
  await begin(world, "child", { attributes: { $parentRunId: "slow" }, allowReservedAttributes: true });
  await end("child");
  await end("first", "run_failed");
  await hawser.setRetention("app", { keepAll: true, expireFinishedAfter: 30 * day });
  assert.deepEqual(await remainingAfter(31, "first"), [...agentsOf("second"), ...agentsOf("slow"), "runs/child"].sort());

  await end("second", "run_cancelled");
  await remainingAfter(20, "first");
  await end("slow");
  assert.deepEqual(
    (await remainingAfter(11, "second")).filter((name) => name !== "runs/child"),
    agentsOf("slow"),
  );
  await remainingAfter(20, "child");
  assert.deepEqual(await remainingAfter(0, "slow"), []);
});
