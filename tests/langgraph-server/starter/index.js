// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Starts the LangGraph server of this checkout for tests in JavaScript. index.d.ts describes the functions.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { isDeepStrictEqual } from "node:util";

export const python = process.env.HAWSER_PYTHON ?? "python3";
const source = fileURLToPath(new URL("../../../sdk/python/src", import.meta.url));

export async function serve({ project, env, port = "0", flags = [], isQuiet = false }) {
  const child = spawn(python, ["-m", "hawserdb.langgraph", "serve", "--port", port, ...flags], {
    cwd: project,
    env: { ...process.env, PYTHONPATH: source, ...env },
    stdio: ["ignore", "ignore", "pipe"],
  });
  const killAtExit = () => child.kill("SIGKILL");
  process.on("exit", killAtExit);
  child.on("exit", () => process.off("exit", killAtExit));

  const log = [];
  const page = await new Promise((resolve, reject) => {
    child.on("error", reject);
    child.on("close", (code) => reject(new Error(`the server has exited with code ${code}:\n${log.join("\n")}`)));
    createInterface(child.stderr).on("line", (line) => {
      log.push(line);
      if (line.startsWith("Try:")) resolve(line.slice("Try:".length).trim());
      if (!isQuiet && !line.startsWith("INFO")) console.error(line);
    });
  });
  const kill = async (signal = "SIGKILL") => {
    if (child.kill(signal)) await once(child, "exit");
  };
  return { pid: child.pid, url: new URL(page).origin, page, kill };
}

export async function eventually(read, expected) {
  const deadline = Date.now() + 180_000;
  for (let actual = await read(); !isDeepStrictEqual(actual, expected); actual = await read()) {
    if (Date.now() > deadline) assert.deepEqual(actual, expected);
    await setTimeout(50);
  }
}
