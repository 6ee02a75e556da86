// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { startServer } from "hawserdb/testing";

const root = fileURLToPath(new URL("..", import.meta.url));
const start = `
import { MessagesAnnotation, START, StateGraph } from "@langchain/langgraph";
const builder = new StateGraph(MessagesAnnotation).addNode("answer", () => ({ messages: ["answer"] })).addEdge(START, "answer");
`;
const end = `
const { values } = await graph.getState({ configurable: { thread_id: "thread-1" } });
if (values.messages.map((message: { text: string }) => message.text).join() !== "hello,answer") throw new Error(JSON.stringify(values));
export { ConcurrentRun };
`;

it("has a guide whose programs have the right types, and run", async () => {
  const pages = ["langgraph", "frameworks/langgraph-memory", "reference/langgraph"];
  const guide = pages.map((page) => readFileSync(`${root}/../../docs/${page}.md`, "utf8")).join("");
  const blocks = Array.from(guide.matchAll(/```ts\n(.*?)```/gs), ([, block]) => block);
  expect(blocks).toHaveLength(5);
  mkdirSync(`${root}/dist/guide`, { recursive: true });
  writeFileSync(`${root}/dist/guide/guide.ts`, [start, ...blocks, end].join("\n"));
  const options = "--ignoreConfig --strict --target es2022 --module nodenext --types node --skipLibCheck".split(" ");
  const run = { cwd: root, stdio: "inherit" } as const;
  execFileSync("tsc", [...options, "dist/guide/guide.ts"], run);

  const hawser = await startServer();
  onTestFinished(() => hawser.stop());
  execFileSync(process.execPath, ["dist/guide/guide.js"], { ...run, env: { ...process.env, HAWSER_URL: hawser.url } });
});
