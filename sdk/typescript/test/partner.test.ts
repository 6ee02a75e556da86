// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests steps that contact agents that have not started yet, and saves that fail within a step.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { done, type Turn } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { until } from "./relay.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

const payloads = async (name: string) => (await hawser.agent(name).inbox(0, 0)).map((message) => message.json());

async function waitsFor(name: string): Promise<(string | undefined)[]> {
  const answer = await hawser.call("GET", "health", { query: { prefix: name } });
  return (answer.json() as { instances: { waits_for?: string }[] }).instances.map((instance) => instance.waits_for);
}

for (const how of ["send", "save", "directly"]) {
  test(`a step waits for an agent that has not started: ${how}`, async () => {
    const worker = `worker-${how}`;
    let attempts = 0;
    const step = async (turn: Turn<number>) => {
      attempts++;
      if (how === "directly") await hawser.agent(worker).send("job");
      else turn.send(worker, "job");
      if (how === "save") await turn.save();
      return done;
    };
    const starting = until(async () => (await waitsFor(how)).includes(`no agent ${worker}`)).finally(() =>
      hawser.agent(worker).save({}),
    );
    await Promise.all([hawser.run(how, step, { start: 0, ttl: 6000 }), starting]);
    assert.deepEqual(await payloads(worker), ["job"]);
    assert.ok(how === "directly" || attempts === 1);
  });
}

test("a save that fails leaves the messages to the next", async () => {
  await hawser.agent("boss").save({});
  await hawser.agent("boss").send("order");
  const step = async (turn: Turn<object>) => {
    await turn.receive();
    turn.send("clerk", "job");
    await assert.rejects(turn.save(), { code: "not_found" });
    await hawser.agent("clerk").save({});
    return done;
  };
  await hawser.run("boss", step, { start: {}, isTransient: () => false });
  assert.deepEqual([await payloads("boss"), await payloads("clerk")], [[], ["job"]]);
});

test("the answer to a first step waits while nobody runs the agent", async () => {
  await hawser.agent("researcher").save({});
  const ask = async (turn: Turn<number>) => {
    turn.state++;
    if (!(await turn.ask("researcher", "Why?", { timeout: 0 }))) throw new Error("no answer");
    return done;
  };
  const answer = async (turn: Turn<object>) => {
    turn.answer(await turn.receive(), "Because.");
    return done;
  };
  await assert.rejects(hawser.run("asker", ask, { start: 0 }), /no answer/);
  await hawser.run("researcher", answer, { start: {} });
  assert.equal(await hawser.run("asker", ask, { start: 0 }), 1);
  assert.deepEqual(await payloads("researcher"), []);
});
