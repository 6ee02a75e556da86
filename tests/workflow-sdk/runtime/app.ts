// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Builds the workflows in this folder with the SDK's compiler, and runs servers for them.

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const builtFrom = ".well-known/built-from";

/** Returns the argument of `start` for a workflow in the file workflows/FILE.ts. */
export const workflowOf = (file: string, name: string) => ({ workflowId: `workflow//./workflows/${file}//${name}` });

/** Compiles the folder workflows into the folder .well-known, unless the workflows and the SDK are unchanged. */
export function build(): void {
  const inputs = [...readdirSync("workflows").map((file) => `workflows/${file}`), "node_modules/workflow/package.json"];
  const hash = inputs.reduce((sum, file) => sum.update(file).update(readFileSync(file)), createHash("sha256")).digest("hex");
  if (existsSync(builtFrom) && readFileSync(builtFrom, "utf8") === hash) return;
  rmSync(builtFrom, { force: true });
  const script = `
    import { StandaloneBuilder } from "@workflow/builders";
    const at = (name) => ".well-known/workflow/v1/" + name + ".mjs";
    const paths = { stepsBundlePath: at("step"), workflowsBundlePath: at("flow"), webhookBundlePath: at("webhook") };
    await new StandaloneBuilder({ buildTarget: "standalone", dirs: ["workflows"], workingDir: process.cwd(), ...paths }).build();`;
  execFileSync(process.execPath, ["--input-type=module", "--eval", script], { stdio: "inherit" });
  writeFileSync(builtFrom, hash);
}

/** Polls until `check` returns a truthy value, and returns that value. It throws after `seconds`. */
export async function until<T>(what: string, check: () => T | Promise<T>, seconds = 200): Promise<NonNullable<T>> {
  for (const end = performance.now() + 1000 * seconds; ; await sleep(100)) {
    const found = await check();
    if (found) return found;
    if (performance.now() > end) throw new Error(`waited ${seconds} s in vain for ${what}`);
  }
}

/** Reads a stream to its end. */
export async function valuesOf(stream: ReadableStream): Promise<unknown[]> {
  const values: unknown[] = [];
  for await (const value of stream) values.push(value);
  return values;
}

/** A server process. */
export class AppServer {
  readonly process: ChildProcess;
  /** Resolves when the server prints "ready". */
  readonly ready: Promise<void>;
  /** Resolves when the process has exited and its output has been read. */
  readonly ended: Promise<unknown>;

  /** Starts Node.js with the arguments, and passes each line of its output to `onLine`. */
  constructor(env: NodeJS.ProcessEnv, onLine: (line: string) => void, args = ["server.ts"], cwd = ".") {
    const child = spawn(process.execPath, args, { cwd, env: { ...process.env, ...env }, stdio: ["ignore", "pipe", "inherit"] });
    this.process = child;
    this.ended = once(child, "close");
    this.ready = new Promise((resolve, reject) => {
      createInterface({ input: child.stdout }).on("line", (line) => (line === "ready" ? resolve() : onLine(line)));
      void this.ended.then(() => reject(new Error("the server exited before it was ready")));
    });
  }

  /** Sends a signal, and waits for the end of the process. */
  async stop(signal: "SIGKILL" | "SIGTERM" = "SIGKILL"): Promise<void> {
    this.process.kill(signal);
    await this.ended;
  }
}
