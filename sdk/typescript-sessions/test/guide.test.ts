// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { startServer } from "hawserdb/testing";

const root = fileURLToPath(new URL("../..", import.meta.url));
const start = `
import { Agent, setTracingDisabled } from "@openai/agents";
import { assistantMessage, ScriptedModel } from "@openai/agents/testing";
import type { Options } from "@anthropic-ai/claude-agent-sdk";
setTracingDisabled(true);
const agent = new Agent({ name: "guide", model: new ScriptedModel([[assistantMessage("once")]]) });
`;
const end = `
options satisfies Options;
if (result.finalOutput !== "once" || (await session.getItems()).length !== 2) throw new Error(result.finalOutput);
`;

test("the guide's programs have the right types, and run", async () => {
  const guide = ["openai", "claude"].map((page) => readFileSync(`${root}/../../docs/frameworks/${page}.md`, "utf8")).join("");
  const blocks = Array.from(guide.matchAll(/```ts\n(.*?)```/gs), ([, block]) => block);
  assert.equal(blocks.length, 2);
  mkdirSync(`${root}/dist/guide`, { recursive: true });
  writeFileSync(`${root}/dist/guide/guide.ts`, [start, ...blocks, end].join("\n"));
  const options = "--ignoreConfig --strict --target es2022 --module nodenext --types node --skipLibCheck".split(" ");
  execFileSync("tsc", [...options, "dist/guide/guide.ts"], { cwd: root, stdio: "inherit" });

  const hawser = await startServer();
  try {
    const env = { ...process.env, HAWSER_URL: hawser.url };
    execFileSync(process.execPath, ["dist/guide/guide.js"], { cwd: root, stdio: "inherit", env });
  } finally {
    await hawser.stop();
  }
});
