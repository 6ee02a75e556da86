// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { after, before, test } from "node:test";
import { keptLimits } from "../src/agents/kept-states.js";
import { type Agent, done, Hawser, probe, type ServeOptions, type ServeStep } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { undelivered } from "../src/workers/due.js";
import * as aged from "./aged.js";
import { endLease, leaseOf, longTtl, useLongLeases } from "./leases.js";
import { override } from "./override.js";
import { relayTo, until } from "./relay.js";

let hawser: Server;
before(async () => {
  useLongLeases();
  undelivered.timeout = longTtl;
  hawser = await startServer();
});
after(() => hawser.stop());

const ttl = 120_000; // long enough that no claim expires on a busy machine

function serving(
  prefix: string,
  step: ServeStep<unknown[]>,
  options: Partial<ServeOptions<unknown[]>> = {},
  db: Hawser = hawser,
) {
  const [stop, logged] = [new AbortController(), [] as string[]];
  const served = db.serve(prefix, step, { start: [], ttl, signal: stop.signal, log: (line) => logged.push(line), ...options });
  return {
    logged,
    [Symbol.asyncDispose]() {
      stop.abort();
      return served;
    },
  };
}

const collect: ServeStep<unknown[]> = async (turn) => void turn.state.push((await turn.receive())?.json());

/** Waits until the agent has the state, an empty inbox and no owner. */
function idle(agent: Agent, state: unknown[]) {
  return until(async () => {
    if (JSON.stringify(await agent.load({ default: null })) !== JSON.stringify(state)) return false;
    return (await agent.inbox(0, 0)).length === 0 && !(await agent.show()).owner;
  });
}

test("agents handle their messages in order, and are released", async () => {
  const chats = [0, 1, 2, 3].map((n) => hawser.agent(`order/${n}`));
  for (const chat of chats) await chat.send(0, { create: true });
  await using _first = serving("order/", collect, { concurrency: 2 });
  await using _second = serving("order", collect);
  for (const n of [1, 2, 3]) for (const chat of chats) await chat.send(n, { create: true });
  for (const chat of chats) await idle(chat, [0, 1, 2, 3]);
  assert.equal(probe("/ready").status, 200);
});

test("agents whose messages do not fit into the grant are claimed once", async (t) => {
  override(t, keptLimits, { maxGranted: 256 << 10 });
  const chats = Array.from({ length: 12 }, (_, n) => hawser.agent(`large/${n}`));
  const state = ["x".repeat(250_000)];
  for (const chat of chats) {
    await chat.save(state, { wake: { queue: "large", at: Date.now() + 3_600_000 } });
    await chat.send(1);
  }
  const [call, claims] = [hawser.call.bind(hawser), [] as { messages: unknown[] }[]];
  t.mock.method(hawser, "call", async (...args: Parameters<typeof call>) => {
    const answer = await call(...args);
    if (args[1] === "queues/claim") claims.push(...(answer.json() as { claims: typeof claims }).claims);
    return answer;
  });
  await using _ = serving("large", collect);
  for (const chat of chats) await idle(chat, [...state, 1]);
  assert.ok(claims.some(({ messages }) => messages.length === 0));
  assert.equal(claims.length, chats.length);
});

test("a wake time survives messages, and causes one step", async () => {
  const agent = hawser.agent("wake/a");
  const later = new Date(Date.now() + 3_600_000);
  await agent.save([], { wake: { queue: "wake", at: 0 } });
  await using _ = serving("wake", async (turn) => {
    const what = turn.woke ? "woke" : (await turn.receive())?.json();
    turn.state.push(what);
    if (what === "later") turn.sleepUntil(later);
    if (what === "soon") turn.sleepFor(200);
    if (what === "cancel") turn.sleepUntil(null);
  });
  const state = ["woke"];
  const wakeAfter = async (...steps: string[]) => {
    await idle(agent, state);
    await agent.send(steps[0]);
    state.push(...steps);
    await idle(agent, state);
    return (await agent.newest())?.labels["hawser.wake"];
  };
  assert.equal(await wakeAfter("later"), String(+later));
  assert.equal(await wakeAfter("other"), String(+later));
  assert.equal(await wakeAfter("cancel"), undefined);
  assert.equal(await wakeAfter("soon", "woke"), undefined);
});

test("steps that fail, hang or take no message block no other agent, and are repeated", async () => {
  const kinds = ["throw", "nobody", "hang", "ignore", "good"];
  for (const kind of kinds) await hawser.agent(`faults/${kind}`).send(kind, { create: true });
  const calls: string[] = [];
  let hung: AbortSignal | undefined;
  const step: ServeStep<unknown[]> = async (turn) => {
    const kind = turn.agent.name.slice("faults/".length);
    const isFirst = !calls.includes(kind);
    calls.push(kind);
    if (isFirst && kind === "ignore") return;
    await collect(turn);
    if (isFirst && kind === "throw") throw new Error("broken");
    if (isFirst && kind === "nobody") turn.send("missing", 1);
    if (isFirst && kind === "hang") {
      hung = turn.signal;
      const lease = await leaseOf(hawser, turn.agent.name);
      turn.progress(100);
      await once(turn.signal, "abort");
      await endLease(hawser, lease);
      await until(() => calls.filter((other) => other === "hang").length > 1);
    }
  };
  await using served = serving("faults", step, { concurrency: 1 });
  for (const kind of kinds) await idle(hawser.agent(`faults/${kind}`), [kind]);
  assert.ok(hung?.aborted);
  const ignored = `did not receive message ${aged.message(1)}`;
  for (const text of ["broken", "no progress", ignored]) assert.match(served.logged.join(), RegExp(text));
});

test("a step that fails after its save is repeated, and keeps the wake time", async () => {
  const agent = hawser.agent("resume/a");
  const { labels } = await agent.save([], { wake: { queue: "resume", at: Date.now() + 3_600_000 } });
  await agent.send("first");
  await using _ = serving("resume", async (turn) => {
    const message = await turn.receive();
    turn.state.push(message?.json() ?? `woke: ${turn.woke}`);
    if (!message) return;
    await turn.save();
    throw new Error("after the save");
  });
  await idle(agent, ["first", "woke: false"]);
  assert.deepEqual((await agent.newest())?.labels, labels);
});

test("a step drops late answers, answers, creates an agent and finishes", async () => {
  const agent = hawser.agent("parent");
  await agent.send("late", { labels: { "hawser.answers": "nobody asks" }, create: true });
  await using _ = serving("parent", async (turn) => {
    const message = await turn.receive();
    turn.state.push(message?.json());
    if (message?.json() !== "ping") return;
    turn.answer(message, "pong");
    turn.send("parent/child", "born", { create: true });
    return done;
  });
  await idle(agent, []);
  assert.equal((await hawser.ask("parent", "ping")).json(), "pong");
  await idle(hawser.agent("parent/child"), ["born"]);
  assert.equal((await agent.newest())?.labels["hawser.finished"], "true");
});

test("a stop waits for the running step, up to the grace", async () => {
  const agent = hawser.agent("stop/a");
  for (const n of [1, 2]) await agent.send(n, { create: true });
  for (const grace of [ttl, 0]) {
    const stop = new AbortController();
    const step: ServeStep<unknown[]> = async (turn) => {
      stop.abort();
      if (grace === 0) await once(turn.signal, "abort");
      await collect(turn);
    };
    await hawser.serve("stop", step, { start: [], ttl, grace, signal: stop.signal, log: () => {} });
    assert.deepEqual([await agent.load(), (await agent.show()).owner], [[1], ""]);
  }
});

test("a full cluster is reported once, and a refusal or a bad argument ends serve", async () => {
  await using relay = await relayTo(hawser.url);
  const full = { code: "storage_full", retry: "never" };
  relay.faults.push(full, full, { code: "permission_denied", retry: "never" });
  const logged: string[] = [];
  await assert.rejects(new Hawser(relay.url).serve("old", collect, { start: [], log: (line) => logged.push(line) }), {
    code: "permission_denied",
  });
  assert.equal(logged.length, 1);
  assert.match(logged.join(), /storage_full/);
  for (const bad of [{ concurrency: 0 }, { ttl: 0 }, { stepLimit: 0 }, { grace: -1 }]) {
    await assert.rejects(hawser.serve("chat", collect, { start: [], ...bad }), { code: "invalid" });
  }
  await assert.rejects(hawser.serve("", collect, { start: [] }), { code: "invalid" });
  await assert.rejects(hawser.agent("chats/a").save([], { wake: { queue: "chat", at: 0 } }), /must be a prefix/);
  await assert.rejects(hawser.agent("chat/a").save([], { wake: { queue: "chat", at: new Date("never") } }), /valid date/);
});

test("a killed worker loses and repeats no message, on a folder", { timeout: 240_000 }, async (t) => {
  const directory = mkdtempSync(`${tmpdir()}/serve-`);
  t.after(() => rmSync(directory, { recursive: true, maxRetries: 5 })); // the node exits when its folder is gone
  const url = `file:${directory}/agents.hawser`;
  const db = new Hawser(url);
  const chats = [0, 1, 2].map((n) => db.agent(`chat/${n}`));
  for (const n of [0, 1, 2, 3]) for (const chat of chats) await chat.send(n, { create: true });
  const program = `import { Hawser } from "${new URL("../src/index.js", import.meta.url)}";
    await new Hawser(${JSON.stringify(url)}).serve("chat", async (turn) => {
      turn.state.push((await turn.receive()).json());
      if (turn.state.length === 3) await new Promise(() => console.log("hanging"));
    }, { start: [] });`;
  const first = spawn(process.execPath, ["--input-type=module", "-e", program], { stdio: ["ignore", "pipe", "inherit"] });
  t.after(() => first.kill("SIGKILL"));
  await once(first.stdout, "data");
  await using _ = serving("chat", collect, {}, db);
  first.kill("SIGKILL");
  for (const chat of chats) await idle(chat, [0, 1, 2, 3]);
});

for (const count of [0, 1, 130]) {
  test(`the wake time comes between ${count} earlier messages and a later one`, async () => {
    const [queue, early] = [`between-${count}`, Array.from({ length: count }, (_, n) => n)];
    const agent = hawser.agent(`${queue}/a`);
    await agent.save([]);
    for (const n of early) await agent.send(n);
    const sent = performance.now();
    await until(async () => performance.now() > sent + 5); // wake times have whole milliseconds
    const [late] = await agent.inbox((await agent.send("late")) - 1, 0);
    assert.ok(late);
    await agent.save([], { wake: { queue, at: Date.parse(late.sent_at) } });
    await using _ = serving(queue, async (turn) => {
      if (turn.woke) turn.state.push("woke");
      else for (let message = await turn.receive(); message; message = await turn.receive()) turn.state.push(message.json());
    });
    await idle(agent, [...early, "woke", "late"]);
  });
}

test("steps that wait for answers leave their slots", async () => {
  const students = [0, 1, 2].map((n) => hawser.agent(`slots/${n}`));
  await hawser.agent("slots/teacher").save([]);
  for (const student of students) await student.send(student.name, { create: true });
  const step: ServeStep<unknown[]> = async (turn) => {
    const message = await turn.receive();
    assert.ok(message);
    if (turn.agent.name === "slots/teacher") turn.answer(message, message.json());
    else turn.state.push((await turn.ask("slots/teacher", message.json())).json());
  };
  await using _ = serving("slots", step, { concurrency: 1 });
  for (const student of students) await idle(student, [student.name]);
});

/** The `parse` of a build that knows only the number `n` of each item. */
const parseOld = (state: unknown) =>
  (state as { n: unknown }[]).map(({ n }) => ({ n: typeof n === "number" ? n : assert.fail("no number") }));

test("fields that parse drops survive, until a migration removes them", async () => {
  const agent = hawser.agent("fields/a");
  await agent.save([{ n: 0, paid: true }]);
  for (const n of [1, 2]) await agent.send({ n });
  {
    await using _ = serving("fields", collect, { parse: parseOld });
    await idle(agent, [{ n: 0, paid: true }, { n: 1 }, { n: 2 }]);
  }
  await using _ = serving("fields", collect, { parse: parseOld, schema: "2", migrations: { "": parseOld } });
  await agent.send({ n: 3 });
  await idle(agent, [{ n: 0 }, { n: 1 }, { n: 2 }, { n: 3 }]);
});

test("a state that parse rejects is reported, and left to another build", async () => {
  const agent = hawser.agent("foreign/a");
  for (const n of [1, "many"]) await agent.save([{ n }]);
  await agent.send("hello");
  {
    await using old = serving("foreign", collect, { parse: parseOld });
    await until(async () => old.logged.some((line) => line.includes("cannot decode")));
  }
  await using _ = serving("foreign", collect);
  await idle(agent, [{ n: "many" }, "hello"]);
});

test("a stopped worker releases a claim whose grant has not arrived", async () => {
  const agent = hawser.agent("undelivered/a");
  await agent.send("hello", { create: true });
  await using relay = await relayTo(hawser.url);
  relay.faults.push("hang");
  {
    await using _ = serving("undelivered", collect, {}, new Hawser({ url: relay.url }));
    await until(() => relay.lost === 1);
    assert.ok(await leaseOf(hawser, agent.name));
  }
  assert.equal(await leaseOf(hawser, agent.name), undefined);
  await using _ = serving("undelivered", collect);
  await idle(agent, ["hello"]);
});

test("a stopped worker gets no claim, even if the node has not noticed the disconnect", async () => {
  await using relay = await relayTo(hawser.url);
  relay.faults.push("hang");
  const waitingWorkers = async () => {
    const answer = await hawser.call("GET", "queues", { query: { prefix: "unnoticed" } });
    return (answer.json() as { queues: { waiting_workers: number }[] }).queues[0]?.waiting_workers;
  };
  {
    await using _ = serving("unnoticed", collect, {}, new Hawser({ url: relay.url }));
    await until(waitingWorkers);
  }
  const agent = hawser.agent("unnoticed/a");
  await agent.send("hello", { create: true });
  await using _ = serving("unnoticed", collect);
  await idle(agent, ["hello"]);
});

test("a stop returns under fake timers, even if no node responds", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  undelivered.timeout = 1000;
  t.after(() => {
    undelivered.timeout = longTtl;
  });
  await using relay = await relayTo(hawser.url);
  relay.intercept = () => ({ code: "overloaded", retry: "backoff", detail: "the test refuses" });
  await using _ = serving("refused", collect, {}, new Hawser({ url: relay.url, timeout: longTtl }));
  await until(() => relay.requests.length > 0);
});
