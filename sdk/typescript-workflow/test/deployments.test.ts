// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Only a server of a run's deployment gets its messages, and the command shows which deployments are still needed.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import {
  begin,
  bytes,
  hawser,
  listen,
  namesBelow,
  queueName,
  serve,
  until,
  worldOf,
  write,
  writeAsOldRelease,
} from "./harness.js";

function command(prefix: string, ...args: string[]): Promise<{ code: unknown; stdout: string; stderr: string }> {
  const program = fileURLToPath(new URL("../src/cli.js", import.meta.url));
  const env = { ...process.env, HAWSER_URL: hawser.url, HAWSER_WORKFLOW_PREFIX: prefix };
  return new Promise((resolve) => {
    execFile(process.execPath, [program, ...args], { env }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stdout, stderr }),
    );
  });
}

test("a message stays on its deployment, also when it is delivered again", async (t) => {
  const got: string[] = [];
  const server = (deployment: string) =>
    serve(
      t,
      "routes",
      async (runId, _world, attempt) => {
        got.push(`${deployment} ${runId} ${attempt}`);
        return attempt === 1 ? { timeoutSeconds: 0 } : undefined;
      },
      { deployment },
    );
  const v2 = await server("v2");
  await v2.queue(queueName, { runId: "old" }, { deploymentId: "release/1" });
  await v2.queue(queueName, { runId: "oldest" }, { deploymentId: "hawser" });
  await v2.queue(queueName, { runId: "new" });
  await until(async () => (await namesBelow("routes/queue")).length === 2);
  assert.deepEqual(got.splice(0), ["v2 new 1", "v2 new 2"]);
  await server("hawser");
  await until(async () => (await namesBelow("routes/queue")).length === 1);
  await server("release/1");
  await until(async () => (await namesBelow("routes/queue")).length === 0);
  assert.deepEqual(got, ["hawser oldest 1", "hawser oldest 2", "release/1 old 1", "release/1 old 2"]);
});

test("a handler of another deployment refuses a message, and the attempt does not count", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const attempts: number[] = [];
  const other = await listen(t, "mixed", async () => assert.fail("v2 ran a message of v1"), { deployment: "v2" });
  const follower = worldOf("mixed", { deployment: "v1", baseUrl: other.baseUrl });
  await follower.queue(queueName, { runId: "run" });
  await follower.start();
  await until(() => warn.mock.callCount() > 0);
  await follower.close();
  assert.match(warn.mock.calls[0]?.arguments[0], /a server of v2 got a message for v1/);
  await serve(t, "mixed", async (_runId, _world, attempt) => attempts.push(attempt), { deployment: "v1" });
  await until(() => attempts.length > 0);
  assert.deepEqual(attempts, [1]);
});

test("a name that the queue could not keep apart is refused", async () => {
  for (const deployment of ["", "a\nb", "a b", "latest", "x".repeat(101)]) {
    assert.throws(() => worldOf("names", { deployment }), /is not a valid name for a deployment/);
    await assert.rejects(worldOf("names").queue(queueName, { runId: "run" }, { deploymentId: deployment }), { status: 400 });
  }
});

test("in production, only a server without a deployment refuses to start", async (t) => {
  process.env.NODE_ENV = "production";
  t.after(() => {
    delete process.env.NODE_ENV;
    delete process.env.NEXT_PHASE;
  });
  const got: string[] = [];
  const { world } = await listen(t, "production", async () => got.push("unnamed"));
  await world.queue(queueName, { runId: "open" }); // a script or a route needs no name
  await assert.rejects(world.start(), /HAWSER_WORKFLOW_DEPLOYMENT=hawser until/);
  await serve(t, "production", async () => got.push("v1"), { deployment: "v1" });
  await serve(t, "production", async (runId) => got.push(`hawser ${runId}`), { deployment: "hawser" });
  await until(() => got.length > 0);
  assert.deepEqual(got, ["hawser open"]);
  process.env.NEXT_PHASE = "phase-production-build";
  await serve(t, "build", async () => {});
});

test("the latest deployment is the last one that started for the first time, until the command sets it", async (t) => {
  const latest = () => worldOf("latest", { deployment: "mine" }).resolveLatestDeploymentId?.();
  assert.equal(await latest(), "mine");
  for (const deployment of ["v1", "v2", "v1", "hawser"]) await serve(t, "latest", async () => {}, { deployment });
  assert.equal(await latest(), "v2");
  assert.deepEqual(await command("latest", "latest", "v1"), { code: 0, stdout: "v1\n", stderr: "" });
  await serve(t, "latest", async () => {}, { deployment: "v2" });
  assert.equal((await command("latest", "latest", "typo")).code, 2);
  assert.equal(await latest(), "v1");
});

test("the command counts the unfinished runs and the servers of each deployment", async (t) => {
  const v1 = await serve(t, "list", async () => {}, { deployment: "v1" });
  const v2 = await serve(t, "list", async () => {}, { deployment: "v2" });
  await write(v1, await begin(v1, "hooked"), "hook_created", "h", { token: "approval" });
  await write(v2, await begin(v2, "done"), "run_completed", undefined, { output: bytes });
  await writeAsOldRelease("list", "old", "run_created", "pending");
  const runInput = { deploymentId: "v3", workflowName: "order", input: bytes, specVersion: v1.specVersion };
  await v2.queue(queueName, { runId: "only queued", runInput }, { deploymentId: "v3" });
  await v1.close();
  await until(async () => (await hawser.call("GET", "locks", { query: { prefix: "list/servers/v2" } })).body.length > 50);

  const table = (await command("list", "deployments")).stdout.split("\n").map((line) => line.split(/ {2,}/));
  assert.deepEqual(table.slice(1, -1), [
    ["v1", "1", "0"],
    ["v2 (latest)", "0", "1"],
    ["hawser", "1", "0"],
    ["v3", "1", "0"],
  ]);
  const drained = async (id: string) => (await command("list", "deployments", "--drained", id)).code;
  assert.deepEqual([await drained("v1"), await drained("v2"), await drained("")], [1, 0, 2]);
});

test("a mistyped name or prefix does not count as drained", async (t) => {
  await serve(t, "typo", async () => {}, { deployment: "3f2a9c1" });
  const drained = (prefix: string, id: string) => command(prefix, "deployments", "--drained", id);
  assert.equal((await drained("typo", "3f2a9c1e")).code, 2);
  assert.equal((await drained("other", "hawser")).code, 2);
  assert.deepEqual(await drained("typo", "hawser"), { code: 0, stdout: "hawser has 0 unfinished runs\n", stderr: "" });
});

test("the end of a run deletes its timers, and a message of an ended run is dropped", async (t) => {
  const handled: string[] = [];
  const world = worldOf("timers", { deployment: "v1" });
  for (const runId of ["cancelled", "completed", "sleeping"]) {
    await world.queue(queueName, { runId: await begin(world, runId) }, { delaySeconds: 86_400, idempotencyKey: "sleep" });
  }
  await write(world, "cancelled", "run_cancelled");
  assert.equal((await namesBelow("timers/queue")).length, 2);
  for (const runId of ["cancelled", "completed"]) await world.queue(queueName, { runId });
  const complete = (runId: string) => {
    handled.push(runId);
    return write(world, runId, "run_completed", undefined, { output: bytes });
  };
  await serve(t, "timers", complete, { deployment: "v1" });
  await until(async () => (await namesBelow("timers/queue")).length === 1);
  assert.deepEqual([await namesBelow("timers/queue"), handled], [["timers/queue/sleeping sleep.key"], ["completed"]]);
});
