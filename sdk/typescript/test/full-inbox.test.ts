// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Served agents whose recipient has a full inbox.

import assert from "node:assert/strict";
import { after, before, type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { FullInboxes, InboxStillFull, inboxTiming, type ServedSave } from "../src/agents/full-inbox.js";
import { HawserError, type ServeOptions, type ServeStep } from "../src/index.js";
import type { Owned } from "../src/store/agent.js";
import { type Server, startServer } from "../src/testing.js";
import { inboxWaitHeader } from "../src/transport/call.js";
import type { Credentials } from "../src/transport/credentials.js";
import { Nodes } from "../src/transport/nodes.js";
import { claimDue, type Slot } from "../src/workers/due.js";
import { longTtl, useLongLeases } from "./leases.js";
import { override } from "./override.js";
import { until } from "./relay.js";

const maxInbox = 10_000;
const maxWaiting = 500;
const lastSave = { isInStep: false, voter: undefined };
const unlimited = () => Number.POSITIVE_INFINITY;

let hawser: Server;
before(async () => {
  useLongLeases();
  inboxTiming.minBlocking = 10;
  hawser = await startServer();
});
after(() => hawser.stop());

/** Sends one message to each name, and creates the recipients. */
async function sendAll(names: string[]): Promise<void> {
  const sender = hawser.agent(`filler/${names[0]}`);
  const data = new TextEncoder().encode("null");
  for (let from = 0; from < names.length; from += 100) {
    const send = names.slice(from, from + 100).map((to) => [to, data, undefined, true] as [string, typeof data, undefined, true]);
    await sender.write({ data, type: "application/json", send });
  }
}

function serve(
  t: TestContext,
  prefix: string,
  concurrency: number,
  step: ServeStep<string[]>,
  more: Partial<ServeOptions<string[]>> = {},
) {
  const [controller, logged] = [new AbortController(), [] as string[]];
  const options = { start: [], concurrency, ttl: longTtl, signal: controller.signal, log: (line: string) => logged.push(line) };
  const served = hawser.serve(prefix, step, { ...options, grace: 2000, ...more });
  const stop = () => {
    controller.abort();
    return served;
  };
  t.after(stop);
  return { logged, stop };
}

test("a waiting save frees its slot, keeps its result, and ends with the worker", async (t) => {
  await sendAll(Array(maxInbox).fill("sink"));
  await sendAll(["crew/a", "crew/b"]);
  const steps: string[] = [];
  const { logged, stop } = serve(t, "crew", 1, async (turn) => {
    await turn.receive();
    steps.push(turn.agent.name);
    turn.send("sink", turn.agent.name);
  });
  await until(() => steps.length === 2);
  const sink = hawser.agent("sink");
  await sink.load();
  await sink.save(null, { consume: [await sink.receive()] });
  const unread = async () => [...(await hawser.agent("crew/a").inbox(0, 0)), ...(await hawser.agent("crew/b").inbox(0, 0))];
  await until(async () => (await unread()).length === 1);
  await stop();
  assert.deepEqual(steps.sort(), ["crew/a", "crew/b"]);
  assert.equal((await unread()).length, 1);
  assert.equal(logged.length, 1);
  assert.match(logged.join(), /the inbox of sink is full/);
});

test("a waiting save continues during the grace period", async (t) => {
  await sendAll(Array(maxInbox).fill("late"));
  await sendAll(["team/a"]);
  const step: ServeStep<string[]> = async (turn) => {
    await turn.receive();
    turn.send("late", "result");
  };
  const { logged, stop } = serve(t, "team", 1, step, { grace: 60_000 });
  await until(() => logged.length === 1);
  const { mock } = t.mock.method(hawser, "call");
  const stopped = stop();
  await until(() => mock.calls.filter((call) => call.arguments[2]?.headers?.[inboxWaitHeader]).length >= 3);
  const late = hawser.agent("late");
  await late.load();
  await late.save(null, { consume: [await late.receive()] });
  await stopped;
  assert.deepEqual(await hawser.agent("team/a").inbox(0, 0), []);
});

test("more senders than may wait do not block their hub, and repeat no effect", async (t) => {
  const senders = Array.from({ length: maxWaiting + 10 }, (_, i) => `fleet/${i}`);
  await sendAll(Array(maxInbox).fill("fleet/hub"));
  await sendAll(senders);
  let [steps, effects, received] = [0, 0, 0];
  let hasGivenUp: Promise<void> | undefined;
  const { logged, stop } = serve(t, "fleet", 4, async (turn) => {
    const { name } = turn.agent;
    if (name === "fleet/hub") {
      hasGivenUp ??= until(async () => (await waitingForInbox("fleet")).length > 0, 120);
      await hasGivenUp;
      for (let message = await turn.receive(); message; message = await turn.receive()) {
        const text = message.json<string | null>();
        if (text) received = turn.state.push(text);
      }
      return;
    }
    await turn.receive();
    await turn.effect("search", () => ++effects);
    steps++;
    for (const part of ["first", "second"]) turn.send("fleet/hub", `${name} ${part}`);
  });
  await until(() => received >= 2 * senders.length, 240);
  await stop();
  const found = await hawser.agent("fleet/hub").load<string[]>();
  for (const name of senders) {
    const own = found.filter((text) => text.startsWith(`${name} `));
    assert.deepEqual(own, [`${name} first`, `${name} second`]);
  }
  assert.ok(steps > senders.length);
  assert.equal(effects, senders.length);
  assert.deepEqual(logged, [logged.find((line) => line.includes("the inbox of fleet/hub is full"))]);
});

test("a save frees the limit that its recipient waits for", async (t) => {
  const labels = { "hawser.limit": "model", "hawser.concurrency": "1" };
  const [hub, sender] = [hawser.agent("limited/hub"), hawser.agent("limited/sender")];
  await hub.save([], { labels });
  await sender.save([], { labels });
  await sender.send("go");
  let filled: Promise<void> | undefined;
  const { stop } = serve(t, "limited", 4, async (turn) => {
    if (turn.agent.name === hub.name) {
      for (let message = await turn.receive(); message; message = await turn.receive()) {
        const text = message.json<string | null>();
        if (text) turn.state.push(text);
      }
      return;
    }
    await turn.receive();
    filled ??= sendAll(Array(maxInbox).fill(hub.name));
    await filled;
    turn.send(hub.name, "finding");
  });
  await until(async () => (await sender.inbox(0, 0)).length === 0 && (await hub.inbox(0, 0)).length === 0, 120);
  await stop();
  assert.deepEqual(await hub.load(), ["finding"]);
});

/** Consumes up to 100 messages of an agent that no worker serves. */
async function consumePage(name: string): Promise<void> {
  const agent = hawser.agent(name);
  await agent.load();
  await agent.save(null, { consume: await agent.inbox(0, 0) });
}

/** Returns the names of the agents below a prefix that wait in the node for an inbox. */
async function waitingForInbox(prefix: string): Promise<string[]> {
  const waiting = await Array.fromAsync(hawser.pages<{ agent: string; kind: string }>("waiting", "waiting", { prefix }));
  return waiting.filter(({ kind }) => kind === "inbox").map(({ agent }) => agent);
}

test("saves in the middle of steps do not let the steps exceed the concurrency", async (t) => {
  await sendAll(Array(maxInbox).fill("reports"));
  await sendAll(Array.from({ length: 6 }, (_, i) => `bounded/${i}`));
  let [running, most, ended] = [0, 0, 0];
  const { mock } = t.mock.method(hawser, "call");
  serve(t, "bounded", 2, async (turn) => {
    most = Math.max(most, ++running);
    await turn.receive();
    turn.send("reports", "begun");
    await turn.save();
    running--;
    ended++;
  });
  await until(() => mock.calls.filter((call) => call.arguments[2]?.headers?.[inboxWaitHeader]).length >= 4);
  await consumePage("reports");
  await until(() => ended === 6);
  assert.equal(most, 2);
});

for (const storedVotes of [false, true]) {
  test(`a waiting save gives way to transactions once, ${storedVotes ? "with stored votes" : "with votes in memory"}`, async (t) => {
    override(t, inboxTiming, { maxVoteDelay: 10 });
    const [prefix, audit] = [`wallets-${storedVotes}`, `audit-${storedVotes}`];
    const wallet = hawser.agent(`${prefix}/ada`);
    await sendAll(Array(maxInbox).fill(audit));
    await wallet.save([]);
    await wallet.send("statement");
    let steps = 0;
    const step: ServeStep<string[]> = async (turn) => {
      await turn.receive();
      steps++;
      turn.state.push("statement");
      turn.send(audit, "a statement was requested");
    };
    const { logged } = serve(t, prefix, 4, step, { storedVotes, prepare: (state) => [...state, "paid"] });
    await until(() => logged.length === 1);
    for (let i = 0; i < 3; i++) await hawser.transact({ [wallet.name]: 1 }, { timeout: longTtl });
    await until(async () => (await waitingForInbox(prefix)).length === 1);
    assert.equal(steps, 1);
    await consumePage(audit);
    await until(async () => (await wallet.inbox(0, 0)).length === 0);
    assert.deepEqual(await wallet.load(), ["paid", "paid", "paid", "statement"]);
    assert.equal(steps, 2);
    assert.equal(logged.length, 1);
  });
}

test("senders repeat no step while their hub is down, and a hub that asks them and sends to itself then continues", async (t) => {
  const senders = Array.from({ length: maxWaiting + 10 }, (_, i) => `down/${i}`);
  const hub = hawser.agent("down/hub");
  await hub.save([], { labels: { "hawser.listen": "false" } }); // its messages cause no step
  await sendAll(Array(maxInbox).fill(hub.name));
  await sendAll(senders);
  const steps: string[] = [];
  let [received, answers] = [0, 0];
  const { logged, stop } = serve(t, "down", 4, async (turn) => {
    const { name } = turn.agent;
    if (name !== hub.name) {
      const message = await turn.receive();
      if (message?.json() === "status?") return turn.answer(message, "fine");
      steps.push(name);
      return turn.send(hub.name, name);
    }
    for (let message = await turn.receive(); message; message = await turn.receive()) {
      const text = message.json<string | null>();
      if (text) received = turn.state.push(text);
      if (!text || !waiting.includes(text)) continue;
      await turn.ask(text, "status?");
      answers++;
      turn.send(hub.name, `${text} has answered`);
    }
  });
  let waiting: string[] = [];
  await until(async () => {
    waiting = await waitingForInbox("down");
    return waiting.length === senders.length - maxWaiting;
  }, 120);
  // A message for each waiting sender causes no step, although later work has been done.
  for (const name of waiting) await hawser.agent(name).send("status?");
  await hawser.agent("down/other").send("status?", { create: true });
  await until(async () => (await hawser.agent("down/other").inbox(0, 0)).length === 0);
  assert.equal(steps.length, senders.length);

  await hub.save([], { labels: {} });
  const expected = [...senders, ...waiting.map((name) => `${name} has answered`)];
  await until(() => received >= expected.length, 240);
  await stop();
  assert.deepEqual((await hub.load<string[]>()).sort(), expected.sort());
  assert.equal(answers, waiting.length);
  assert.equal(logged.length, 1, logged.join("\n"));
});

/** Runs a save of crew/a that gets no place among the waiting handlers, and that succeeds after some refusals. */
function saveWithoutPlace(recipient: string, firstCode: string): Promise<void> {
  const codes = [firstCode, "overloaded", "overloaded"]; // their backoffs outlast `minBlocking`
  const own = { name: "crew/a", check: () => {} } as Owned;
  const slot = { beginSaveWait: () => undefined, beginWait: () => assert.fail("there is no place"), hasFreeSlot: () => false };
  const attempt = async () => {
    const code = codes.shift();
    if (code) throw new HawserError({ code, retry: "backoff", reason_code: "inbox_full", agent: recipient });
  };
  return new FullInboxes("crew", unlimited, () => {}).save({ ...lastSave, own, slot, recipients: [recipient], attempt });
}

test("a save without a place gives up only for a served recipient, and only if it was not executed", async () => {
  await assert.rejects(saveWithoutPlace("crew/hub", "overloaded"), InboxStillFull);
  await saveWithoutPlace("crew2/hub", "overloaded");
  await saveWithoutPlace("crew/hub", "outcome_unknown");
});

test("saves that wait for one inbox share their retries, and all follow when it has space", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const own = { name: "crew/a", check: () => {} } as Owned;
  const slot = { beginSaveWait: () => () => {}, beginWait: () => () => {}, hasFreeSlot: () => true };
  const inboxes = new FullInboxes("crew", unlimited, () => {});
  let isFull = true;
  let [refused, saved] = [0, 0];
  const attempt = async () => {
    if (!isFull) return void saved++;
    refused++;
    throw new HawserError({ code: "overloaded", retry: "backoff", reason_code: "inbox_full", agent: "crew/hub" });
  };
  const advance = async (ms: number) => {
    for (let passed = 0; passed <= ms; passed += 100) {
      await setImmediate();
      t.mock.timers.tick(100);
    }
    await setImmediate();
  };
  for (let i = 0; i < 100; i++) void inboxes.save({ ...lastSave, own, slot, recipients: ["crew/hub"], attempt });
  await advance(10_000);
  const before = refused;
  void inboxes.save({ ...lastSave, own, slot, recipients: ["crew/hub"], attempt });
  await setImmediate();
  assert.equal(refused, before, "a new save has overtaken the others");
  assert.ok(refused > 100 && refused < 120, `${refused} attempts were refused`);
  isFull = false;
  await advance(inboxTiming.maxBackoff);
  assert.equal(saved, 101);
});

test("a save does not wait for the agent's own inbox", async () => {
  await assert.rejects(saveWithoutPlace("crew/a", "overloaded"), { reasonCode: "inbox_full" });
});

const needIn = (agent: string) => ({ agent, messages: 1, bytes: 4 });

/** Starts a save of crew/a that is always refused. `settle` lets virtual time pass, and returns the save's error, if any. */
function startRefused(
  t: TestContext,
  agent: string,
  code: string,
  beginSaveWait: Slot["beginSaveWait"],
  timeLeft = unlimited,
  more: Partial<ServedSave> = {},
) {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  let time = 0;
  t.mock.method(performance, "now", () => time);
  const own = { name: "crew/a", check: () => {} } as Owned;
  const attempt = () =>
    Promise.reject(new HawserError({ code, retry: "backoff", reason_code: "inbox_full", agent, inbox: needIn(agent) }));
  let failure: unknown;
  new FullInboxes("crew", timeLeft, () => {})
    .save({ ...lastSave, own, slot: { beginSaveWait } as Slot, recipients: [agent], attempt, ...more })
    .catch((error) => {
      failure = error;
    });
  return async function settle(ms: number): Promise<unknown> {
    for (const end = time + ms; time < end; time += 500) {
      await setImmediate();
      t.mock.timers.tick(500);
    }
    await setImmediate();
    return failure;
  };
}

const somePlace = () => () => {};

test("a waiting save gives up shortly before the grace period ends", async (t) => {
  const settle = startRefused(t, "sink", "overloaded", somePlace, () => 30_000 - performance.now());
  assert.equal(await settle(28_000), undefined);
  assert.ok((await settle(1500)) instanceof InboxStillFull);
});

const noPlace = () => undefined;

for (const [title, code, place, isInStep, givesUp] of [
  ["a save that keeps its slot gives up after two minutes", "overloaded", noPlace, false, true],
  ["a save in the middle of a step keeps its slot, and so gives up", "overloaded", somePlace, true, true],
  ["a save that has freed its slot waits for longer", "overloaded", somePlace, false, false],
  ["a save that may have been executed waits for longer", "outcome_unknown", noPlace, false, false],
] as const) {
  test(title, async (t) => {
    const settle = startRefused(t, "sink", code, place, unlimited, { isInStep });
    assert.equal(await settle(119_000), undefined);
    assert.deepEqual(await settle(2000), givesUp ? new InboxStillFull("sink", needIn("sink")) : undefined);
  });
}

test("a save in the middle of a step frees its slot for a served recipient", async (t) => {
  const settle = startRefused(t, "crew/hub", "overloaded", somePlace, unlimited, { isInStep: true });
  assert.equal(await settle(200_000), undefined);
});

test("a waiting save gives way only to a transaction that has waited for two seconds", async (t) => {
  const voter = { isWanted: true, setSaveWaiting: () => {} };
  const settle = startRefused(t, "sink", "overloaded", somePlace, unlimited, { voter });
  assert.equal(await settle(1000), undefined);
  voter.isWanted = false;
  assert.equal(await settle(5000), undefined);
  voter.isWanted = true;
  assert.equal(await settle(1500), undefined);
  assert.ok((await settle(1500)) instanceof InboxStillFull);
});

test("a save keeps its slot for ten seconds while other saves reach its hub", async (t) => {
  override(t, inboxTiming, { minBlocking: 2500 }); // longer than a backoff
  t.mock.timers.enable({ apis: ["setTimeout"] });
  let time = 0;
  t.mock.method(performance, "now", () => time);
  const inboxes = new FullInboxes("crew", unlimited, () => {});
  const own = { name: "crew/a", check: () => {} } as Owned;
  const slot: Slot = { beginSaveWait: noPlace, beginWait: somePlace, hasFreeSlot: () => false };
  const save = (attempt: () => Promise<void>) => inboxes.save({ ...lastSave, own, slot, recipients: ["crew/hub"], attempt });
  const refusal = new HawserError({ code: "overloaded", retry: "backoff", reason_code: "inbox_full", agent: "crew/hub" });
  let givenUpAt = 0;
  save(() => Promise.reject(refusal)).catch(() => {
    givenUpAt = time;
  });
  for (; time < 12_000; time += 100) {
    await setImmediate();
    if (time % 500 === 0) void save(async () => {});
    t.mock.timers.tick(100);
  }
  assert.ok(givenUpAt >= 10_000 && givenUpAt < 11_000, `the save gave up after ${givenUpAt} ms`);
});

test("a refusal names its recipient also after an attempt with an unknown outcome", () => {
  const refusal = new HawserError({ code: "overloaded", retry: "backoff", reason_code: "inbox_full", agent: "sink" });
  const nodes = new Nodes(hawser.url, {} as Credentials);
  assert.equal(nodes.giveUp(refusal, true, true).agent, "sink");
});

for (const [recipient, code, expected] of [
  ["crew/hub", "outcome_unknown", true],
  ["crew/hub", "overloaded", false],
  ["sink", "outcome_unknown", false],
] as const) {
  test(`an overdue save to ${recipient} after ${code} asks for ${expected ? "an" : "no"} extra place`, async (t) => {
    const beginSaveWait = t.mock.fn((_mayExceed: boolean) => undefined);
    await startRefused(t, recipient, code, beginSaveWait)(5000);
    assert.equal(beginSaveWait.mock.calls.at(-1)?.arguments[0], expected);
  });
}

test("a worker gives one extra place every ten seconds", async (t) => {
  await sendAll(["extra/a"]);
  const stop = new AbortController();
  const granted: boolean[] = [];
  const handle = async (_: unknown, slot: Slot) => {
    const start = Math.ceil(performance.now());
    let passed = 0;
    const clock = t.mock.method(performance, "now", () => start + passed);
    const tryAt = (ms: number, mayExceed: boolean) => {
      passed = ms;
      const end = slot.beginSaveWait(mayExceed);
      end?.();
      return end !== undefined;
    };
    granted.push(tryAt(0, false), tryAt(0, true), tryAt(9999, true), tryAt(10_000, true));
    clock.mock.restore();
    stop.abort();
    return undefined;
  };
  const options = { prefix: "extra", ttl: longTtl, concurrency: 1, maxWaiting: 0, signal: stop.signal };
  await claimDue(hawser, { ...options, onError: assert.ifError, onDeclined: assert.ifError, handle });
  assert.deepEqual(granted, [false, true, false, true]);
});
