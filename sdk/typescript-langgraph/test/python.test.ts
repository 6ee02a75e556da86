// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { AIMessage, HumanMessage } from "@langchain/core/messages";
import { MessagesAnnotation, START, StateGraph } from "@langchain/langgraph";
import { startServer } from "hawserdb/testing";
import { HawserSaver, HawserStore } from "../src/index.js";

const source = fileURLToPath(new URL("../../python/src", import.meta.url));
const checkpoints = `
from hawserdb.langgraph import HawserSaver
saver = HawserSaver()
for name in ("a/b: ö", "x" * 300):
    for found in saver.list({"configurable": {"thread_id": name}}):
        print(found.metadata["step"], *(message.text for message in found.checkpoint["channel_values"].get("messages", [])))
print(*saver.threads(filter={"source": "loop", "step": 1}))
saver.put({"configurable": {"thread_id": "python"}}, found.checkpoint, found.metadata, {})
`;

const items = `
from hawserdb.langgraph import HawserStore
store = HawserStore()
for item in store.search(()):
    print(item.namespace, item.key, item.value, item.created_at < item.updated_at)
store.put(("users", "a/b ö"), "python", {"n": 2**60})
store.put(("long", "ö" * 100), "python", {})
`;

/** Runs a program with the Python in $HAWSER_PYTHON, which has LangGraph, and returns what it prints. */
function python(program: string, url: string): string[] {
  const env = { ...process.env, HAWSER_URL: url, PYTHONPATH: source, PYTHONDONTWRITEBYTECODE: "1" };
  return execFileSync(process.env.HAWSER_PYTHON ?? "python3", ["-c", program], { env, encoding: "utf8" })
    .trim()
    .split("\n");
}

it("shares items with Python", async () => {
  const hawser = await startServer();
  onTestFinished(() => hawser.stop());
  const store = new HawserStore({ hawser });
  await store.put(["users", "a/b ö"], "1", { likes: ["pizza"] });
  await store.put(["users", "a/b ö"], "2", { n: 0.5 });
  await store.put(["users", "a/b ö"], "2", { n: 1.5 });
  expect(python(items, hawser.url)).toEqual([
    "('users', 'a/b ö') 2 {'n': 1.5} True",
    "('users', 'a/b ö') 1 {'likes': ['pizza']} False",
  ]);
  expect(await store.get(["long", "ö".repeat(100)], "python")).not.toBeNull();
  const found = await store.search(["users"]);
  expect(found.map(({ key, value }) => [key, value])).toEqual([
    ["python", { n: 2n ** 60n }],
    ["2", { n: 1.5 }],
    ["1", { likes: ["pizza"] }],
  ]);
  expect(Number(found[0]?.createdAt)).toBeGreaterThan(Number(found[2]?.createdAt));
});

it("shares threads with Python as far as the serializers do", async () => {
  const hawser = await startServer();
  onTestFinished(() => hawser.stop());
  const saver = new HawserSaver({ hawser });
  const graph = new StateGraph(MessagesAnnotation)
    .addNode("answer", () => ({ messages: [new AIMessage("answer")] }))
    .addEdge(START, "answer")
    .compile({ checkpointer: saver });
  for (const name of ["a/b: ö", "x".repeat(300)]) {
    await graph.invoke({ messages: [new HumanMessage("hello")] }, { configurable: { thread_id: name } });
  }
  const history = ["1 hello answer", "0 hello", "-1"];
  expect(python(checkpoints, hawser.url)).toEqual([...history, ...history, `a/b: ö ${"x".repeat(300)}`]);

  await expect(saver.getTuple({ configurable: { thread_id: "python" } })).rejects.toThrow("this thread was written by Python");
  await saver.deleteThread("python");
  expect(await saver.getTuple({ configurable: { thread_id: "python" } })).toBeUndefined();
});
