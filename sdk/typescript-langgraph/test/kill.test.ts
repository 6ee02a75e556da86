// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { startServer } from "hawserdb/testing";

const program = fileURLToPath(new URL("../dist/examples/interview.js", import.meta.url));

it("has another process continue the example after kill -9", async () => {
  const hawser = await startServer();
  onTestFinished(() => hawser.stop());
  const [rope, knot, anchor] = ["a rope", "a knot", "an anchor"].map((what) => `answering What is ${what}?`);
  const lines: string[] = [];
  let isKilled = false;
  // Restart the worker until it succeeds. It exits with an error when it is killed, and also when
  // it loses the thread after a long stall.
  for (let code: number | null = null; code !== 0;) {
    const env = { ...process.env, HAWSER_URL: hawser.url };
    const worker = spawn(process.execPath, [program, "50"], { env, stdio: ["ignore", "pipe", "inherit"] });
    createInterface({ input: worker.stdout }).on("line", (line) => {
      lines.push(line);
      if (!isKilled && line === knot) isKilled = worker.kill("SIGKILL");
    });
    [code] = await once(worker, "close");
  }
  expect(lines.filter((line) => line === knot).length).toBeGreaterThan(1);
  const steps = lines.filter((line, i) => line !== lines[i - 1]); // drop consecutive repeats; the model is never asked again for an answer that was saved
  expect(steps).toEqual([rope, knot, anchor, "6 messages, the last one: You asked: What is an anchor?"]);
});
