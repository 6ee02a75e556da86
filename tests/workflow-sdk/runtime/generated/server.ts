// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A server of a generated plan. It prints "ready", the calls of its steps, and "grace ended" if closing took that long.
// It prints "early step" if a step begins before its start is saved, because then another server could run it too.

import { serve } from "@hono/node-server";
import type { AnyEventRequest } from "@workflow/world";
import { setWorld } from "workflow/runtime";

const grace = 5000;

const { createWorld } = await import(process.env.WORKFLOW_TARGET_WORLD as string);
const world = createWorld({ concurrency: Number(process.env.CONCURRENCY), grace, ttl: Number(process.env.TTL ?? 10_000) });
const started = new Set<string | undefined>();
const { create } = world.events;
world.events.create = async (runId: string, event: AnyEventRequest, params: unknown) => {
  const result = await create(runId, event, params);
  if (event.eventType === "step_started") started.add(event.correlationId);
  return result;
};
const recordStepExecution = world.telemetry?.recordStepExecution;
world.telemetry = {
  recordStepExecution(stepId: string) {
    if (!started.has(stepId)) console.log("early step");
    recordStepExecution?.(stepId);
  },
};
setWorld(world);
const { POST } = await import(new URL("../.well-known/workflow/v1/flow.mjs", import.meta.url).href);
process.env.PORT = await new Promise((resolve) => {
  serve({ fetch: POST, port: 0, hostname: "localhost" }, ({ port }) => resolve(String(port)));
});
process.on("SIGTERM", async () => {
  setTimeout(() => console.log("grace ended"), grace - 1);
  await world.close();
  process.exit(0);
});
await world.start();
console.log("ready");
