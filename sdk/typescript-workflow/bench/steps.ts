// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Measures the cost of a step for the node, in runs of 50 and of 600 steps with results of 3.6 KB.
// For each step it makes the calls of the runtime: it starts the step, completes it, and lists the new events.
// It needs Linux.
//
//   npm run bench

import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { slotToEventId } from "@workflow/world";
import { startServer } from "hawserdb/testing";
import { createWorld } from "../src/index.js";

const totalSteps = 600; // for each length of a run
const msPerTick = 10;

const hawser = await startServer();
const { events } = createWorld({ hawser });

/** Returns the CPU time that the node has used, in ms. */
function cpuTime(): number {
  const fields = readFileSync(`/proc/${hawser.pids[0]}/stat`, "utf8").split(") ")[1]?.split(" ") ?? [];
  return msPerTick * (Number(fields[11]) + Number(fields[12]));
}

/** Records a run, and returns the bytes that the node stores for it. */
async function record(steps: number): Promise<number> {
  const input = randomBytes(40);
  const eventData = { deploymentId: "hawser", workflowName: "workflow//./workflows/bench//long", input };
  const { runId } = (await events.create(null, { eventType: "run_created", eventData })).run;
  await events.create(runId, { eventType: "run_started" });
  for (let i = 0; i < steps; i++) {
    const correlationId = `step_${randomBytes(13).toString("hex")}`;
    const stepName = "step//./workflows/bench//answer";
    await events.create(runId, { eventType: "step_started", correlationId, eventData: { stepName, input } });
    await events.create(runId, {
      eventType: "step_completed",
      correlationId,
      eventData: { stepName, result: randomBytes(3600) },
    });
    await events.list({ runId, pagination: { cursor: slotToEventId(2 + 3 * i) } });
  }
  await events.create(runId, { eventType: "run_completed", eventData: { output: input } });
  return (await hawser.agent(`workflow/runs/${runId}`).show()).stored_size;
}

/** Returns the stored bytes and the node's CPU time in ms, per step. */
async function measure(length: number) {
  const before = cpuTime();
  let stored = 0;
  for (let done = 0; done < totalSteps; done += length) stored += await record(length);
  return { bytes: stored / totalSteps, ms: (cpuTime() - before) / totalSteps };
}

const row = (bytes: number, ms: number) => ({
  "stored bytes per step": Number(bytes.toFixed(2)),
  "node CPU ms per step": Number(ms.toFixed(2)),
});

try {
  await record(50); // warms the node up
  const short = await measure(50);
  const long = await measure(600);
  console.table({
    "50 steps": row(short.bytes, short.ms),
    "600 steps": row(long.bytes, long.ms),
    ratio: row(long.bytes / short.bytes, long.ms / short.ms),
  });
} finally {
  await hawser.stop();
}
