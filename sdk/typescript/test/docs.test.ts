// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { startServer } from "../src/testing.js";

const root = fileURLToPath(new URL("../..", import.meta.url));

/**
 * Joins the guide's programs into one, in which each sees the names of earlier ones and may
 * redeclare them.
 */
function programOf(guide: string): string {
  const blocks = Array.from(guide.matchAll(/```ts\n(.*?)```/gs), ([, block]) => block as string);
  assert.ok(blocks.length > 8);
  const imports = blocks.flatMap((block) => block.match(/^import .*$/gm) ?? []);
  return [...imports, ...blocks.map((block) => `{\n${block.replace(/^import .*$/gm, "")}`), "}".repeat(blocks.length)].join("\n");
}

/** Type-checks a program, and compiles it to dist/guide/NAME.js. */
function compile(name: string, program: string): void {
  mkdirSync(`${root}/dist/guide`, { recursive: true });
  writeFileSync(`${root}/dist/guide/${name}.ts`, program);
  const options = "--ignoreConfig --strict --target es2022 --module nodenext --types node --skipLibCheck".split(" ");
  const compiler = createRequire(import.meta.url)
    .resolve("typescript/package.json")
    .replace("package.json", "bin/tsc");
  execFileSync(process.execPath, [compiler, ...options, `dist/guide/${name}.ts`], { cwd: root, stdio: "inherit" });
}

test("the programs of the guide have the right types, and run", { timeout: 120_000 }, async () => {
  compile("guide", programOf(readFileSync(`${root}/../../docs/typescript.md`, "utf8")));
  const hawser = await startServer();
  process.env.HAWSER_URL = hawser.url;
  await import(new URL("../guide/guide.js", import.meta.url).href);
  const { notes } = await hawser.agent("crew/researcher").load<{ notes: object }>();
  assert.deepEqual(Object.keys(notes), ["ropes", "knots", "anchors"]);
  assert.deepEqual((await hawser.agent("alice").receive()).json(), { poem: "ropes" });
  await hawser.stop();
});

test("the program of the quickstart survives its kill, and pays once", { timeout: 240_000 }, async (t) => {
  compile("buyer", /```ts\n(.*?)```/s.exec(readFileSync(`${root}/../../docs/quickstart.md`, "utf8"))?.[1] ?? "");
  const hawser = await startServer();
  t.after(() => hawser.stop());
  const terminal = () => {
    const env = { ...process.env, HAWSER_URL: hawser.url };
    const child = spawn(process.execPath, [`${root}/dist/guide/buyer.js`], { env, stdio: ["ignore", "pipe", "inherit"] });
    t.after(() => child.kill("SIGKILL"));
    const started = { child, output: "" };
    child.stdout.on("data", (text) => {
      started.output += text;
    });
    return started;
  };
  const until = async ({ child }: ReturnType<typeof terminal>, condition: () => Promise<boolean> | boolean) => {
    while (!(await condition())) {
      assert.equal(child.exitCode, null);
      await sleep(20, undefined, { signal: t.signal });
    }
  };
  const hasPaid = async () => {
    const { effects } = (await hawser.call("GET", "effects/shopper")).json() as { effects: { state: string }[] };
    return effects.some(({ state }) => state === "done");
  };

  const first = terminal();
  await until(first, async () => first.output.includes("paying for order-1\n") && (await hasPaid()));
  const second = terminal();
  first.child.kill("SIGKILL");
  await until(second, () => second.output.includes("in process"));
  assert.match(second.output, /receipt of order-\d+ in process/);
  assert.doesNotMatch(second.output, /paying for order-1\n/);
});
