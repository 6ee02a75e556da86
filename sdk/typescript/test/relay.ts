// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { once } from "node:events";
import { createServer, type IncomingHttpHeaders, request } from "node:http";
import type { AddressInfo } from "node:net";

/** A proxy between a client and a node that can drop and replace responses. */
export interface Relay extends AsyncDisposable {
  readonly url: string;
  /** The URL to which the next request goes. */
  node: string;
  /**
   * The faults for the next requests. `lose` executes a request and closes the connection without a
   * response. `hang` executes a request, sends no response, and hides the client's disconnect from the
   * node. `page` responds with a proxy's error page, and an object is sent as a node's response.
   */
  faults: ("lose" | "hang" | "page" | object)[];
  /** Is awaited before each request is passed on, and may return a node's response to send instead. */
  intercept?: (path: string) => Promise<object | undefined> | object | undefined;
  /** The paths and headers of the received requests. */
  readonly requests: ({ path: string } & IncomingHttpHeaders)[];
  /** The number of executed requests whose response was dropped. */
  lost: number;
  /** The number of responses whose body the node has omitted. */
  omitted: number;
  /** Replaces the node's Raft-Role. */
  role?: string;
  /** Closes all connections. */
  cut(): void;
}

/** Passes requests on to a node. */
export async function relayTo(node: string): Promise<Relay> {
  const requests: Relay["requests"] = [];
  const server = createServer(async (incoming, answer) => {
    requests.push({ path: incoming.url ?? "", ...incoming.headers });
    const fault = relay.faults.shift() ?? (await relay.intercept?.(incoming.url ?? ""));
    if (fault === "page" || typeof fault === "object") {
      incoming.resume();
      const [status, type, body] =
        fault === "page" ? [502, "text/html", "<h1>Bad gateway</h1>"] : [429, "application/problem+json", JSON.stringify(fault)];
      answer.writeHead(status as number, { "Content-Type": type }).end(body);
      return;
    }
    const headers = { ...incoming.headers, host: new URL(relay.node).host };
    const onward = request(relay.node + incoming.url, { method: incoming.method ?? "GET", headers }, (found) => {
      if (found.headers["omitted-body-size"]) relay.omitted++;
      if (relay.role) found.headers["raft-role"] = relay.role;
      if (fault === "lose") {
        relay.lost++;
        found.resume().once("end", () => answer.destroy());
      } else if (fault === "hang") relay.lost++;
      else found.pipe(answer.writeHead(found.statusCode ?? 0, found.headers));
    });
    onward.on("error", () => answer.destroy());
    if (fault !== "lose" && fault !== "hang") answer.on("close", () => onward.destroy());
    incoming.pipe(onward);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const relay: Relay = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    node,
    faults: [],
    requests,
    lost: 0,
    omitted: 0,
    cut: () => server.closeAllConnections(),
    async [Symbol.asyncDispose]() {
      server.close();
      server.closeAllConnections();
      await once(server, "close");
    },
  };
  return relay;
}

const { setTimeout } = globalThis; // some tests mock the global timers

/** Returns when the condition holds; fails the test if that takes too long. */
export async function until(condition: () => unknown | Promise<unknown>, seconds = 30): Promise<void> {
  const end = process.uptime() + seconds; // some tests stop performance.now
  while (!(await condition())) {
    if (process.uptime() > end) throw new Error(`it does not come about: ${condition}`);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}
