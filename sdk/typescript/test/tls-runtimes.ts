// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Checks that a runtime obeys timeouts and aborts under TLS. It needs $HAWSER_BINARY.
//
//   node tls-runtimes.js COMMAND...    runs the client with COMMAND, such as "deno run --allow-all"

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Hawser } from "../src/index.js";
import { until } from "./relay.js";

const patient = 3_600_000; // a timeout that the client never reaches

/** Makes each call on a reused connection, which Deno treats differently. */
async function runClient(frozen: string, healthy: string, tlsCa: string): Promise<void> {
  const both = new Hawser({ url: `${frozen},${healthy}`, tlsCa, timeout: patient });
  await both.call("GET", "warm", { attempt: patient });
  await both.call("GET", "held", { attempt: 500 }); // the healthy node answers

  const db = new Hawser({ url: frozen, tlsCa, timeout: patient });
  await db.call("GET", "warm");
  const stop = new AbortController();
  const waiting = db.call("GET", "held/aborted", { wait: patient, signal: stop.signal });
  const open = async () => (await db.call("GET", "open")).json() as string[];
  await until(async () => (await open()).some((path) => path.includes("aborted")));
  stop.abort();
  await assert.rejects(waiting, { name: "AbortError" });
  await until(async () => (await open()).length === 0); // an abandoned request could still be granted a claim
}

/** Starts a node, and returns its URL. A frozen node never answers the path `held`, and lists such requests. */
async function startNode(dir: string, isFrozen: boolean): Promise<string> {
  const open = new Set<{ url?: string | undefined }>();
  const files = { cert: readFileSync(join(dir, "n1.pem")), key: readFileSync(join(dir, "n1-key.pem")) };
  const server = createServer(files, (request, response) => {
    if (isFrozen && request.url?.includes("held")) {
      open.add(request);
      response.once("close", () => open.delete(request));
      return;
    }
    response.setHeader("Content-Type", "application/json").end(JSON.stringify(Array.from(open, ({ url }) => url)));
  });
  server.keepAliveTimeout = patient;
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Runs the client in a runtime, and returns its exit code. */
async function check([program, ...flags]: string[]): Promise<number> {
  const dir = mkdtempSync(join(tmpdir(), "hawser-"));
  try {
    for (const words of [["create-ca"], ["create-node", "n1"]]) {
      execFileSync(process.env.HAWSER_BINARY || "hawser", ["cert", ...words], { cwd: dir });
    }
    const settings = [await startNode(dir, true), await startNode(dir, false), join(dir, "ca.pem")];
    const args = [...flags, fileURLToPath(import.meta.url), "--client", ...settings];
    const client = spawn(program as string, args, { stdio: "inherit", timeout: 120_000, killSignal: "SIGKILL" });
    const [code] = await once(client, "exit");
    console.log(`${program} ${code === 0 ? "obeys" : "ignores"} timeouts and aborts under TLS`);
    return code ?? 1;
  } finally {
    rmSync(dir, { recursive: true });
  }
}

const [first, ...rest] = process.argv.slice(2);
if (first === "--client") await runClient(...(rest as [string, string, string]));
process.exit(first === "--client" ? 0 : await check(process.argv.slice(2)));
