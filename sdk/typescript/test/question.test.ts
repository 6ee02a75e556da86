// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { done, type Turn } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { endLease, leaseOf, longTtl, useLongLeases } from "./leases.js";
import { until } from "./relay.js";

let hawser: Server;
before(async () => {
  useLongLeases();
  hawser = await startServer();
});
after(() => hawser.stop());

type Answerer = { answered: number };

/** An agent step that answers one question. It finishes the agent after the second answer. */
async function answerOne(turn: Turn<Answerer>) {
  const question = await turn.receive();
  turn.answer(question, `${++turn.state.answered}: ${question.json()}`);
  return turn.state.answered === 2 ? done : undefined;
}

const answerer = (name: string) => hawser.run(name, answerOne, { start: { answered: 0 } });
const waiting = async (name: string) => (await hawser.agent(name).inbox(0, 0)).length;

test("a question is asked once though its process dies", { timeout: 60_000 }, async () => {
  await hawser.agent("researcher").save({ answered: 0 });
  const module = new URL("../src/index.js", import.meta.url).href;
  const program = `
    const { done, Hawser } = await import("${module}");
    const step = async (turn) => {
      console.log("asking");
      for (let i = 0; i < 2; i++) turn.state.push((await turn.ask("researcher", "What is a rope?")).json());
      return done;
    };
    console.log(JSON.stringify(await new Hawser().run("asker", step, { start: [], ttl: ${longTtl} })));`;
  const run = () => {
    const env = { ...process.env, HAWSER_URL: hawser.url };
    return spawn(process.execPath, ["--input-type=module", "-e", program], { env, stdio: ["ignore", "pipe", "inherit"] });
  };
  const first = run();
  await until(() => waiting("researcher"));
  const second = run();
  const lines: string[] = [];
  const output = createInterface({ input: second.stdout }).on("line", (line) => lines.push(line));
  first.kill("SIGKILL");
  await once(first, "exit");
  await endLease(hawser, await leaseOf(hawser, "asker"));
  await until(() => lines.length > 0);
  assert.deepEqual(await answerer("researcher"), { answered: 2 });
  await once(output, "close");
  assert.deepEqual(lines, ["asking", '["1: What is a rope?","2: What is a rope?"]']);
  assert.deepEqual([await waiting("asker"), await waiting("researcher")], [0, 0]);
});

test("a late answer is dropped", async () => {
  await hawser.agent("late/researcher").save({ answered: 1 });
  await hawser.agent("late/other").save(0);
  await hawser.run<number>(
    "late",
    async (turn) => {
      if (++turn.state === 1) {
        assert.equal(await turn.ask("late/researcher", "Are you there?", { timeout: 0 }), undefined);
        await answerer("late/researcher");
        return;
      }
      assert.equal(await turn.receive({ timeout: 0 }), undefined);
      assert.equal(await turn.ask("late/other", "Are you there?", { timeout: 0 }), undefined);
      return done;
    },
    { start: 0 },
  );
  assert.equal(await waiting("late"), 0);
});

test("programs ask, in all languages", { timeout: 60_000 }, async () => {
  await assert.rejects(hawser.ask("clerk", "Is there anybody?"), { code: "not_found", message: /the agent does not exist/ });
  const clerk = hawser.agent("clerk");
  await clerk.save({ answered: 0 });
  assert.equal(await hawser.ask("clerk", "Is there anybody?", { timeout: 0 }), undefined);
  await clerk.save({ answered: 0 }, { consume: [await clerk.receive()] });
  const port = Number(new URL(hawser.url).port) - 60;
  const command = ["message", "ask", "clerk", "--wait", "1m", "--endpoints", `127.0.0.1:${port}`];
  const go = promisify(execFile)(process.env.HAWSER_BINARY || "hawser", command);
  go.child.stdin?.end('"from Go"');
  const own = hawser.ask("clerk", "from TypeScript");
  await until(async () => (await waiting("clerk")) === 2);
  await answerer("clerk");
  const answers = [JSON.parse((await go).stdout) as string, (await own).json<string>()];
  assert.deepEqual(
    answers.map((answer) => answer.slice(3)),
    ["from Go", "from TypeScript"],
  );
  await assert.rejects(hawser.ask("clerk", "Is there anybody?"), { code: "not_found", message: /done/ });
});

test("an answer to nobody holds up nothing", async () => {
  await hawser.agent("alone").save({ answered: 0 });
  for (const question of [1, 2]) assert.equal(await hawser.ask("alone", question, { timeout: 0 }), undefined);
  assert.deepEqual(await answerer("alone"), { answered: 2 });
  assert.equal(await waiting("alone"), 0);
});

test("an answer to nobody leaves the others", { timeout: 60_000 }, async () => {
  await hawser.agent("both").save({});
  assert.equal(await hawser.ask("both", "from nobody", { timeout: 0 }), undefined);
  const answer = hawser.ask("both", "from somebody");
  await until(async () => (await waiting("both")) === 2);
  const step = async (turn: Turn<object>) => {
    for (let i = 0; i < 2; i++) {
      const question = await turn.receive();
      turn.answer(question, question.json());
    }
    return done;
  };
  await hawser.run("both", step, { start: {} });
  assert.equal((await answer).json(), "from somebody");
});

test("equal questions in flight get one answer each, also after a timeout and in a repeat", async () => {
  await hawser.agent("equal/manager").save({ answered: 0 });
  const seen: unknown[] = [];
  let manager: Promise<unknown> | undefined;
  const step = async (turn: Turn<object>) => {
    const ask = (options: { timeout?: number }) => Promise.all([0, 1].map(() => turn.ask("equal/manager", "refund?", options)));
    if (!manager) {
      for (let i = 0; i < 2; i++) await ask({ timeout: 0 });
      assert.equal(await waiting("equal/manager"), 2);
      manager = answerer("equal/manager");
    }
    seen.push((await ask({})).map((answer) => answer?.json<string>()));
    if (seen.length === 1) throw new Error("HTTP 503");
    return done;
  };
  await hawser.run("equal", step, { start: {} });
  await manager;
  assert.deepEqual(seen[1], seen[0]);
  assert.deepEqual((seen[0] as string[]).toSorted(), ["1: refund?", "2: refund?"]);
});

test("a load after a rollback to a cut finds the returned messages", async () => {
  const agent = hawser.agent("returned");
  await agent.save(0);
  const numbers = [await agent.send("first"), await agent.send("second")];
  await hawser.call("PUT", "cuts/returned", { body: JSON.stringify({ agents: [agent.name] }) });
  await agent.save(1, { consume: [await agent.receive()] });
  await hawser.call("POST", "rollback-to/returned");
  for (const number of numbers) {
    assert.equal(await agent.load(), 0);
    assert.equal((await agent.receive({ timeout: 0 }))?.number, number);
  }
});
