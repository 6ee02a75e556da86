// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type Agent, done, Hawser, HawserError, type Step, type StreamEvent } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import * as aged from "./aged.js";
import { relayTo, until } from "./relay.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

const options = { start: { n: 0 }, ttl: 120_000 }; // the TTL is long, so that no claim expires on a busy machine
type State = typeof options.start;
const transient = () => Object.assign(new Error("the model is unavailable"), { transient: true });

async function eventsOf(agent: Agent, after?: string | null): Promise<StreamEvent[]> {
  const events: StreamEvent[] = [];
  for await (const event of agent.followStream({ after })) events.push(event);
  return events;
}

/** Returns a chunk's value, or the type of another event in angle brackets. */
const brief = (event: StreamEvent) => (event.type === "chunk" ? event.value : `<${event.type}>`);

/** Runs an agent to its end, and returns its stream in brief. */
async function streamOf(name: string, step: Step<State>, db: Hawser = hawser): Promise<unknown[]> {
  await db.run(name, step, options);
  return (await eventsOf(hawser.agent(name))).map(brief);
}

/** Returns the chunks that a page shows after the events. */
function shown(events: StreamEvent[]): unknown[] {
  let chunks: Extract<StreamEvent, { type: "chunk" }>[] = [];
  for (const event of events) {
    if (event.type === "chunk") chunks.push(event);
    if (event.type === "reset") chunks = chunks.filter(({ step }) => step !== event.step);
  }
  return chunks.map(({ value }) => value);
}

test("a reader that arrives first gets every value unchanged, and can resume after any event", async () => {
  const agent = hawser.agent("values/ä ?#");
  const values = ["a\r\n\ndata: x\u2028\n\nevent: end\n", "", null, 0, { n: 2n ** 70n }, ["𝕏"]];
  const reading = eventsOf(agent);
  const step: Step<State> = async (turn) => {
    for (const value of values) await turn.stream(value);
    return done;
  };
  await hawser.run(agent.name, step, options);
  const events = await reading;
  assert.deepEqual(events.map(brief), [...values, "<commit>", "<end>"]);
  assert.deepEqual(
    events.slice(-2).map(({ id, ...event }) => event),
    [
      { type: "commit", step: "turn-1", version: aged.version(1) },
      { type: "end", reason: "finished" },
    ],
  );
  for (const [i, { id }] of events.entries()) assert.deepEqual(await eventsOf(agent, id), events.slice(i + 1));
});

test("a writer warns once while the cluster cannot append", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const db = new Hawser(hawser.url);
  const call = db.call.bind(db);
  let failures = 2;
  db.call = async (method, path, request) => {
    if (!path.startsWith("streams/") || failures-- <= 0) return call(method, path, request);
    throw new HawserError({ code: "unavailable", retry: "backoff", detail: "this needs feature level 4" });
  };
  const step: Step<State> = async (turn) => {
    await turn.stream("a");
    return done;
  };
  assert.deepEqual(await streamOf("warns", step, db), ["a", "<commit>", "<end>"]);
  assert.equal(warn.mock.calls.filter((warning) => String(warning.arguments[0]).includes("feature level 4")).length, 1);
  failures = 2;
  const logged: string[] = [];
  await db.run("logs", step, { ...options, log: (message) => logged.push(message) });
  assert.deepEqual(logged, ["agent logs: cannot append to the stream, and will retry: this needs feature level 4"]);
  assert.equal(warn.mock.callCount(), 1);
});

test("the first chunk of each turn and effect ignores the node's pause", { timeout: 120_000 }, async () => {
  const db = new Hawser(hawser.url);
  const call = db.call.bind(db);
  db.call = async (method, path, request) => {
    const answer = await call(method, path, request);
    if (path.startsWith("streams/")) answer.json = () => ({ pause_ms: 3_600_000 });
    return answer;
  };
  const step: Step<State> = async (turn) => {
    const deliver = async (value: string) => {
      await turn.stream(value);
      for await (const event of hawser.agent("prompt").followStream()) if (brief(event) === value) break;
    };
    await deliver(`turn ${++turn.state.n}`);
    if (turn.state.n === 1) return;
    await turn.effect("model", () => deliver("effect").then(() => null));
    return done;
  };
  const want = ["turn 1", "<commit>", "turn 2", "effect", "<commit>", "<commit>", "<end>"];
  assert.deepEqual(await streamOf("prompt", step, db), want);
});

test("a null id reads from the start, and a bare id or TTL is rejected", async () => {
  await hawser.run("arguments", (turn) => turn.stream("a").then(() => done), options);
  const agent = hawser.agent("arguments");
  assert.deepEqual((await eventsOf(agent, null)).map(brief), ["a", "<commit>", "<end>"]);
  await assert.rejects(agent.followStream("now" as never).next(), /write followStream\(\{ after: id \}\)/);
  await assert.rejects(agent.signStream(5000 as never), /write signStream\(\{ ttl: ms \}\)/);
});

test("the first chunk needs no flush, and later chunks are batched within the limits of an append", async () => {
  await using relay = await relayTo(hawser.url);
  const values = [...Array.from({ length: 12_000 }, (_, i) => i), ...Array.from({ length: 40 }, () => "ü".repeat(30_000))];
  const step: Step<State> = async (turn) => {
    await turn.stream("first");
    for await (const _ of hawser.agent("batch").followStream()) break;
    for (const value of values) await turn.stream(value);
    return done;
  };
  assert.deepEqual(await streamOf("batch", step, new Hawser(relay.url)), ["first", ...values, "<commit>", "<end>"]);
  assert.ok(relay.requests.filter(({ path }) => path.startsWith("/v1/streams/")).length < 100);
});

test("an append whose response is lost is stored once", async () => {
  await using relay = await relayTo(hawser.url);
  const step: Step<State> = async (turn) => {
    relay.faults.push("lose", "lose");
    await turn.stream("once");
    return done;
  };
  assert.deepEqual(await streamOf("lost", step, new Hawser(relay.url)), ["once", "<commit>", "<end>"]);
  assert.equal(relay.lost, 2);
});

test("a failed step is reset back to its last save, and its late values are dropped", async () => {
  let late: (() => Promise<void>) | undefined;
  const step: Step<State> = async (turn) => {
    if (late) {
      await late();
      return done;
    }
    late = () => turn.stream("late");
    await turn.stream("kept");
    await Promise.all([turn.save(), Promise.resolve().then(() => turn.stream("during the save"))]);
    await turn.stream("discarded");
    throw transient();
  };
  assert.deepEqual(await streamOf("reset", step), ["kept", "<commit>", "during the save", "discarded", "<reset>", "<end>"]);
});

test("the chunks of an effect stay when the step is repeated, and a failed effect is reset", async () => {
  let attempts = 0;
  const step: Step<State> = async (turn) => {
    attempts++;
    const flaky = async () => {
      await turn.stream(`b${attempts}`);
      if (attempts === 1) throw transient();
    };
    await Promise.all([turn.effect("a", () => turn.stream("a")), turn.stream(`turn${attempts}`)]);
    await turn.agent.effect("b", flaky, { onUnknown: "retry" });
    return done;
  };
  await hawser.run("effects", step, options);
  const events = await eventsOf(hawser.agent("effects"));
  assert.deepEqual(shown(events), ["a", "turn2", "b2"]);
  assert.deepEqual(
    events.flatMap((event) => (event.type === "commit" ? [event.step] : [])),
    ["a", "b", "turn-2"],
  );
});

test("an unusable value throws at once, and a rejected append fails the step", async () => {
  await using relay = await relayTo(hawser.url);
  const step: Step<State> = async (turn) => {
    await assert.rejects(turn.stream(new Map()), { code: "invalid", message: /the streamed value: Map/ });
    await assert.rejects(turn.stream("ü".repeat(40_000)), { code: "too_large" });
    relay.faults.push({ code: "storage_full", retry: "never" });
    await turn.stream("rejected");
    return done;
  };
  await assert.rejects(new Hawser(relay.url).run("rejected", step, options), { code: "storage_full" });
  assert.equal(await hawser.agent("rejected").load({ default: null }), null);
});

test("a former owner's chunks are refused, and run claims the agent again", async () => {
  let attempts = 0;
  const step: Step<State> = async (turn) => {
    if (!turn.state.n++) return;
    if (++attempts === 1) await hawser.agent("fenced").unclaim("a test");
    await turn.stream(attempts);
    return done;
  };
  await hawser.run("fenced", step, { ...options, log: () => {} });
  assert.deepEqual((await eventsOf(hawser.agent("fenced"))).map(brief), [2, "<commit>", "<end>"]);
});

test("serve commits each answer, and resets a step that throws", async () => {
  const [chat, stop] = [hawser.agent("chats/ada"), new AbortController()];
  for (const text of ["a", "b"]) await chat.send(text, { create: true });
  let attempts = 0;
  const served = hawser.serve<State>(
    "chats/",
    async (turn) => {
      await turn.stream((await turn.receive())?.json());
      if (++attempts === 1) throw transient();
    },
    { ...options, signal: stop.signal, log: () => {} },
  );
  const events: unknown[] = [];
  for await (const event of chat.followStream({ signal: stop.signal })) if (events.push(brief(event)) === 6) stop.abort();
  await served;
  assert.deepEqual(events, ["a", "<reset>", "a", "<commit>", "b", "<commit>"]);
});

test("serve saves a step whose stream is full, and does not repeat it", async () => {
  await using relay = await relayTo(hawser.url);
  const [chat, stop, logged] = [hawser.agent("full/ada"), new AbortController(), [] as string[]];
  for (const text of ["a", "b"]) await chat.send(text, { create: true });
  let calls = 0;
  const served = new Hawser(relay.url).serve<State>(
    "full",
    async (turn) => {
      calls++;
      const text = (await turn.receive())?.json();
      turn.state.n++;
      await turn.stream(text);
      if (text !== "a") return;
      for await (const _ of chat.followStream()) break; // the first chunk is stored
      relay.faults.push({ code: "storage_full", retry: "never" });
      for (let i = 0; i < 40; i++) await turn.stream("x".repeat(60_000));
    },
    { ...options, concurrency: 1, signal: stop.signal, log: (line) => logged.push(line) },
  );
  const events: unknown[] = [];
  for await (const event of chat.followStream({ signal: stop.signal })) if (events.push(brief(event)) === 4) stop.abort();
  await served;
  assert.deepEqual([events, calls, await chat.load()], [["a", "<reset>", "b", "<commit>"], 2, { n: 2 }]);
  assert.match(logged.join(), /continues without streaming/);
});

test("a reader learns that chunks have expired", async () => {
  const agent = hawser.agent("expiring");
  assert.throws(() => new Hawser({ streamTtl: 60 }), /streamTtl must be between/);
  const step: Step<State> = (turn) => turn.stream("text").then(() => done);
  await agent.save({ n: 0 });
  const body = JSON.stringify({ writer: "1".repeat(32), sequence: 1, entries: [{ step: "s", attempt: "1", values: [1] }] });
  const { last } = (await hawser.call("POST", "streams/expiring", { body })).json() as { last: string };
  // This TTL also applies to the earlier events.
  await new Hawser({ url: hawser.url, streamTtl: 1000 }).run(agent.name, step, options);
  await until(async () => (await eventsOf(agent)).map(brief).join() === "<expired>,<end>");
  await assert.rejects(eventsOf(agent, last), { code: "compacted" });
});

test("a signed URL reads its own stream only", async () => {
  const agent = hawser.agent("values/signed");
  const { url, path, expires } = await agent.signStream({ ttl: 600_000 });
  assert.equal(url, hawser.url + path);
  assert.ok(Math.abs(expires.getTime() - Date.now() - 600_000) < 120_000);
  await hawser.run(agent.name, (turn) => turn.stream("hello").then(() => done), options);
  assert.match(await (await fetch(url)).text(), /"value":"hello"/);
  assert.equal((await fetch(url.replace("/signed?", "/other?"))).status, 401);
  await assert.rejects(agent.signStream({ ttl: 600 }), /ttl must be between 1000 ms and 7 days/);
});

test("a writer and a reader continue when their node is killed", { timeout: 240_000 }, async (t) => {
  const cluster = await startServer({ nodes: 3 });
  t.after(() => cluster.stop());
  const db = new Hawser({ url: cluster.url, timeout: 60_000 });
  const events: StreamEvent[] = [];
  const step: Step<State> = async (turn) => {
    await turn.stream("before");
    await until(() => events.length > 0);
    process.kill(cluster.pids[0] as number, "SIGKILL");
    await turn.stream("after");
    return done;
  };
  const running = db.run("failover", step, options);
  for await (const event of new Hawser({ url: cluster.url, timeout: 60_000 }).agent("failover").followStream())
    events.push(event);
  await running;
  assert.deepEqual(events.map(brief), ["before", "after", "<commit>", "<end>"]);
});

test("a surrogate pair that is split across two strings arrives whole", async () => {
  const [high, low, whole, lost] = ["\ud83d", "\ude00", "\u{1f600}", "\ufffd"];
  let attempts = 0;
  const step: Step<State> = async (turn) => {
    if (++attempts === 1) {
      await turn.stream(`failed${high}`);
      throw transient();
    }
    await turn.stream(`${low}a${high}`);
    await turn.stream(1);
    await turn.effect("model", async () => {
      for (const text of [high, low + high]) await turn.stream(text);
      return null;
    });
    await turn.save();
    await turn.stream(`${low}${high}b${high}`);
    await assert.rejects(turn.stream({ text: low }), /lone surrogate/);
    return done;
  };
  const effect = ["", whole, lost, "<commit>"];
  const want = ["failed", "<reset>", `${lost}a`, 1, ...effect, "<commit>", `${whole}${lost}b`, lost, "<commit>", "<end>"];
  assert.deepEqual(await streamOf("surrogates", step), want);
});
