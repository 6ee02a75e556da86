// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The runs that each release left waiting continue with this tree, and make only the calls that they still owe.

import { expect, onTestFinished, test } from "vitest";
import { getRun, resumeHook } from "workflow/api";
import { getWorld, setWorld } from "workflow/runtime";
import { startServer } from "../../../sdk/typescript/dist/src/testing.js";
import { AppServer } from "./app.ts";
import { recordings } from "./released/recording.ts";

test("0.4.0 has a recording", () => {
  expect(recordings().map(([commit]) => commit)).toContain("0c0f2053");
});

test.each(recordings())("the runs of %s continue", async (_commit, { env, runs, agents }) => {
  const hawser = await startServer();
  onTestFinished(() => hawser.stop());
  for (const { name, state, ...options } of agents) await hawser.agent(name).save(new TextEncoder().encode(state), options);
  Object.assign(process.env, env, { HAWSER_URL: hawser.url });
  onTestFinished(() => {
    for (const name of Object.keys(env)) delete process.env[name];
  });
  setWorld(undefined);
  const world = await getWorld();
  const listed = async (status?: "completed") => (await world.runs.list(status && { status })).data.map(({ runId }) => runId);
  const stored = await listed();
  expect(stored).toEqual(expect.arrayContaining(runs.map(({ runId }) => runId)));

  const calls: string[] = [];
  const server = new AppServer({}, (line) => calls.push(line));
  onTestFinished(() => server.stop());
  await server.ready;
  for (const { workflow, runId, token, needsWakeUp, chunks, result } of runs) {
    const run = getRun(runId);
    if (token) await resumeHook(token, "approved");
    if (needsWakeUp) await run.wakeUp();
    expect(await run.returnValue, workflow).toEqual(result);
    if (!chunks) continue;
    const read: unknown[] = [];
    for await (const chunk of run.getReadable()) read.push(chunk);
    expect(read).toEqual(chunks);
  }
  await server.stop();
  expect(calls.sort()).toEqual(runs.flatMap((run) => run.calls).sort());
  expect(await listed("completed")).toEqual(stored);
});
