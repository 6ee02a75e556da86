// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Workflows in the real runtime, built by its compiler, in worker processes, against the cluster in $HAWSER_URL.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { beforeAll, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { getHookByToken, resumeHook, start } from "workflow/api";
import { getWorld, setWorld } from "workflow/runtime";
import { relayTo } from "../../typescript/dist/test/relay.js";

const until = <T>(check: () => T | Promise<T>) => vi.waitFor(check, { timeout: 200_000, interval: 200 });
const named = (file: string, name: string) => ({ workflowId: `workflow//./workflows/${file}//${name}` });
let printed: string[];
const times = (line: string) => printed.filter((other) => other === line).length;

beforeAll(() => {
  expect(process.env.HAWSER_URL, "run this by npm test").toBeTruthy();
  const guide = readFileSync("../../../docs/frameworks/workflow-sdk.md", "utf8");
  const [workflow, startup] = Array.from(guide.matchAll(/```ts\n(.*?)```/gs), ([, block]) => block as string);
  writeFileSync("workflows/order.ts", workflow as string);
  writeFileSync("guide.ts", startup as string);
  process.env.WORKFLOW_TARGET_WORLD = guide.match(/^export WORKFLOW_TARGET_WORLD=(\S+)/m)?.[1];
  execFileSync("tsc", { stdio: "inherit" });
  const build = `
    import { StandaloneBuilder } from "@workflow/builders";
    const at = (name) => ".well-known/workflow/v1/" + name + ".mjs";
    const paths = { stepsBundlePath: at("step"), workflowsBundlePath: at("flow"), webhookBundlePath: at("webhook") };
    await new StandaloneBuilder({ buildTarget: "standalone", dirs: ["workflows"], workingDir: process.cwd(), ...paths }).build();`;
  execFileSync(process.execPath, ["--input-type=module", "--eval", build], { stdio: "inherit" });
});

beforeEach(() => {
  printed = [];
  process.env.HAWSER_WORKFLOW_PREFIX = `trial-${crypto.randomUUID()}`;
  setWorld(undefined);
});

/** Starts a worker, and returns a function that kills it. */
async function worker(env = {}): Promise<() => Promise<unknown>> {
  const started = spawn(process.execPath, ["server.ts"], {
    env: { ...process.env, ...env },
    stdio: ["ignore", "pipe", "inherit"],
  });
  const ended = once(started, "close");
  const kill = () => (started.kill("SIGKILL") ? ended : Promise.resolve());
  onTestFinished(async () => void (await kill()));
  const lines = createInterface({ input: started.stdout }).on("line", (line) => printed.push(line));
  await Promise.race([once(lines, "line"), ended.then(() => expect.fail("the worker has ended"))]);
  return kill;
}

test("the guide's workflow waits for its approval while no worker lives", async () => {
  const kill = await worker();
  const run = await start(named("order", "order"), ["order-17"]);
  await until(() => getHookByToken("order-17"));
  expect(await (await start(named("trials", "rival"), ["order-17"])).returnValue).toBe(run.runId);
  await kill();
  await resumeHook("order-17", "approved");
  await worker();
  expect(await run.returnValue).toBe("order-17 is approved");
  expect(times("charged order-17")).toBe(1);
});

test("after kill -9 another worker repeats only the step that was cut short", async () => {
  const kill = await worker({ LINGER: "1000000" });
  const run = await start(named("trials", "interrupted"), ["run"]);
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
    const run = await start(named("trials", "wide"), [id]);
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

test("a run outlasts an outage that is longer than the client's timeout", async () => {
  await using relay = await relayTo(process.env.HAWSER_URL?.split(",")[0] as string);
  await worker({ HAWSER_URL: relay.url, LINGER: "5000" });
  const run = await start(named("trials", "interrupted"), ["run"]);
  await until(() => expect(times("run second")).toBe(1));
  relay.faults = Array(10_000).fill("page");
  await sleep(30_000);
  expect(times("run third")).toBe(0);
  relay.faults = [];
  expect(await run.returnValue).toEqual(["run first", "run second", "run third"]);
  expect(times("run first")).toBe(1);
});
