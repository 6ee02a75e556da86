// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The calls through Hawser's TypeScript package. ../README.md describes each operation.

import assert from "node:assert/strict";
import {
  type Agent,
  done,
  Hawser,
  type ServeTurn,
  type Turn,
  type TxnRequest,
} from "../../../../sdk/typescript/dist/src/index.js";
import { apply, type Call, type Edit, type Input, type Operation, obey, present, type State } from "./protocol.ts";

type AnyTurn = Turn<State> | ServeTurn<State>;

const db = new Hawser();
const start: State = { step: 0, messages: [], records: {} };

/** Runs the agent's steps in the background. A failure ends the process. */
function startAgent(given: Input, name: string, step: (turn: AnyTurn) => Promise<void>): void {
  const prepare = (state: State, request: TxnRequest) => apply(state, request.json<Edit>());
  const options = given.votes ? { start, prepare } : { start };
  void (given.served ? db.serve<State>(given.prefix, step, options) : db.run<State>(name, step, options));
}

/** Returns a call that lets the agent make one step, and returns when the next step begins. */
async function stepping(given: Input, work: (turn: AnyTurn, number: number) => unknown): Promise<Call> {
  let begun = Promise.withResolvers<unknown>();
  let permit = Promise.withResolvers<number>();
  let result: unknown;
  startAgent(given, given.agent, async (turn) => {
    permit = Promise.withResolvers();
    begun.resolve(result);
    result = await work(turn, await permit.promise);
  });
  await begun.promise;
  return (number) => {
    begun = Promise.withResolvers();
    permit.resolve(number);
    return begun.promise;
  };
}

/** Moves the first message to the end of the inbox, and returns its number. */
async function nextTask(turn: AnyTurn, given: Input): Promise<number> {
  const task = present(await turn.receive()).json<{ number: number }>();
  turn.send(given.agent, task);
  return task.number;
}

/** Asks the partner to repeat the number. */
async function echo(asker: AnyTurn | Hawser, given: Input, number: number): Promise<number> {
  const answer = await asker.ask(given.partner, number);
  assert.equal(answer?.json(), number);
  return number;
}

async function saving(given: Input): Promise<Call> {
  const agent = db.agent(given.agent);
  const state = await agent.load<State>();
  return async (number) => {
    apply(state, given.edits[number]);
    await agent.save(state);
  };
}

/** Returns an operation whose calls each get a new handle, as the requests of a server do. */
function withNewHandle(call: (agent: Agent, number: number) => Promise<unknown>): Operation {
  return (given) => (number) => call(db.agent(given.agent), number);
}

async function count(items: AsyncIterable<unknown>): Promise<number> {
  return (await Array.fromAsync(items)).length;
}

await obey({
  work(given) {
    const steps: number[] = [];
    const step = async (turn: AnyTurn) => {
      const message = await turn.receive();
      if (!message) return;
      apply(turn.state, message.json<Edit>());
      steps.push(turn.state.step);
    };
    startAgent(given, given.agent, step);
    if (!given.served) startAgent(given, given.partner, step);
    return async () => steps;
  },
  answer(given) {
    startAgent({ ...given, served: false }, given.partner, async (turn) => {
      const question = present(await turn.receive());
      turn.answer(question, question.json());
    });
    return async () => {};
  },
  async turn(given) {
    const agent = db.agent(given.agent);
    const releases = await db.watch({ prefix: given.prefix, kinds: ["CLAIM_ENDED"] });
    return async (number) => {
      await agent.send(given.edits[number]);
      await releases.next();
    };
  },
  step: (given) => stepping(given, (turn, number) => apply(turn.state, given.edits[number])),
  receive: (given) => stepping(given, (turn) => nextTask(turn, given)),
  "first-message": withNewHandle(async (agent) => (await agent.receive()).json<{ number: number }>().number),
  question: (given) =>
    stepping(given, async (turn, number) => {
      const task = await nextTask(turn, given);
      await echo(turn, given, number);
      return task;
    }),
  "first-question": (given) => async (number) => {
    const step = async (turn: Turn<State>) => {
      turn.state.step = await echo(turn, given, number);
      return done;
    };
    return (await db.run<State>(given.agent, step, { start })).step;
  },
  ask: (given) => (number) => echo(db, given, number),
  transfer: (given) => (number) => db.transact({ [given.agent]: given.edits[number], [given.partner]: given.edits[number] }),
  save: saving,
  async "save-all"(given) {
    const agents = [db.agent(given.agent), db.agent(given.partner)];
    const states = await Promise.all(agents.map(async (agent) => [agent, await agent.load<State>()] as const));
    return async (number) => {
      for (const [, state] of states) apply(state, given.edits[number]);
      await db.saveAll(states);
    };
  },
  update: (given) => async (number) => (await saving(given))(number),
  load: withNewHandle((agent) => agent.load()),
  "load-old": (given) => (number) => db.agent(given.agent).load({ version: given.edits.length - number }),
  diff: withNewHandle(async (agent, number) => (await agent.diff(number + 1, number + 2)).changes.length),
  fork: withNewHandle(async (agent, number) => (await agent.fork(`${agent.name}-${number}`)).name),
  rollback: withNewHandle((agent, number) => agent.rollback(number + 1)),
  pin: withNewHandle((agent, number) => agent.pin(number + 1)),
  show: withNewHandle(async (agent) => (await agent.show()).head),
  versions: withNewHandle((agent) => count(agent.versions())),
  list: (given) => () => count(db.agents({ prefix: given.prefix })),
  "list-tag": (given) => () => count(db.agents({ tags: [given.prefix] })),
  erase: (given) => async (number) => {
    for (let index = 0; index < given.size; index++) await db.agent(`${given.prefix}/${number}/${index}`).erase();
  },
  send: (given) => () => db.agent(given.agent).send(given.text),
  effect(given) {
    const agent = db.agent(given.agent);
    return (number) => agent.effect(`effect-${number}`, () => given.text);
  },
  lock: (given) => (number) => db.lock(given.agent, async () => number),
  async watch(given) {
    const save = await saving(given);
    const events = await db.watch({ prefix: given.prefix, kinds: ["VERSION_SAVED"] });
    return async (number) => {
      await save(number);
      return (await events.next()).value?.number;
    };
  },
  stream: (given) => async (number) => {
    const name = `${given.agent}-${number}`;
    const step = async (turn: Turn<State>) => {
      for (let index = 0; index < given.size; index++) await turn.stream("word");
      return done;
    };
    await db.run<State>(name, step, { start });
    const events = await Array.fromAsync(db.agent(name).followStream());
    return events.filter((event) => event.type === "chunk" && event.value === "word").length;
  },
});
