// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A worker that does one command for each line of its input, and prints how it ended.

import { createInterface } from "node:readline";
import { Mastra } from "@mastra/core";
import { HawserStore } from "../src/index.js";
import { guide, order } from "./app.js";

const storage = new HawserStore({ prefix: process.argv[2] as string });
const mastra = new Mastra({ storage, agents: { guide }, workflows: { order }, logger: false });
const run = (runId: string) => mastra.getWorkflow("order").createRun({ runId });
const commands: Record<string, (word: string) => Promise<string>> = {
  say: async (text) => (await guide.generate(text, { memory: { thread: "ropes", resource: "ada" } })).text,
  start: async (id) => (await (await run(id)).start({ inputData: {} })).status,
  restart: async (id) => (await (await run(id)).restart()).status,
  resume: async (id) => (await (await run(id)).resume({ resumeData: { approved: true } })).status,
};
for await (const line of createInterface({ input: process.stdin })) {
  const [command, word] = line.split(" ") as [string, string];
  console.log(`= ${await commands[command]?.(word).catch((error) => `refused: ${error.message.replaceAll("\n", " ")}`)}`);
}
