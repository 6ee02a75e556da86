// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { type AgentInputItem, MemorySession, type SessionHistoryTransactionArgs, UserError } from "@openai/agents";
import { type Call, Hawser, HawserError } from "hawserdb";
import { type Server, startServer } from "hawserdb/testing";
import { HawserSession } from "../src/openai.js";

let hawser: Server;
let sessions = 0;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

/** Returns two independent sessions with the same id, as in two processes. */
function pair(): [HawserSession, HawserSession] {
  const id = `user/${sessions++} ..`;
  return [new HawserSession(id, { hawser }), new HawserSession(id, { hawser })];
}

const item = (text: string | number): AgentInputItem => ({ type: "message", role: "user", content: `🪢 \n${text}` });
const call: AgentInputItem = { type: "function_call", callId: "1", name: "search", arguments: "{}", status: "completed" };

/** Calls every method of a session, and returns the results. */
async function use(session: HawserSession | MemorySession): Promise<unknown[]> {
  const told: unknown[] = [await session.getItems(), await session.popItem()];
  const tell = async () => told.push(await session.getItems());
  const apply = async (operationId: string, transaction: SessionHistoryTransactionArgs["transaction"]) => {
    const error = await session.applyHistoryTransaction({ operationId, transaction }).catch((error: unknown) => error);
    told.push(error instanceof UserError);
    await tell();
  };
  await session.addItems([]);
  await session.addItems([item(1), item(2)]);
  await session.addItems([item(3)]);
  for (const limit of [undefined, 2, 9, 0, -1]) told.push(await session.getItems(limit));
  told.push(await session.popItem());
  await tell();

  await apply("a", { type: "append_items", items: [item(4), call] });
  await apply("a", { type: "append_items", items: [item(4), { ...call }] });
  await apply("a", { type: "append_items", items: [item(5)] });
  await apply("b", { type: "replace_suffix", expectedSuffix: [item(4)], replacement: [] });
  const reordered = Object.fromEntries(Object.entries(call).reverse()) as unknown as AgentInputItem;
  await apply("b", { type: "replace_suffix", expectedSuffix: [reordered], replacement: [item(6), item(7)] });
  await apply("b", { type: "replace_suffix", expectedSuffix: [call], replacement: [item(6), item(7)] });
  await apply("c", { type: "replace_suffix", expectedSuffix: Array(9).fill(item(1)), replacement: [] });
  await apply(" ", { type: "append_items", items: [item(5)] });
  await session.addItems([call]);
  const replacement = { ...call, arguments: '{"changed":true}' } as never;
  await session.applyHistoryMutations({ mutations: [{ type: "replace_function_call", callId: "1", replacement }] });
  await tell();

  await session.clearSession();
  told.push(await session.getItems(), await session.popItem());
  await session.clearSession();
  await session.addItems([item(8)]);
  await apply("a", { type: "append_items", items: [item(9)] });
  return told;
}

test("a session tells what the one in memory tells", async () => {
  const [session, other] = pair();
  const [found, expected] = [await use(session), await use(new MemorySession())];
  for (const [i, told] of found.entries()) assert.deepEqual(told, expected[i], `number ${i}`);
  assert.equal(found.length, expected.length);
  assert.deepEqual(await other.getItems(), found.at(-1));
  assert.match(await session.getSessionId(), /^user\/\d \.\.$/);
});

test("two processes lose nothing, and make a change once", async () => {
  const [one, other] = pair();
  const popped: (AgentInputItem | undefined)[] = [];
  const add = async (session: HawserSession, begin: number) => {
    for (let n = begin; n < 40; n += 2) await session.addItems([item(n)]);
  };
  const pop = async () => {
    for (let n = 0; n < 5; n++) popped.push(await new HawserSession(await one.getSessionId(), { hawser }).popItem());
  };
  const args: SessionHistoryTransactionArgs = {
    operationId: "once",
    transaction: { type: "append_items", items: [item("once")] },
  };
  const transactions = [one, other, one, other].map((session) => session.applyHistoryTransaction(args));
  await Promise.all([add(one, 0), add(other, 1), pop(), ...transactions]);
  const texts = [...popped, ...(await other.getItems())].flatMap((found) => (found ? [JSON.stringify(found)] : []));
  const expected = ["once", ...Array(40).keys()].map((n) => JSON.stringify(item(n)));
  assert.deepEqual(texts.sort(), expected.sort());
});

test("two processes begin a session during an outage", async () => {
  const [session, other] = pair();
  let isAnswered = false;
  /** Drops the response to the first save, while another process adds an item. */
  class Outage extends Hawser {
    override async call(method: string, path: string, call?: Call) {
      if (method !== "PUT" || isAnswered) return super.call(method, path, call);
      isAnswered = true;
      assert.equal(call?.body?.length, 0); // the first save is empty, so it brings back no data if it is applied after a delete
      await other.addItems([item(1)]);
      throw Reflect.construct(HawserError, [{ code: "outcome_unknown", retry: "same-id", detail: "no answer" }]);
    }
  }
  const id = await session.getSessionId();
  await new HawserSession(id, { hawser: new Outage(hawser.url) }).addItems([item(2)]);
  assert.deepEqual(await session.getItems(), [item(1), item(2)]);
});

test("a compacted history replaces the longer one, and bytes are kept", async () => {
  const [session, other] = pair();
  await session.addItems([item(1), item(2)]);
  await other.replaceHistoryWithCompaction([item("short")]);
  assert.deepEqual(await session.getItems(), [item("short")]);
  const output = { type: "image", image: { data: new Uint8Array([1, 2, 3]) } };
  await session.addItems([{ type: "function_call_result", callId: "1", name: "draw", status: "completed", output } as never]);
  assert.deepEqual(((await other.getItems()).at(-1) as { output: unknown }).output, { type: "image", image: { data: "AQID" } });
});

test("the example remembers", () => {
  const example = fileURLToPath(new URL("../examples/openai-session.js", import.meta.url));
  const env = { ...process.env, HAWSER_URL: hawser.url };
  for (const count of [1, 2]) {
    assert.equal(execFileSync(process.execPath, [example], { env, encoding: "utf8" }), `You have asked ${count} times.\n`);
  }
});

test("takes any id and any text", async () => {
  for (const id of ["ends in a space ", "繩".repeat(200), "half \ud83d", "half \ud83e"]) {
    const items = [{ role: "user" as const, content: `cut \ud83d ${id}` }];
    await new HawserSession(id, { hawser }).addItems(items);
    assert.deepEqual(await new HawserSession(id, { hawser }).getItems(), items);
  }
});

test("refuses what would mix sessions or make one unreadable", async () => {
  assert.throws(() => new HawserSession({ sessionId: "a" } as never), /an id must be a string/);
  assert.throws(() => new HawserSession("a", hawser.url as never), /new Hawser\(url\)/);
  const session = new HawserSession("mistakes", hawser as never);
  await assert.rejects(session.addItems([undefined as never]), TypeError);
  await session.addItems([{ image: Buffer.from("ab") } as never]);
  assert.deepEqual(await new HawserSession("mistakes", { hawser }).getItems(null as never), [{ image: "YWI=" }]);
});
