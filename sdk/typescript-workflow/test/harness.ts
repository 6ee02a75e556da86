// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// One node for the tests of a file, and servers whose handlers replace the runtime.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { after, type TestContext } from "node:test";
import type { AnyEventRequest, EventResult } from "@workflow/world";
import { Hawser } from "hawserdb";
import { encodeRow } from "hawserdb/records";
import { startServer } from "hawserdb/testing";
import { createWorld, type WorldOptions } from "../src/index.js";

// The compiled tests are one directory deeper than their sources, so the two paths differ.
export const { relayTo, until }: typeof import("../../typescript/dist/test/relay.js") = await import(
  new URL("../../../typescript/dist/test/relay.js", import.meta.url).href
);

export type World = ReturnType<typeof createWorld>;

export const hawser = await startServer();
after(() => hawser.stop());

export const queueName = "__wkf_workflow_order";
export const bytes = new Uint8Array([0, 1, 255]);

/** Returns a World that is not started. */
export const worldOf = (prefix: string, options: WorldOptions = {}) => createWorld({ hawser, prefix, ...options });

/** Creates an event. */
export function write(world: World, runId: string, type: string, id?: string, eventData?: object, params?: object) {
  const create = world.events.create as (runId: string, event: AnyEventRequest, params?: object) => Promise<EventResult>;
  return create(runId, { eventType: type, correlationId: id, eventData } as AnyEventRequest, params);
}

/** Creates and starts a run on the World's deployment. */
export async function begin(world: World, runId: string, fields: object = {}): Promise<string> {
  const deploymentId = await world.getDeploymentId();
  await write(world, runId, "run_started", undefined, { deploymentId, workflowName: "order", input: bytes, ...fields });
  return runId;
}

/** Appends an event to a run as release 0.4.0 does: without tags, and with two labels. */
export async function writeAsOldRelease(prefix: string, runId: string, eventType: string, status: string): Promise<void> {
  const agent = hawser.agent(`${prefix}/runs/${runId}`);
  const before = new TextDecoder().decode(await agent.load({ default: new Uint8Array() }));
  const eventData = { deploymentId: "hawser", workflowName: "order", input: bytes };
  const line = encodeRow({ eventType, eventData, runId, createdAt: new Date() });
  const options = { contentType: "application/jsonl", labels: { status, workflow: "order" } };
  await agent.save(new TextEncoder().encode(`${before}${line}\n`), options);
}

/** Returns the names of the agents below a prefix. */
export async function namesBelow(prefix: string, tags?: string[]): Promise<string[]> {
  const names = [];
  for await (const { agent } of hawser.agents({ prefix, ...(tags && { tags }) })) names.push(agent);
  return names;
}

/** Returns a promise and the function that resolves it. */
export function gate(): [opened: Promise<void>, open: () => void] {
  let open = () => {};
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return [opened, open];
}

/** Handles the message of a run. `world` is the World for the calls of the runtime. */
export type Handle = (runId: string, world: World, attempt: number) => Promise<unknown>;

/** Serves the workflow route until the test ends. As in the runtime, the route has its own World. The server's World is not started. */
export async function listen(t: TestContext, prefix: string, handle: Handle, options: WorldOptions = {}) {
  const settings = { hawser: new Hawser(hawser.url), ttl: 600_000, ...options };
  const route = worldOf(prefix, settings).createQueueHandler("__wkf_workflow_", (message, { attempt }) =>
    handle((message as { runId: string }).runId, world, attempt),
  );
  const statuses: number[] = [];
  const server = createServer(async (request, answer) => {
    const response = await route(new Request("http://localhost", { method: "POST", body: await text(request) }));
    statuses.push(response.status);
    answer.writeHead(response.status, Object.fromEntries(response.headers));
    for await (const chunk of response.body ?? []) answer.write(chunk);
    answer.end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const baseUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const world = worldOf(prefix, { baseUrl, ...settings });
  t.after(async () => {
    await world.close();
    server.close();
    server.closeAllConnections();
  });
  return { world, baseUrl, statuses };
}

/** Like `listen`, but starts the World and returns it. */
export async function serve(t: TestContext, prefix: string, handle: Handle, options: WorldOptions = {}): Promise<World> {
  const { world } = await listen(t, prefix, handle, options);
  await world.start();
  return world;
}
