// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs the LangGraph server for graph.py, with its data in a temporary folder.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { isDeepStrictEqual } from "node:util";

const timeout = 120_000;

/** Starts the server, and returns its URL and a function that stops it. */
export async function startServer() {
  const folder = await mkdtemp(join(tmpdir(), "hawser-clienttest-"));
  const source = fileURLToPath(new URL("../../../sdk/python/src", import.meta.url));
  const env = { ...process.env, PYTHONPATH: source, HAWSER_URL: `file:${folder}` };
  const command = ["-m", "hawserdb.langgraph", "serve", "--port", "0", "--ttl", "30"];
  const options = { env, cwd: new URL(".", import.meta.url), stdio: ["ignore", "ignore", "pipe"] };
  const child = spawn(process.env.HAWSER_PYTHON ?? "python3", command, options);
  process.on("exit", () => child.kill("SIGKILL"));
  const exited = once(child, "exit");
  const url = await new Promise((resolve, reject) => {
    exited.then(([code]) => reject(new Error(`the server has exited with code ${code}`)), reject);
    createInterface(child.stderr).on("line", (line) => {
      const found = /running on (\S+)/.exec(line);
      if (found) resolve(found[1]);
      else if (!line.startsWith("INFO")) console.error(line);
    });
  });
  const stop = async () => {
    child.kill("SIGTERM");
    await exited;
    await rm(folder, { recursive: true });
  };
  return { url, stop };
}

/** Waits until `read` returns the expected value. */
export async function eventually(read, expected) {
  const deadline = Date.now() + timeout;
  for (let actual = await read(); !isDeepStrictEqual(actual, expected); actual = await read()) {
    if (Date.now() > deadline) assert.deepEqual(actual, expected);
    await setTimeout(20);
  }
}
