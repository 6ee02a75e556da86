// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Each run keeps the secret with which it started. The folder trial tests the encrypted payloads.

import assert from "node:assert/strict";
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { text } from "node:stream/consumers";
import { after, test } from "node:test";
import { begin, bytes, hawser, listen, namesBelow, queueName, until, type World, worldOf, write } from "./harness.js";

const folder = mkdtempSync(`${tmpdir()}/hawser-keys-`);
after(() => rmSync(folder, { recursive: true }));

const [oldSecret, newSecret] = ["a".repeat(32), "b".repeat(44)];

/** Calls `create` while the environment names a key file with the given text. */
async function withKeys<T>(file: string, text: string, create: () => T): Promise<Awaited<T>> {
  process.env.HAWSER_WORKFLOW_KEY_FILE = `${folder}/${file}`;
  writeFileSync(process.env.HAWSER_WORKFLOW_KEY_FILE, text);
  try {
    return await create();
  } finally {
    delete process.env.HAWSER_WORKFLOW_KEY_FILE;
  }
}

const keyOf = async (world: World, runId: string) => {
  const key = await world.getEncryptionKeyForRun?.(runId);
  return key && Buffer.from(key).toString("hex");
};

function create(world: World, runId: string, encryption: boolean) {
  const executionContext = { features: { encryption } };
  return write(world, runId, "run_created", undefined, {
    deploymentId: "hawser",
    workflowName: "order",
    input: bytes,
    executionContext,
  });
}

test("a run keeps its key through a rotation, and a plain run stays plain", async () => {
  const before = await withKeys("before", `${oldSecret}\n`, () => worldOf("rotation"));
  const after = await withKeys("after", `# newest first\r\n${newSecret}\r\n\r\n${oldSecret}`, () => worldOf("rotation"));
  const oldKey = await keyOf(before, "old");
  assert.equal(oldKey, "3dec02a53c329eb9ed24828bb7b68f178ed731b5158f6d3dc7b60507cd9dcd6a"); // stored runs depend on the derivation
  assert.notEqual(await keyOf(before, "new"), oldKey);
  const newKey = await keyOf(after, "new");
  await create(before, "old", true);
  await create(after, "new", true);
  await create(worldOf("rotation"), "plain", false);
  assert.deepEqual(
    [await keyOf(after, "old"), await keyOf(after, "new"), await keyOf(after, "plain")],
    [oldKey, newKey, undefined],
  );
  await assert.rejects(keyOf(before, "new"), {
    status: 503,
    message: /lacks the secret with the id [0-9a-f]{16}; add that secret to/,
  });
  const keyless = worldOf("rotation");
  await assert.rejects(async () => keyless.getEncryptionKeyForRun?.(await keyless.runs.get("old")), { status: 503 });
  await assert.rejects(keyOf(keyless, "old"), { status: 503 }); // without an error, it would write plain values to the run's streams
  assert.deepEqual([await keyOf(keyless, "plain"), await keyOf(keyless, "not created")], [undefined, undefined]);
});

test("a server without a run's secret leaves the run waiting, until the secret is in its file", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const starter = await withKeys("starter", newSecret, () => worldOf("missing"));
  const expected = [`created 1 ${await keyOf(starter, "created")}`, `queued 1 ${await keyOf(starter, "queued")}`];
  await create(starter, "created", true);
  await starter.queue(queueName, { runId: "created" });
  const runInput = { deploymentId: "hawser", workflowName: "order", input: bytes, specVersion: starter.specVersion };
  await starter.queue(queueName, {
    runId: "queued",
    runInput: { ...runInput, executionContext: { features: { encryption: true } } },
  });
  await starter.queue(queueName, { runId: await begin(worldOf("missing"), "plain") });

  const handled: string[] = [];
  const handle = async (runId: string, world: World, attempt: number) =>
    handled.push(`${runId} ${attempt} ${await keyOf(world, runId)}`);
  const { world, statuses } = await withKeys("server", oldSecret, () => listen(t, "missing", handle, { concurrency: 1 }));
  await world.start();
  await until(() => handled.length === 1 && statuses.filter((status) => status === 409).length >= 2);
  assert.deepEqual(handled.splice(0), ["plain 1 undefined"]);
  assert.match(warn.mock.calls[0]?.arguments[0], /is encrypted, and this process lacks the secret/);
  appendFileSync(`${folder}/server`, `\n${newSecret}`);
  await until(async () => (await namesBelow("missing/queue")).length === 0);
  assert.deepEqual(handled.sort(), expected);
});

test("a health check names no run, so that its target does not choose the secret of a new run", async () => {
  const starter = await withKeys("prober", newSecret, () => worldOf("probe"));
  await starter.queue(queueName, { __healthCheck: true, correlationId: "check", probeRunId: "wrun_new", runId: "wrun_new" });
  const [job = ""] = await namesBelow("probe/queue");
  const stored = new TextDecoder().decode(await hawser.agent(job).load<Uint8Array>());
  assert.match(stored, /__healthCheck/);
  assert.doesNotMatch(stored, /wrun_new/);
});

test("the chunks of an encrypted run's streams are encrypted, also before the run exists", async () => {
  const writer = await withKeys("writer", oldSecret, () => worldOf("bytes"));
  const reader = await withKeys("reader", `${newSecret}\n${oldSecret}`, () => worldOf("bytes"));
  const keyless = worldOf("bytes");
  const read = async (world: World, name: string) => text((await world.streams.get("run", name)) as never);
  const isStoredPlain = async (name: string, chunk: string) =>
    new TextDecoder().decode(await hawser.agent(`bytes/chunks/${name}/0`).load<Uint8Array>()).includes(btoa(chunk));

  await writer.streams.write("run", "body", "card ");
  await create(writer, "run", true);
  const long = "4".repeat(40_000); // fills the page
  await reader.streams.writeMulti?.("run", "body", [long, ""]);
  await assert.rejects(keyless.streams.write("run", "body", "plain"), { status: 503, message: /lacks the secret/ });
  await writer.streams.write("run", "body", " end");
  await writer.streams.close("run", "body");
  assert.deepEqual([await isStoredPlain("body", "card "), await isStoredPlain("body", "444444")], [false, false]);
  assert.equal(await read(reader, "body"), `card ${long} end`);
  const { data } = await writer.streams.getChunks("run", "body", { cursor: "3" });
  assert.deepEqual(data, [{ index: 3, data: new TextEncoder().encode(" end") }]);
  await assert.rejects(read(keyless, "body"), { message: /lacks the secret/ });
  await hawser.agent("bytes/chunks/body/0").fork("bytes/chunks/copy/0");
  await assert.rejects(read(reader, "copy"), { message: /copied from another stream/ });

  await create(keyless, "plain", false);
  await writer.streams.write("plain", "open", "card ");
  await writer.streams.write("wrun_hc_1", "__health_check__1", "healthy");
  assert.deepEqual([await isStoredPlain("open", "card "), await isStoredPlain("__health_check__1", "healthy")], [true, true]);
});

test("an invalid key file is refused, and the error contains no secret", async () => {
  for (const [text, message] of [
    ["", /contains no secret/],
    [`${oldSecret}\nhunter2`, /^(?!.*(hunter2|aaaa))line 2 of .* is not a secret/],
  ] as const) {
    await assert.rejects(
      withKeys("invalid", text, () => worldOf("invalid")),
      { message },
    );
  }
});
