// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Generated programs run through kills, SIGTERM, stalls, outages and deploys that change the program.
//
// TEST_SEED is the first seed (default 1), and TEST_PLANS the number of plans (default 2). With
// TEST_MINUTES, the test instead plays new seeds for that long. WORKFLOW_TARGET_WORLD selects another
// release, and TEST_SILENCE sets the seconds without a call after which runs count as stuck.

import { randomInt } from "node:crypto";
import { expect, test } from "vitest";
import { type Call, type History, violationsOf } from "./generated/checks.ts";
import { planOf } from "./generated/plan.ts";
import { play } from "./generated/play.ts";

const minutes = Number(process.env.TEST_MINUTES ?? 0);
const firstSeed = Number(process.env.TEST_SEED || (minutes ? randomInt(2 ** 31) : 1));
const planTimeout = 900_000;

async function check(seed: number): Promise<void> {
  const plan = planOf(seed);
  const history = await play(plan);
  console.log(`seed ${seed}: ${plan.faults.join(", ")}; ${history.outcomes.length} runs, ${history.calls.length} calls`);
  expect(violationsOf(plan, history), `TEST_SEED=${seed} TEST_PLANS=1 plays ${JSON.stringify(plan)}`).toEqual([]);
}

if (minutes > 0) {
  test("new plans", { timeout: 60_000 * minutes + planTimeout }, async () => {
    const end = performance.now() + 60_000 * minutes;
    for (let seed = firstSeed; performance.now() < end; seed++) await check(seed);
  });
} else {
  const seeds = Array.from({ length: Number(process.env.TEST_PLANS ?? 2) }, (_, i) => firstSeed + i);
  test.each(seeds)("the plan of seed %i", { timeout: planTimeout }, check);
}

test("an interruption excuses only the step that its server was running", () => {
  const call = (name: string, previous: string, server: number): Call => ({
    run: "r",
    origin: 0,
    build: 0,
    name,
    previous,
    server,
  });
  const calls = [call("a", "", 0), call("b", "a", 0), call("a", "", 1), call("b", "a", 1)];
  const repeated = (...interruptions: History["interruptions"]) =>
    violationsOf({ programs: [] }, { calls, interruptions, outcomes: [] }).map((text) => text.split(" ")[2]);
  expect(repeated({ server: 0, calls: 2 })).toEqual(["a"]);
  expect(repeated({ server: 0, calls: 1 })).toEqual(["b"]);
  expect(repeated({ server: 1, calls: 2 }, { server: 0, calls: 0 })).toEqual(["a", "b"]);
});

test("the checks find a wrong build, a wrong result and an unfinished run", () => {
  const programs = [{ root: [{ kind: "step" as const, name: "a", ms: 0 }], child: [] }];
  const calls = [{ run: "r", origin: 0, build: 1, name: "a", previous: "", server: 0 }];
  const outcomes = [
    { run: "right", status: "completed", build: 0, result: ["a of build 0"] },
    { run: "r", status: "completed", build: 0, result: ["a of build 1"] },
    { run: "failed child", status: "failed" },
    { run: "stuck child", status: "pending" },
  ];
  const kinds = violationsOf({ programs }, { calls, interruptions: [], outcomes }).map((text) => text.split(":")[0]);
  expect(kinds).toEqual(["wrong build", "wrong result", "wrong result", "unfinished run"]);
});
