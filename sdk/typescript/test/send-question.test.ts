// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Steps that wait for people and deadlines, on a node with a test clock.

import assert from "node:assert/strict";
import { before, type TestContext, test } from "node:test";
import { done, Hawser, type Message, type ServeStep, type Step } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { endLease, leaseOf, useLongLeases } from "./leases.js";
import { until } from "./relay.js";

const hour = 3_600_000;
const day = 24 * hour;
const slack = 600_000; // the time that a test may take on a busy machine
const leave = new Error("run ends without finishing the agent");

before(useLongLeases);

/** Starts a node with the agent "manager", for which a person answers. */
async function start(t: TestContext): Promise<Server> {
  const node = await startServer({ testClock: true });
  t.after(node.stop);
  await node.agent("manager").save([]);
  return node;
}

const inbox = (node: Server, name: string) => node.agent(name).inbox(0, 0);
const waiting = async (node: Server) => ((await node.call("GET", "waiting")).json() as { waiting: unknown[] }).waiting.length;

async function answerAsPerson(node: Server, answer: string): Promise<void> {
  const [question] = await inbox(node, "manager");
  await node.call("POST", "answers/manager", { body: JSON.stringify({ message: question?.number, answer }) });
}

test("a served agent waits for a person without a claim", async (t) => {
  const node = await start(t);
  type Claim = { question?: string; deadline?: number; outcome?: string };
  const step: ServeStep<Claim> = async (turn) => {
    const { state } = turn;
    const message = await turn.receive();
    if (turn.woke) {
      turn.withdrawQuestion("manager", state.question);
      state.outcome = turn.now() >= Number(state.deadline) ? "expired" : "woke early";
    } else if (message?.answers(state.question)) {
      state.outcome = message.json<string>();
      turn.sleepUntil(null);
    } else {
      state.question = turn.sendQuestion("manager", "Pay?");
      state.deadline = turn.now() + day;
      turn.sleepUntil(state.deadline);
    }
  };
  const claims = ["claim/timely", "claim/late"];
  const stop = new AbortController();
  const served = node.serve<Claim>("claim", step, { start: {}, ttl: 120_000, signal: stop.signal });
  try {
    for (const name of claims) {
      await node.agent(name).send("open", { create: true });
      await node.untilIdle();
      assert.equal(await leaseOf(node, name), undefined);
    }
    await node.advance(day - hour);
    assert.equal(await waiting(node), 2);
    await answerAsPerson(node, "paid");
    await node.advance(hour);
  } finally {
    stop.abort();
    await served;
  }
  const outcomes = await Promise.all(claims.map(async (name) => (await node.agent(name).load<Claim>()).outcome));
  assert.deepEqual(outcomes, ["paid", "expired"]);
  assert.equal(await waiting(node), 0);
  await assert.rejects(answerAsPerson(node, "paid"), { code: "refused", message: /withdrawn/ });
  await assert.rejects(node.advance(-1), { code: "invalid" });
});

test("a repeated step sends only the saved question, and creates its recipient", async (t) => {
  const node = await start(t);
  const ids: string[] = [];
  const ask: Step<string> = async (turn) => {
    if (turn.state) {
      const answer = await turn.receive();
      const matches = [...ids, "", undefined].map((id) => answer.answers(id));
      assert.deepEqual(matches, [false, true, false, false]);
      assert.equal(answer.inReplyTo, turn.state);
      return done;
    }
    assert.throws(() => turn.sendQuestion("claim", "Pay?"), /cannot ask itself/);
    turn.state = turn.sendQuestion("clerk", "Pay?", { create: true });
    if (ids.push(turn.state) === 1) throw new Error("HTTP 503");
    return undefined;
  };
  const answer: Step<number> = async (turn) => {
    turn.answer(await turn.receive(), "yes");
    return done;
  };
  await Promise.all([node.run("claim", ask, { start: "" }), node.run("clerk", answer, { start: 0 })]);
  assert.deepEqual(await inbox(node, "clerk"), []);
});

test("a program consumes a withdrawn question, and its answer is dropped", async (t) => {
  const node = await start(t);
  const ask: Step<string[]> = async (turn) => {
    turn.state = [0, 1].map(() => turn.sendQuestion("manager", "Pay?"));
    await turn.save();
    for (const id of [null, "", turn.state[0]]) turn.withdrawQuestion("manager", id);
    turn.withdrawQuestion("missing", turn.state[1]);
    await turn.save();
    throw leave;
  };
  const answer: Step<boolean[]> = async (turn) => {
    const question = await turn.receive();
    assert.equal(question.answers(undefined), false);
    turn.answer(question, "yes");
    return turn.state.push(Boolean(question.withdrawn)) === 2 ? done : undefined;
  };
  await assert.rejects(node.run<string[]>("claim", ask, { start: [] }), leave);
  assert.deepEqual(await node.run<boolean[]>("manager", answer, { start: [] }), [true, false]);
  const ids = await node.agent("claim").load<string[]>();
  const delivered = (await inbox(node, "claim")).map((message) => message.inReplyTo);
  assert.deepEqual(delivered, ids.slice(1));
});

test("a timeout continues under another claim until it is reported", { timeout: 180_000 }, async (t) => {
  const node = await start(t);
  const client = new Hawser({ url: node.url, timeout: 120_000 });
  const call = client.call.bind(client);
  const left: number[] = [];
  t.mock.method(client, "call", async (...args: Parameters<typeof call>) => {
    const response = await call(...args);
    if (args[2]?.headers?.["Asker-Timeout"]) left.push((response.json() as { timeout_ms: number }).timeout_ms);
    return response;
  });
  const answers: (Message | undefined)[] = [];
  const step: Step<number> = async (turn) => {
    for (let i = 0; i < 2; i++) answers.push(await turn.ask("manager", "Pay?", { timeout: 3 * hour }));
    return done;
  };
  const asker = client.run("claim", step, { start: 0, log: () => {}, signal: t.signal });
  for (const [index, skipped] of [hour, 3 * hour].entries()) {
    await until(() => left.length > index);
    await node.jump(skipped);
    await endLease(node, await leaseOf(node, "claim"));
  }
  await until(() => left.length === 4);
  assert.equal((await inbox(node, "manager")).length, 1);
  await answerAsPerson(node, "yes");
  await asker;
  const hoursLeft = left.map((ms) => Math.round(ms / hour));
  assert.deepEqual(hoursLeft, [3, 2, 0, 3]);
  const payloads = answers.map((answer) => answer?.json());
  assert.deepEqual(payloads, [undefined, "yes"]);
});

test("now follows an advance during a wait of run", async (t) => {
  const node = await start(t);
  const began = await node.now();
  const step: Step<number> = async (turn) => {
    await turn.wait(() => node.jump(day));
    turn.state = turn.now() - began;
    return done;
  };
  const passed = await new Hawser({ url: node.url }).run("claim", step, { start: 0 });
  assert.ok(day <= passed && passed < day + slack, `${passed} ms have passed`);
});

test("now ignores a wrong clock of the host", async (t) => {
  const node = await startServer();
  t.after(node.stop);
  const step: Step<number> = (turn) => {
    const correct = Date.now();
    const { mock } = t.mock.method(Date, "now", () => correct - day);
    turn.state = turn.now() - correct;
    mock.restore();
    return done;
  };
  const skew = await node.run("claim", step, { start: 0 });
  assert.ok(Math.abs(skew) < slack, `now is ${skew} ms ahead`);
});
