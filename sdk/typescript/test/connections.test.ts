// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Dead connections, slow connections and name servers. tests/network has the real timeouts.

import assert from "node:assert/strict";
import dns from "node:dns";
import { on, once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { PassThrough } from "node:stream";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { Hawser } from "../src/index.js";
import { Dial } from "../src/transport/dial.js";
import { lookup } from "../src/transport/host.js";
import { until } from "./relay.js";

test("a call with one URL tries only one dead connection", async (t) => {
  const sockets: Socket[] = [];
  let dead = new Set<Socket>();
  let dropped = 0;
  const server = createServer({ keepAliveTimeout: 120_000 }, (request, response) => {
    if (dead.has(request.socket)) dropped++;
    else response.writeHead(204).end();
  });
  server.on("connection", (socket) => sockets.push(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const db = new Hawser({ url: `127.0.0.1:${(server.address() as AddressInfo).port}`, timeout: 20_000 });
  await Promise.all(Array.from({ length: 5 }, () => db.call("GET", "cluster")));
  dead = new Set(sockets);
  await db.call("GET", "cluster");
  assert.equal(dropped, 1);
});

test("a burst of saves uses the idle connections to a follower, instead of opening as many to the leader", async (t) => {
  const count = 300; // more than Node.js keeps by default
  const time = performance.now();
  t.mock.method(performance, "now", () => time);
  const held: ServerResponse[] = [];
  let connections = 0;
  const urls: string[] = [];
  for (const role of ["follower", "leader"]) {
    const server = createServer({ keepAliveTimeout: 120_000 }, (request, response) => {
      response.setHeader("Raft-Role", `${role}; term=1`).setHeader("Request", role).setHeader("Content-Type", "application/json");
      if (!request.url?.includes("/held")) response.end();
      else if (held.push(response) === count) for (const waiting of held.splice(0)) waiting.end();
    });
    server.on("connection", () => connections++);
    await once(server.listen({ port: 0, host: "127.0.0.1", backlog: 2 * count }), "listening");
    t.after(() => server.close().closeAllConnections());
    urls.push(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  }
  const db = new Hawser({ url: urls.join() });
  const save = (name: string) => db.call("PUT", `state/${name}`, { body: "{}", write: true });
  await until(async () => (await save("a")).headers.get("Request") === "leader");
  t.mock.timers.enable({ apis: ["setTimeout"] }); // no attempt times out on a busy machine
  await Promise.all(Array.from({ length: count }, () => db.call("GET", "messages/held")));
  const before = connections;
  await Promise.all(Array.from({ length: count }, () => save("held")));
  assert.ok(connections - before <= 64, `${count} saves have opened ${connections - before} connections`);
  assert.equal((await save("a")).headers.get("Request"), "leader");
});

describe("a slow request stays open during its retry", { concurrency: true }, () => {
  for (const { name, write, status, want } of [
    { name: "success", write: true, status: 204, want: "first" },
    { name: "rejected read", write: false, status: 404, want: "not_found" },
    { name: "rejected write", write: true, status: 404, want: "retry" },
  ]) {
    test(name, async (t) => {
      const server = createServer();
      await once(server.listen(0, "127.0.0.1"), "listening");
      t.after(() => server.close().closeAllConnections());
      const requests = on(server, "request");
      const db = new Hawser({ url: `127.0.0.1:${(server.address() as AddressInfo).port}`, timeout: 20_000 });
      const got = db.call("POST", "slow", { write }).then(
        (answer) => answer.headers.get("Request"),
        (error) => error.code,
      );
      const [{ socket }, first] = (await requests.next()).value ?? [];
      const firstClosed = once(socket, "close");
      const [, retry] = (await requests.next()).value ?? [];
      const retryClosed = once(retry, "close");
      first.writeHead(status, { Request: "first", Connection: "close" }).end('{"code": "not_found", "retry": "never"}');
      await firstClosed;
      if (want === "retry") retry.writeHead(204, { Request: "retry" }).end();
      assert.equal(await got, want);
      await retryClosed;
    });
  }
});

test("a slow connection gets a competitor, and serves the next attempt", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const [slow, competitor] = [new PassThrough(), new PassThrough()];
  const unused = [slow, competitor];
  const connect = () => unused.shift() as PassThrough;
  const dial = new Dial();
  const run = promisify(dial.run.bind(dial));
  const timeout = new AbortController();
  const first = run(connect, timeout.signal);
  t.mock.timers.tick(2000);
  timeout.abort();
  await assert.rejects(first);
  assert.ok(dial.isUnsent);
  slow.emit("connect");
  assert.ok(competitor.destroyed);
  assert.equal(await run(connect, new AbortController().signal), slow);
});

test("a host keeps its latest address while the name server fails", async (t) => {
  let answer = "";
  t.mock.method(dns, "lookup", (_name: string, _options: object, done: (error: unknown, found?: object[]) => void) => {
    if (answer === "failure") done({ code: "EAI_AGAIN" });
    else if (answer !== "silence") done(null, [{ address: answer, family: 4 }]);
  });
  const found = [];
  for (answer of ["127.0.0.1", "127.0.0.2", "failure", "silence"]) found.push(await promisify(lookup)("node.test", {}));
  assert.deepEqual(found, ["127.0.0.1", "127.0.0.2", "127.0.0.2", "127.0.0.2"]);
});
