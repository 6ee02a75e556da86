// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// An outage of half a minute, in the real runtime.

import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { start } from "workflow/api";
import { startServer } from "../../../sdk/typescript/dist/src/testing.js";
import { relayTo } from "../../../sdk/typescript/dist/test/relay.js";
import { AppServer, until, workflowOf } from "./app.ts";

test("a run outlasts an outage that is longer than the client's timeout", async () => {
  const hawser = await startServer();
  onTestFinished(() => hawser.stop());
  process.env.HAWSER_URL = hawser.url;
  await using relay = await relayTo(hawser.url);
  const printed: string[] = [];
  const server = new AppServer({ HAWSER_URL: relay.url, LINGER: "5000" }, (line) => printed.push(line));
  onTestFinished(() => server.stop());
  await server.ready;

  const run = await start(workflowOf("trials", "interrupted"), ["run"]);
  await until("the second step", () => printed.includes("run second"));
  relay.faults = Array(10_000).fill("page");
  await sleep(30_000);
  expect(printed).not.toContain("run third");
  relay.faults = [];
  expect(await run.returnValue).toEqual(["run first", "run second", "run third"]);
  expect(printed.filter((line) => line === "run first")).toHaveLength(1);
});
