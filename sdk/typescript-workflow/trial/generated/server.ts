// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A server of a generated plan. It prints "ready", the calls of its steps, and "grace ended" if closing took that long.

import { serve } from "@hono/node-server";
import { setWorld } from "workflow/runtime";

const grace = 5000;

const { createWorld } = await import(process.env.WORKFLOW_TARGET_WORLD as string);
const world = createWorld({ concurrency: Number(process.env.CONCURRENCY), grace });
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
