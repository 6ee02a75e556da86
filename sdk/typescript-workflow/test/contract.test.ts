// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { text } from "node:stream/consumers";
import { test } from "node:test";
import { createWorld } from "../src/index.js";

// The compiled tests are one directory deeper than their sources, so the two paths differ.
const { checkContract, marker }: typeof import("../../typescript/dist/test/contract.js") = await import(
  new URL("../../../typescript/dist/test/contract.js", import.meta.url).href
);

for (const prefix of ["workflow", "acme/eu"]) {
  test(`the commands cover all data of workflow-sdk below ${prefix}`, () =>
    checkContract("workflow-sdk", async (hawser) => {
      const world = createWorld({ hawser, prefix });
      const [runId, input] = ["wrun_1", new TextEncoder().encode(marker)];
      await world.events.create(runId, {
        eventType: "run_created",
        eventData: { deploymentId: "d", workflowName: "order", input },
      });
      await world.events.create(runId, {
        eventType: "hook_created",
        correlationId: "h",
        eventData: { token: "token", metadata: input },
      });
      await world.queue("__wkf_workflow_order", { runId, traceCarrier: { marker } });
      await world.streams.write(runId, "out", marker);
      await world.streams.close(runId, "out");
      async function read() {
        const [run] = (await world.runs.list()).data;
        return run && [run, await world.hooks.getByToken("token"), await text((await world.streams.get(runId, "out")) as never)];
      }
      return { name: `${prefix}/runs/${runId}`, status: "waiting", read };
    }));
}
