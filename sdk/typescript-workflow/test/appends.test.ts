// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A save sends only the new lines, and never stores other content than its writer has seen.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { Hawser, HawserError } from "hawserdb";
import { AppendedLines } from "../src/appends.js";
import { begin, bytes, hawser, relayTo, worldOf, write } from "./harness.js";

const aged: typeof import("../../typescript/dist/test/aged.js") = await import(
  new URL("../../../typescript/dist/test/aged.js", import.meta.url).href
);

const add = (to: AppendedLines, line: string) => to.append(() => ({ lines: [line], labels: {}, tags: ["test"], order: 1 }));
const lineOf = (i: number) => createHash("sha512").update(String(i)).digest("hex");

/** Returns the stored lines. The load checks the state's SHA-256. */
const stored = async (name: string) =>
  new TextDecoder()
    .decode(await hawser.agent(name).load<Uint8Array>())
    .split("\n")
    .slice(0, -1);

test("two writers send each line at most twice, and never the whole state", async (t) => {
  const client = new Hawser(hawser.url);
  const call = t.mock.method(client, "call");
  const writers = [0, 1].map(() => new AppendedLines(client, "long"));
  const lines = Array.from({ length: 200 }, (_, i) => lineOf(i));
  for (const [i, line] of lines.entries()) {
    const writer = writers[Math.floor(i / 25) % 2] as AppendedLines;
    if (i % 25 === 0) await writer.read();
    await add(writer, line);
  }
  assert.deepEqual(await stored("long"), lines);
  const count = (method: string) => call.mock.calls.filter((each) => each.arguments[0] === method).length;
  assert.deepEqual([count("GET"), count("PUT"), count("POST")], [8, 1, 199]);
  const sent = call.mock.calls.reduce((sum, each) => sum + (each.arguments[2]?.body?.length ?? 0), 0);
  assert.ok(sent <= 2 * 129 * lines.length, `${sent} bytes were sent`);
});

test("a merge survives the loss of its base, and a chain that belongs to another agent", async () => {
  const lines = Array.from({ length: 70 }, (_, i) => lineOf(i));
  const original = new AppendedLines(hawser, "original");
  for (const line of lines.slice(0, 58)) await add(original, line);
  await hawser.agent("original").fork("fork");
  const copy = hawser.agent("copy");
  await copy.save(new TextEncoder().encode(`${lineOf(-1)}\n`)); // has the number and the size of the chain's base
  await copy.save(await hawser.agent("original").load(), {
    labels: (await hawser.agent("original").show()).version?.labels ?? {},
  });
  await hawser.agent("original").remove(aged.version(1));
  for (const name of ["original", "fork", "copy"]) {
    const writer = new AppendedLines(hawser, name);
    for (const line of lines.slice(58)) await add(writer, line);
    assert.deepEqual(await stored(name), lines, name);
  }
});

test("lines that exceed the size of an append are saved", async () => {
  const writer = new AppendedLines(hawser, "large");
  const lines = [1, 3, 2, 9, 1].map((mebibytes, i) => String(i).repeat(mebibytes << 20));
  for (const line of lines) await add(writer, line);
  assert.ok((await stored("large")).join() === lines.join());
});

test("an append and a read of a large state give the node time for the whole state", async (t) => {
  const client = new Hawser(hawser.url);
  const writer = new AppendedLines(client, "slow");
  await add(writer, "x".repeat(5 << 20));
  const call = t.mock.method(client, "call");
  await add(writer, "short");
  const timeout = Object.assign(Object.create(HawserError.prototype), { code: "unavailable", reasonCode: "timeout" });
  call.mock.mockImplementationOnce(() => Promise.reject(timeout));
  assert.equal((await new AppendedLines(client, "slow").read()).length, 2);
  const waits = call.mock.calls.map(({ arguments: [, path, options] }) => `${path} ${options?.wait}`);
  assert.deepEqual(
    waits.filter((wait) => !wait.startsWith("agents/")),
    ["append/slow 1000", "state/slow 0", "state/slow 1000"],
  );
});

test("an append whose response is lost is saved once", async () => {
  const relay = await relayTo(hawser.url);
  const writer = new AppendedLines(new Hawser(relay.url), "lost");
  for (const line of ["a", "b", "c"]) {
    relay.faults = ["lose"];
    await add(writer, line);
  }
  await relay[Symbol.asyncDispose]();
  assert.deepEqual([relay.lost, await stored("lost")], [3, ["a", "b", "c"]]);
});

test("an append that recreates a deleted agent survives a lost request", async () => {
  await using relay = await relayTo(hawser.url);
  const writer = new AppendedLines(new Hawser(relay.url), "recreated");
  for (let i = 0; i < 65; i++) await add(writer, "old"); // more than the versions among which a node recognizes a retry
  await hawser.agent("recreated").delete();
  await writer.read();
  relay.faults = ["page"];
  await add(writer, "new");
  assert.deepEqual([relay.faults, await stored("recreated")], [[], ["new"]]);
});

test("a cached run decides no request after a rollback or a delete", async () => {
  const world = worldOf("stale");
  await write(world, await begin(world, "run"), "run_cancelled");
  await hawser.agent("stale/runs/run").rollback(aged.version(1));
  assert.equal((await write(world, "run", "run_cancelled")).event?.eventType, "run_cancelled");
  await hawser.agent("stale/runs/run").rollback(aged.version(1));
  assert.equal((await write(world, "run", "step_started", "s", { stepName: "pay", input: bytes })).stepCreated, true);
  await hawser.agent("stale/runs/run").delete();
  await assert.rejects(write(world, "run", "step_completed", "s", { result: bytes }), { name: "WorkflowRunNotFoundError" });
  await begin(world, "run");
  assert.equal((await stored("stale/runs/run")).length, 2);
});
