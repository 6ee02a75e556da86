// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Generated programs run through kills, SIGTERM, stalls, outages and deploys that change the program.
//
// TEST_SEED is the first seed (default 1), and TEST_PLANS the number of plans (default 1). With
// TEST_MINUTES, the test instead plays new seeds for that long. WORKFLOW_TARGET_WORLD selects another
// release, and TEST_SILENCE sets the seconds without a call after which runs count as stuck.
// TEST_FAULTS=0 plays only the last program of each plan, on healthy servers.

import { randomInt } from "node:crypto";
import { expect, test } from "vitest";
import { violationsOf } from "./generated/checks.ts";
import { planOf } from "./generated/plan.ts";
import { play } from "./generated/play.ts";

const minutes = Number(process.env.TEST_MINUTES ?? 0);
const firstSeed = Number(process.env.TEST_SEED || (minutes ? randomInt(2 ** 31) : 1));
const planTimeout = 900_000;

async function check(seed: number): Promise<void> {
  let plan = planOf(seed);
  if (process.env.TEST_FAULTS === "0") plan = { ...plan, programs: plan.programs.slice(-1), faults: [], restarts: 0 };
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
  const seeds = Array.from({ length: Number(process.env.TEST_PLANS ?? 1) }, (_, i) => firstSeed + i);
  test.each(seeds)("the plan of seed %i", { timeout: planTimeout }, check);
}
