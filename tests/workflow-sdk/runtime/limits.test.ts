// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs exceed the runtime's limits on two healthy servers.

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { getHookByToken, start } from "workflow/api";
import { startServer } from "../../../sdk/typescript/dist/src/testing.js";
import { AppServer, until, valuesOf, workflowOf } from "./app.ts";
import { smallLimits } from "./limits.ts";

const hawser = await startServer();
process.env.HAWSER_URL = hawser.url;
process.env.WORKFLOW_FRAMED_STREAM_MAX_RECONNECTS = "1";
const env = {
  ...smallLimits,
  WORKFLOW_MAX_QUEUE_DELIVERIES: "3",
  WORKFLOW_MAX_EVENTS: "40",
  CONCURRENCY: "100",
  TTL: "600000",
};
const printed: string[] = [];
const servers = [0, 1].map(() => new AppServer(env, (line) => printed.push(line), ["generated/server.ts"]));
const times = (line: string) => printed.filter((other) => other === line).length;
const run = (workflow: string, ...args: unknown[]) => start(workflowOf("limits", workflow), args);
const resultOf = async (workflow: string, ...args: unknown[]) => (await run(workflow, ...args)).returnValue;

beforeAll(async () => void (await Promise.all(servers.map(({ ready }) => ready))));
afterAll(async () => {
  await Promise.all(servers.map((server) => server.stop()));
  await hawser.stop();
});

describe.concurrent("beyond the limits", () => {
  test("a run's first step begins after its start is saved", async () => {
    expect(await resultOf("polling", "first", 1)).toBe("first");
    expect([times("first"), times("early step")]).toEqual([1, 0]);
  });

  test.each(["long", "parent"])("the long step of the workflow %s runs once", async (workflow) => {
    expect(await resultOf(workflow, workflow, 8000)).toBe(`after ${workflow}`);
    expect([times(workflow), times(`after ${workflow}`)]).toEqual([1, 1]);
  });

  test("a step gets all of its retries", async () => {
    expect(await resultOf("polling", "sixth", 6)).toBe("sixth");
    expect(times("sixth")).toBe(6);
  });

  test("a step gets no further retry", async () => {
    await expect(resultOf("polling", "never", 7)).rejects.toThrow("failed after 5 retries");
    expect(times("never")).toBe(6);
  });

  test("a run with too many events fails", async () => {
    await expect(resultOf("endless")).rejects.toThrow(/events/);
  });

  test.each(["completed", "failed", "cancelled"])("the stream of a %s run ends after its last chunk", async (status) => {
    const started = await run("unclosed", status);
    const live = valuesOf(started.getReadable());
    if (status === "cancelled") {
      await until("the hook", () => getHookByToken(status).catch(() => undefined));
      await started.cancel();
    }
    expect([await live, await started.status]).toEqual([[...status], status]);
    const later = [{ startIndex: -2 }, { namespace: "unused" }].map((options) => valuesOf(started.getReadable(options)));
    expect(await Promise.all(later)).toEqual([[...status.slice(-2)], []]);
  });

  test("a grandchild writes to the stream of an ended run", async () => {
    expect(await valuesOf((await run("handingOn", 2)).getReadable())).toEqual(["late"]);
  });

  test("a stream that is a result outlasts its run", async () => {
    expect(await valuesOf((await resultOf("downloading")) as ReadableStream)).toEqual(["late"]);
  });
});
