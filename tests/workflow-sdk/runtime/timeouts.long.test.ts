// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The runtime's timeouts for a replay and for the writes of a step, at their lowest values.

import { afterAll, beforeAll, expect, test } from "vitest";
import { start } from "workflow/api";
import { startServer } from "../../../sdk/typescript/dist/src/testing.js";
import { AppServer, workflowOf } from "./app.ts";

const hawser = await startServer();
process.env.HAWSER_URL = hawser.url;
const env = {
  WORKFLOW_REPLAY_TIMEOUT_MS: "30000",
  WORKFLOW_REPLAY_TIMEOUT_MAX_RETRIES: "0",
  WORKFLOW_STEP_STREAM_DRAIN_TIMEOUT_MS: "1",
  PROGRAM: JSON.stringify({ root: [{ kind: "write" }] }),
  CONCURRENCY: "100",
  TTL: "600000",
};
const server = new AppServer(env, () => {}, ["generated/server.ts"]);

beforeAll(() => server.ready);
afterAll(async () => {
  await server.stop();
  await hawser.stop();
});

test("the time in a step does not count as a replay", async () => {
  const run = await start(workflowOf("limits", "long"), ["step", 31_000]);
  expect(await run.returnValue).toBe("after step");
});

test("a step is retried if its writes are not saved in time", async () => {
  const run = await start(workflowOf("generated", "generated"), ["root", 0]);
  await expect(run.returnValue).rejects.toThrow("after 3 retries: Timed out draining");
});
