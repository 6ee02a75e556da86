// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The naive agents in TypeScript: main.mjs run|serve NAME... See ../README.md.

import { connect } from "node:net";
import { Hawser } from "hawserdb";

const [mode, ...names] = process.argv.slice(2);
const hawser = new Hawser();

async function report(agent, at, value) {
  const socket = connect(Number(process.env.WORLD), "127.0.0.1");
  socket.write(`${JSON.stringify({ agent, at, value })}\n`);
  let line = "";
  for await (const part of socket) {
    line += part;
    if (line.endsWith("\n")) break;
  }
  if (JSON.parse(line).fail) throw Object.assign(new Error("the world fails this call"), { transient: true });
}

async function step(turn) {
  let job = turn.state.open;
  if (!job) {
    const message = await turn.receive();
    if (!message) return;
    if (message.inReplyTo) return noteAnswer(turn.state, message);
    job = message.json();
    turn.answer(message, job.id);
  }
  await report(turn.agent.name, "begin", job.id);
  for (const [index, op] of job.ops.entries()) {
    if (op.kind === "save") turn.state.open = { id: job.id, ops: job.ops.slice(index + 1) };
    await perform(turn, op);
  }
  turn.state.open = null;
  turn.state.done.push(job.id);
}

function noteAnswer(state, answer) {
  state.done.push(answer.json());
  if (state.asked[answer.inReplyTo] !== answer.json()) state.done.push(0);
  delete state.asked[answer.inReplyTo];
}

async function perform(turn, op) {
  await operations[op.kind](turn, op);
  await report(turn.agent.name, "after", op.id);
}

const operations = {
  pay(turn, op) {
    if (!op.effect) return pay(turn, op);
    const call = () => pay(turn, op).then(() => report(turn.agent.name, "inside", op.id));
    return turn.effect(String(op.id), call, { onUnknown: "retry" });
  },
  think: (turn, op) => turn.wait(() => report(turn.agent.name, "inside", op.id)),
  ask: (turn, { id, to, copies = 1 }) => turn.wait(() => inParallel(copies, () => turn.ask(to, { id, ops: [] }))),
  request(turn, { id, to, withdraw }) {
    const sent = turn.sendQuestion(to, { id, ops: [] });
    turn.state.asked[sent] = id;
    if (withdraw) turn.withdrawQuestion(to, sent);
  },
  fee(turn, op) {
    turn.state.credits -= op.fee;
  },
  async keep(turn, op) {
    const before = turn.state.credits;
    for (const inner of op.ops) await perform(turn, inner);
    turn.state.credits = before - op.fee;
  },
  async hold(turn, op) {
    const card = op.part === "current" ? turn.state.current : turn.state[op.part][0];
    const note = { op: op.id, card: card.name };
    for (const inner of op.ops) await perform(turn, inner);
    card.notes.push(note);
  },
  save: (turn) => turn.save(),
};

async function pay(turn, { from = turn.agent.name, to, amount, cards = "", client, copies }) {
  const changes = { [from]: { change: -amount, cards }, [to]: { change: amount, cards } };
  if (!client && !copies) return turn.transact(changes);
  return turn.wait(() => inParallel(copies ?? 1, () => hawser.transact(changes)));
}

async function inParallel(length, call) {
  for (const result of await Promise.allSettled(Array.from({ length }, call))) {
    if (result.status === "rejected") throw result.reason;
  }
}

async function prepare(state, request) {
  const { change, cards } = request.json();
  await report(request.agent, "vote", change);
  state.credits += change;
  state.commits++;
  if (cards === "edit") {
    for (const card of [state.current, state.cards[0], state.pages[0]]) card.uses++;
  } else if (cards === "copy") {
    state.current = usedCopy(state.current);
    state.cards = state.cards.map(usedCopy);
    state.pages = state.pages.map(usedCopy);
  } else if (cards === "rotate") {
    state.cards.push(state.current);
    state.current = state.cards.shift();
    state.pages.reverse();
  }
}

const usedCopy = (card) => ({ ...card, uses: card.uses + 1, notes: [...card.notes] });

// A runner that ends is a failure.
await Promise.race(names.map((name) => hawser[mode](name, step, { start: {}, prepare, log: console.error })));
process.exit(1);
