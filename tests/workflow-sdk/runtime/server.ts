// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A worker, as a framework would serve it. It prints "ready", and what its steps print.

import { serve } from "@hono/node-server";

const { POST } = await import(new URL(".well-known/workflow/v1/flow.mjs", import.meta.url).href);
await new Promise<void>((resolve) =>
  serve({ fetch: POST, port: 0, hostname: "localhost" }, ({ port }) => {
    process.env.PORT = String(port);
    resolve();
  }),
);
await import(new URL("guide.ts", import.meta.url).href);
console.log("ready");
