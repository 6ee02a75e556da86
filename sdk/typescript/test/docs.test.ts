// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { execFile, execFileSync, spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { startServer } from "../src/testing.js";
import * as aged from "./aged.js";

const root = fileURLToPath(new URL("../..", import.meta.url));

const guides =
  "agents effects messages several-agents ownership history resilience health registry typescript serve streams tags agent-deploy".split(
    " ",
  );

/** Returns the code blocks of a page that have the given language. */
function blocksOf(page: string, language: string): string[] {
  const text = readFileSync(`${root}/../../docs/${page}.md`, "utf8");
  return Array.from(text.matchAll(/```(\w+)\n(.*?)```/gs)).flatMap(([, name, block]) =>
    name === language ? [block as string] : [],
  );
}

/**
 * Joins the guide's programs into one, in which each sees the names of earlier ones and may
 * redeclare them.
 */
function programOf(guide: string): string {
  const blocks = blocksOf(guide, "ts");
  assert.ok(blocks.length > 0);
  const imports = blocks.flatMap((block) => block.match(/^import .*$/gm) ?? []);
  return [...imports, ...blocks.map((block) => `{\n${block.replace(/^import .*$/gm, "")}`), "}".repeat(blocks.length)].join("\n");
}

/** Type-checks programs, and compiles each to dist/guide/NAME.js. */
function compile(programs: Record<string, string>): void {
  mkdirSync(`${root}/dist/guide`, { recursive: true });
  for (const [name, program] of Object.entries(programs)) writeFileSync(`${root}/dist/guide/${name}.ts`, program);
  const files = Object.keys(programs).map((name) => `dist/guide/${name}.ts`);
  const options = "--ignoreConfig --strict --target es2022 --module nodenext --types node --skipLibCheck".split(" ");
  const compiler = createRequire(import.meta.url)
    .resolve("typescript/package.json")
    .replace("package.json", "bin/tsc");
  execFileSync(process.execPath, [compiler, ...options, ...files], { cwd: root, stdio: "inherit" });
}

/** Starts a compiled program, and collects its output. */
function start(t: TestContext, name: string, cwd: string, url = "") {
  const env = { ...process.env, HAWSER_URL: url };
  const child = spawn(process.execPath, [`${root}/dist/guide/${name}.js`], { cwd, env, stdio: ["ignore", "pipe", "inherit"] });
  t.after(() => child.kill("SIGKILL"));
  const started = { child, output: "" };
  child.stdout.on("data", (text) => {
    started.output += text;
  });
  return started;
}

async function until(t: TestContext, { child }: ReturnType<typeof start>, condition: () => Promise<boolean> | boolean) {
  while (!(await condition())) {
    assert.equal(child.exitCode, null);
    await sleep(20, undefined, { signal: t.signal });
  }
}

test("the samples of the guides have the right types, and print what the guides show", { timeout: 240_000 }, async (t) => {
  compile(Object.fromEntries(guides.map((guide) => [guide, programOf(guide)])));
  const hawser = await aged.exempt("the guides show the numbers of a new cluster", startServer);
  t.after(() => hawser.stop());
  for (const guide of guides) {
    const env = { ...process.env, HAWSER_URL: hawser.url, HAWSER_NAMESPACE: guide };
    const { stdout } = await promisify(execFile)(process.execPath, [`${root}/dist/guide/${guide}.js`], { env, signal: t.signal });
    assert.equal(stdout, blocksOf(guide, "text").join(""), guide);
  }
});

test("the counter of the quickstart continues after its kill", { timeout: 240_000 }, async (t) => {
  compile({ counter: blocksOf("quickstart", "ts")[0] ?? "" });
  const directory = mkdtempSync(`${tmpdir()}/quickstart-`);
  const first = start(t, "counter", directory);
  await until(t, first, () => first.output.includes("step 2 "));
  const second = start(t, "counter", directory);
  t.after(() => {
    process.kill(JSON.parse(readFileSync(`${directory}/agents.hawser/address`, "utf8")).pid, "SIGKILL");
    rmSync(directory, { recursive: true, maxRetries: 10 });
  });
  first.child.kill("SIGKILL");
  await until(t, second, () => second.output.includes("in process"));
  assert.ok(Number(/step (\d+)/.exec(second.output)?.[1]) > 1);
});

test("the shopper of the quickstart survives its kill, and pays once", { timeout: 240_000 }, async (t) => {
  compile({ shopper: blocksOf("quickstart", "ts")[1] ?? "" });
  const hawser = await startServer();
  t.after(() => hawser.stop());
  const terminal = () => start(t, "shopper", root, hawser.url);
  const hasPaid = async () => {
    const { effects } = (await hawser.call("GET", "effects/shopper")).json() as { effects: { state: string }[] };
    return effects.some(({ state }) => state === "done");
  };

  const first = terminal();
  await until(t, first, async () => first.output.includes("paying for order-1\n") && (await hasPaid()));
  const second = terminal();
  first.child.kill("SIGKILL");
  await until(t, second, () => second.output.includes("in process"));
  assert.match(second.output, /receipt of order-\d+ in process/);
  assert.doesNotMatch(second.output, /paying for order-1\n/);
});
