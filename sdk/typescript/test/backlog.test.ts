// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A step reads only the messages that it uses.

import assert from "node:assert/strict";
import { after, before, type TestContext, test } from "node:test";
import { receivePage } from "../src/adapter.js";
import { done, Hawser, type ServeStep } from "../src/index.js";
import { answers } from "../src/store/message.js";
import { type Server, startServer } from "../src/testing.js";
import { longTtl, useLongLeases } from "./leases.js";
import { until } from "./relay.js";

let hawser: Server;
before(async () => {
  useLongLeases();
  hawser = await startServer();
});
after(() => hawser.stop());

const backlog = 300;

/** Creates an agent whose inbox has the numbers from 0 to `backlog - 1`. */
async function createBacklog(name: string): Promise<void> {
  const agent = hawser.agent(name);
  await agent.save([]);
  for (let from = 0; from < backlog; from += 100)
    await agent.save([], { send: Array.from({ length: 100 }, (_, i) => [name, from + i] as const) });
}

/** Returns a client, and the number of messages that it has downloaded, and of its reads of inboxes. */
function connect(t: TestContext) {
  const db = new Hawser({ url: hawser.url, timeout: longTtl });
  const counts = { messages: 0, reads: 0 };
  const call = db.call.bind(db);
  t.mock.method(db, "call", async (...args: Parameters<typeof call>) => {
    const answer = await call(...args);
    const isRead = args[0] === "GET" && args[1].startsWith("messages/");
    if (isRead) counts.reads++;
    if (isRead || args[1] === "queues/claim")
      counts.messages += new TextDecoder().decode(answer.body).split('"sent_at"').length - 1;
    return answer;
  });
  return { db, counts };
}

async function serveUntil(db: Hawser, prefix: string, step: ServeStep<unknown[]>, isOver: () => unknown): Promise<void> {
  const stop = new AbortController();
  const served = db.serve(prefix, step, { start: [], ttl: longTtl, signal: stop.signal });
  await until(isOver).finally(() => stop.abort());
  await served;
}

test("a step of run downloads its message and its answer", async (t) => {
  const { db, counts } = connect(t);
  await createBacklog("planner");
  await hawser.agent("helpers/a").save([]);
  const planning = db.run<unknown[]>(
    "planner",
    async (turn) => {
      const answer = await turn.ask("helpers/a", (await turn.receive()).json());
      return turn.state.push(answer.json()) === 3 ? done : undefined;
    },
    { start: [] },
  );
  let isOver = false;
  const help: ServeStep<unknown[]> = async (turn) => {
    const question = await turn.receive();
    if (question) turn.answer(question, `task ${question.json()}`);
  };
  const helping = serveUntil(hawser, "helpers", help, () => isOver);
  const state = await planning.finally(() => {
    isOver = true;
  });
  await helping;
  assert.deepEqual(state, ["task 0", "task 1", "task 2"]);
  assert.equal(counts.messages, 6);
});

test("a claim of serve downloads few messages for one step", async (t) => {
  const { db, counts } = connect(t);
  await createBacklog("slow/a");
  let isOver = false;
  const step: ServeStep<unknown[]> = async (turn) => {
    await turn.receive();
    isOver = true;
    return done;
  };
  await serveUntil(db, "slow", step, () => isOver);
  assert.ok(counts.messages > 0 && counts.messages <= 16, `${counts.messages} messages`);
});

for (const perStep of [1, 100]) {
  test(`serve reads a backlog in pages and in order, ${perStep} per step`, async (t) => {
    const { db, counts } = connect(t);
    const agent = hawser.agent(`hub-${perStep}/a`);
    await createBacklog(agent.name);
    let received = 0;
    const step: ServeStep<unknown[]> = async (turn) => {
      for (let i = 0; i < perStep; i++) {
        const message = await turn.receive();
        if (message) received = turn.state.push(message.json());
      }
    };
    await serveUntil(db, `hub-${perStep}`, step, () => received === backlog);
    assert.deepEqual(await agent.load(), [...Array(backlog).keys()]);
    assert.ok(counts.messages < 3 * backlog && counts.reads < backlog / 4, JSON.stringify(counts));
  });
}

test("receive skips answers in few requests, and receivePage continues after it", async (t) => {
  const { db, counts } = connect(t);
  const agent = db.agent("late-answers");
  await agent.save([]);
  const data = new TextEncoder().encode("null");
  await agent.write({ data, type: "application/json", send: Array(60).fill([agent.name, data, { [answers]: "old-1" }]) });
  for (const text of ["a", "b", "c"]) await agent.send(text);
  assert.equal((await agent.receive()).json(), "a");
  assert.ok(counts.reads <= 7, `${counts.reads} reads`);
  assert.deepEqual(
    (await receivePage(agent, { timeout: 0 })).map((message) => message.json()),
    ["b", "c"],
  );
  assert.deepEqual(await receivePage(agent, { timeout: 0 }), []);
});
