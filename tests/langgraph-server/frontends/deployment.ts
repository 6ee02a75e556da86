// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs a node, two server processes behind a load balancer, and the services that graph.py calls.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import { eventually, type Server, serve } from "@hawserdb/test-starter";
import { startServer } from "hawserdb/testing";

export const timeout = 60_000;

/** Listens on a free port, and returns the URL. */
export async function listen(server: net.Server): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${(server.address() as net.AddressInfo).port}`;
}

/** Records the graph's calls, and holds the calls with one name. */
class World {
  readonly calls = new Set<string>();
  readonly waiting = new Map<http.ServerResponse, number>(); // the values are pids
  held = "";

  readonly server = http.createServer((request, response) => {
    const query = new URLSearchParams(request.url?.slice(1));
    this.calls.add(String(query.get("name")));
    if (query.get("name") !== this.held) return void response.end();
    this.waiting.set(response, Number(query.get("pid")));
    response.on("close", () => this.waiting.delete(response));
  });

  release(): void {
    this.held = "";
    for (const response of this.waiting.keys()) response.end();
  }
}

export const world = new World();
const node = await startServer();
const env = { HAWSER_URL: node.url, WORLD_URL: await listen(world.server) };
const servers = new Set<Server>();
const connections = new Set<net.Socket>();
let turn = 0;

const balancer = net.createServer((socket) => {
  const server = [...servers][turn++ % servers.size];
  if (!server) return void socket.destroy();
  connections.add(socket);
  const upstream = net.connect(Number(new URL(server.url).port), "127.0.0.1");
  socket.pipe(upstream).pipe(socket);
  for (const each of [socket, upstream]) each.on("error", () => socket.destroy());
  socket.on("close", () => (connections.delete(socket) ? upstream.destroy() : upstream.unref()));
});
export const apiUrl = await listen(balancer);

async function startProcess(): Promise<void> {
  servers.add(await serve({ project: new URL("..", import.meta.url), env }));
}

async function kill(server: Server): Promise<void> {
  servers.delete(server);
  await server.kill();
}

/** Clears the world, and waits until two processes listen. */
export async function reset(): Promise<void> {
  world.release();
  world.calls.clear();
  await Promise.all(Array.from({ length: 2 - servers.size }, startProcess));
}

/** Kills the process of the held call, and waits until the other process repeats that call. */
export async function killWorker(): Promise<void> {
  await eventually(() => world.waiting.size, 1);
  const [pid] = world.waiting.values();
  await kill([...servers].find((server) => server.pid === pid) ?? assert.fail(`process ${pid} is unknown`));
  // Act as if the killed process had also served all streams: the clients lose them, and no server notices a disconnect.
  for (const socket of connections) socket.destroy();
  connections.clear();
  await eventually(() => [...world.waiting.values()].some((other) => other !== pid), true);
}

export async function stop(): Promise<void> {
  await Promise.all([...servers].map(kill));
  for (const socket of connections) socket.destroy();
  balancer.close();
  world.server.close().closeAllConnections();
  await node.stop();
}
