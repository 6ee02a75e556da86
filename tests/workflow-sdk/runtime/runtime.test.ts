// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Workflows in the real runtime, built by its compiler, in worker processes, against the cluster in $HAWSER_URL.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { beforeAll, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { getHookByToken, resumeHook, start } from "workflow/api";
import { getWorld, setWorld } from "workflow/runtime";
import { Hawser } from "../../../sdk/typescript/dist/src/index.js";
import { AppServer, workflowOf } from "./app.ts";

const until = <T>(check: () => T | Promise<T>) => vi.waitFor(check, { timeout: 200_000, interval: 200 });
let printed: string[];
const times = (line: string) => printed.filter((other) => other === line).length;

beforeAll(() => {
  expect(process.env.HAWSER_URL, "run this by npm test").toBeTruthy();
});

beforeEach(() => {
  printed = [];
  process.env.HAWSER_WORKFLOW_PREFIX = `trial-${crypto.randomUUID()}`;
  setWorld(undefined);
});

/** Starts a worker, and returns a function that kills it. */
async function worker(env = {}): Promise<() => Promise<unknown>> {
  const server = new AppServer(env, (line) => printed.push(line));
  onTestFinished(() => server.stop());
  await server.ready;
  return () => server.stop();
}

test("the guide's workflow waits for its approval while no worker lives", async () => {
  const kill = await worker();
  const run = await start(workflowOf("order", "order"), ["order-17"]);
  await until(() => getHookByToken("order-17"));
  expect(await (await start(workflowOf("trials", "rival"), ["order-17"])).returnValue).toBe(run.runId);
  await kill();
  await resumeHook("order-17", "approved");
  await worker();
  expect(await run.returnValue).toBe("order-17 is approved");
  expect(printed.filter((line) => line.startsWith("charged order-17 with the key charge-order-17"))).toHaveLength(1);
});

test("with a key file no payload is readable, and a worker without the key leaves the run waiting", async () => {
  const folder = mkdtempSync(`${tmpdir()}/hawser-keys-`);
  writeFileSync(`${folder}/keys`, crypto.randomUUID());
  const kill = await worker();
  vi.stubEnv("HAWSER_WORKFLOW_KEY_FILE", `${folder}/keys`);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(folder, { recursive: true });
  });
  const run = await start(workflowOf("order", "order"), ["order-18"]);
  const locked = await (await getWorld()).runs.get(run.runId);
  expect(locked.executionContext?.features).toEqual({ encryption: true });
  const hawser = new Hawser();
  const queue = async () =>
    (await hawser.call("GET", "queues", { query: { prefix: process.env.HAWSER_WORKFLOW_PREFIX } })).json();
  await until(async () => expect(await queue()).toMatchObject({ queues: [{ sleeping: 1 }] }));
  expect([await run.status, printed]).toEqual(["pending", []]);
  await kill();
  await worker();
  await until(() => resumeHook("order-18", "approved"));
  expect(await run.returnValue).toBe("order-18 is approved");
  const stored = await hawser.agent(`${process.env.HAWSER_WORKFLOW_PREFIX}/runs/${run.runId}`).load<Uint8Array>();
  const payloads = Array.from(new TextDecoder().decode(stored).matchAll(/"~B([^"]+)"/g), ([, base64]) => atob(base64 as string));
  expect(payloads.map((payload) => payload.slice(0, 3))).toEqual(Array(5).fill("enc"));
});

test("after kill -9 another worker repeats only the step that was cut short", async () => {
  const kill = await worker({ LINGER: "1000000" });
  const run = await start(workflowOf("trials", "interrupted"), ["run"]);
  await until(() => expect(times("run second")).toBe(1));
  await worker();
  await until(async () => expect((await (await getWorld()).steps.list({ runId: run.runId })).data).toHaveLength(2));
  expect(times("run second")).toBe(1);
  await kill();
  expect(await run.returnValue).toEqual(["run first", "run second", "run third"]);
  expect(["run first", "run second", "run third"].map(times)).toEqual([1, 2, 1]);
});

test("two workers share runs with parallel steps, sleeps, retries and streams, and do each step once", async () => {
  await Promise.all([worker(), worker()]);
  const check = async (id: string) => {
    const run = await start(workflowOf("trials", "wide"), [id]);
    const lines = [0, 1, 2, 3, 4].map((i) => `${id} step ${i}`);
    const told: unknown[] = [];
    for await (const word of run.getReadable()) told.push(word);
    expect([await run.returnValue, told]).toEqual([lines, lines]);
    expect((await (await getWorld()).runs.get(run.runId)).attributes).toEqual({ stage: "told" });
    return lines;
  };
  const lines = (await Promise.all(["a", "b", "c", "d", "e", "f"].map(check))).flat();
  expect(lines.map(times)).toEqual(lines.map(() => 1));
});
