// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A copied thread, resource or run has its own identity, and using it never changes the original.

import assert from "node:assert/strict";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { after, before, test } from "node:test";
import { Mastra } from "@mastra/core";
import type { MemoryStorage } from "@mastra/core/storage";
import { createWorkflow } from "@mastra/core/workflows";
import { type Server, startServer } from "hawserdb/testing";
import { z } from "zod";
import { HawserStore } from "../src/index.js";
import { guide, order } from "./app.js";

// The types are resolved from this source file, but the import runs in the compiled test, which is
// one directory deeper. The two paths therefore differ.
const { copies, snapshot, unchanged }: typeof import("../../typescript/dist/test/copies.js") = await import(
  new URL("../../../typescript/dist/test/copies.js", import.meta.url).href
);

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

const each = createWorkflow({ id: "each", inputSchema: z.array(z.object({})), outputSchema: z.array(z.object({})) })
  .foreach(order)
  .commit();

function open(prefix: string) {
  const storage = new HawserStore({ hawser, prefix });
  const mastra = new Mastra({ storage, agents: { guide }, workflows: { order, each }, logger: false });
  return { mastra, memory: storage.stores?.memory as MemoryStorage };
}

const say = async (thread: string, text: string) => (await guide.generate(text, { memory: { thread, resource: "ada" } })).text;
const ids = (items: { id: string }[]) => items.map(({ id }) => id).sort();

for (const [prefix, copy] of Object.entries(copies)) {
  test(`threads, resources, observations and runs: ${prefix}`, async () => {
    const { mastra, memory } = open(prefix);
    await say("real", "one");
    await copy(hawser, `${prefix}/threads/real`, `${prefix}/threads/trial`);
    await unchanged(hawser, `${prefix}/threads/real`, async () => {
      assert.deepEqual(ids((await memory.listThreads({})).threads), ["real", "trial"]);
      const { messages } = await memory.listMessages({ threadId: "trial" });
      assert.deepEqual(
        messages.map(({ threadId }) => threadId),
        ["trial", "trial"],
      );
      assert.equal((await memory.listMessagesById({ messageIds: ids(messages) })).messages.length, 2);
      await memory.deleteMessages([messages[1]?.id as string]);
      await memory.saveMessages({ messages: messages.slice(0, 1) });
      assert.equal((await memory.listMessages({ threadId: "trial" })).total, 1);
      assert.equal(await say("trial", "two"), "one | two");
      assert.deepEqual(ids((await memory.listThreads({ filter: { resourceId: "ada" } })).threads), ["real", "trial"]);
      await memory.deleteThread({ threadId: "trial" });
      assert.deepEqual(ids((await memory.listThreads({})).threads), ["real"]);
    });

    await memory.updateResource({ resourceId: "ada", workingMemory: "likes ropes" });
    await copy(hawser, `${prefix}/resources/ada`, `${prefix}/resources/bob`);
    await unchanged(hawser, `${prefix}/resources/ada`, async () => {
      const { id, workingMemory } = await memory.updateResource({ resourceId: "bob", metadata: { n: 1 } });
      assert.deepEqual([id, workingMemory], ["bob", "likes ropes"]);
    });

    const record = await memory.initializeObservationalMemory({
      threadId: "real",
      resourceId: "ada",
      scope: "thread",
      config: {},
    });
    await memory.setPendingMessageTokens(record.id, 7);
    await copy(hawser, `${prefix}/observations/thread:real`, `${prefix}/observations/thread:trial`);
    await unchanged(hawser, `${prefix}/observations/thread:real`, async () => {
      const copied = await memory.getObservationalMemory("trial", "ada");
      assert.deepEqual([copied?.threadId, copied?.pendingMessageTokens], ["trial", 7]);
      await memory.setPendingMessageTokens(copied?.id as string, 8);
      assert.equal((await memory.getObservationalMemory("trial", "ada"))?.pendingMessageTokens, 8);
    });

    const workflow = mastra.getWorkflow("order");
    await (await workflow.createRun({ runId: "real" })).start({ inputData: {} }); // this run suspends inside a nested workflow
    await copy(hawser, `${prefix}/runs/real`, `${prefix}/runs/trial`);
    await unchanged(hawser, `${prefix}/runs/real`, async () => {
      assert.deepEqual((await workflow.listWorkflowRuns()).runs.map((run: { runId: string }) => run.runId).sort(), [
        "real",
        "trial",
      ]);
      const { status } = await (await workflow.createRun({ runId: "trial" })).resume({ resumeData: { approved: true } });
      assert.equal(status, "success");
    });
  });
}

test("a copied run does not resume the original's foreach iterations, which are separate runs", async () => {
  const workflow = open("each").mastra.getWorkflow("each");
  await (await workflow.createRun({ runId: "real" })).start({ inputData: [{}] });
  const nested: string[] = [];
  for await (const { agent } of hawser.agents({ prefix: "each/runs" })) if (agent !== "each/runs/real") nested.push(agent);
  assert.equal(nested.length, 1);
  const [name = ""] = nested;
  await copies.fork(hawser, "each/runs/real", "each/runs/trial");
  await copies.fork(hawser, name, name.replace("runs/", "runs/trial-"));
  await unchanged(hawser, name, async () => {
    const { status } = await (await workflow.createRun({ runId: "trial" })).resume({ resumeData: { approved: true } });
    assert.equal(status, "success");
  });
});

test("the first change of an undeleted thread restores its index entries", async () => {
  const { memory } = open("undeleted");
  await say("real", "one");
  const messageIds = ids((await memory.listMessages({ threadId: "real" })).messages);
  await memory.deleteThread({ threadId: "real" });
  await hawser.agent("undeleted/threads/real").undelete();
  assert.equal(await say("real", "two"), "one | two");
  assert.equal((await memory.listMessagesById({ messageIds })).messages.length, 2);
});

for (const operation of ["undelete", "rollback", "restore"]) {
  test(`messages are found by their ids directly after a ${operation}`, async () => {
    const { memory } = open(`back-${operation}`);
    const name = `back-${operation}/threads/real`;
    await using folder = await mkdtempDisposable(`${tmpdir()}/hawser-`);
    await say("real", "one");
    const messageIds = ids((await memory.listMessages({ threadId: "real" })).messages);
    const version = (await hawser.agent(name).show()).head;
    await snapshot(hawser, "save", `${folder.path}/archive`, "--prefix", name);
    await (operation === "rollback" ? memory.deleteMessages(messageIds) : memory.deleteThread({ threadId: "real" }));
    assert.deepEqual((await memory.listMessagesById({ messageIds })).messages, []);

    if (operation === "undelete") await hawser.agent(name).undelete();
    else if (operation === "rollback") await hawser.agent(name).rollback(version);
    else await snapshot(hawser, "restore", `${folder.path}/archive`, "--agent", name, "--yes");
    await memory.deleteMessages(messageIds.slice(0, 1));
    assert.deepEqual(ids((await memory.listMessagesById({ messageIds })).messages), messageIds.slice(1));
    assert.deepEqual(await Array.fromAsync(hawser.agents({ prefix: `back-${operation}/recheck` })), []);
  });
}

test("undeleted observations can be changed by their id", async () => {
  const { memory } = open("observed");
  await memory.initializeObservationalMemory({ threadId: "real", resourceId: "ada", scope: "thread", config: {} });
  await memory.clearObservationalMemory("real", "ada");
  await hawser.agent("observed/observations/thread:real").undelete();
  await memory.setPendingMessageTokens((await memory.getObservationalMemory("real", "ada"))?.id as string, 7);
  assert.equal((await memory.getObservationalMemory("real", "ada"))?.pendingMessageTokens, 7);
});
