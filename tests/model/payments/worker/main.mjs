// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The TypeScript member of a crew that pays: main.mjs AGENT REJECTED_TXN MODE. See ../README.md.

import { connect } from "node:net";
import { isDeepStrictEqual } from "node:util";
import { Hawser, VoteNo } from "hawserdb";
import { sendDeltas } from "./deltas.mjs"; // the test copies it beside this file

const TTL = 60_000;
const LONG = 300_000; // no step or transfer may expire on a busy machine
const [agent, rejected, mode, votes] = process.argv.slice(2);

async function report(kind, value) {
  const socket = connect(Number(process.env.WORLD), "127.0.0.1");
  socket.write(`${JSON.stringify({ agent, kind, value, pid: process.pid })}\n`);
  let line = "";
  for await (const part of socket) {
    line += part;
    if (line.endsWith("\n")) break;
  }
  const job = JSON.parse(line);
  if (job.kind === "fail") throw Object.assign(new Error("the world fails this call"), { transient: true });
  return job;
}

async function step(turn) {
  if (mode === "serve") await turn.receive();
  const { state } = turn;
  const held = [state.accounts.spent, state.pages[0], state.total];
  let job = await report("begin", state);
  if (job.kind === "return") return;
  if (!state.open) {
    const copy = structuredClone(state);
    job = await turn.wait(() => report("idle", copy));
    if (!job.order) {
      state.mark = job.mark;
      state.spoiled ||= job.kind === "spoil";
      return;
    }
    state.open = { ...job.order, number: ++state.orders, paid: false };
    await report("decided", state.open.name);
    await turn.save();
  }

  const order = state.open;
  const latest = state.latest[0];
  await pay(turn, order);
  if (order.name.startsWith("careless")) latest.order = "seen";
  order.paid = state.last_paid === order.number;
  if (order.paid) for (const part of held) part.sum += order.amount;
  state.ledger.push(order);
  state.open = null;
  await report("booked", order.name);
}

async function pay(turn, order) {
  await report("saved", order.name);
  if (turn.state.last_paid !== order.number) {
    const changes = { [agent]: { change: -order.amount, order }, [order.to]: { change: order.amount, reason: order.name } };
    await turn.transact(changes, { timeout: LONG }).catch((error) => {
      if (error.code !== "txn_aborted" || !error.agent) throw error;
    });
  }
  await report("paid", order.name);
}

async function prepare(state, request) {
  const { change, order, reason } = request.json();
  if (reason) await report("asked", reason);
  if (order) {
    if (!isDeepStrictEqual(order, state.open) || order.number === state.last_paid) throw new VoteNo("the order is not open");
    state.last_paid = order.number;
  }
  state.credits += change;
  if (state.credits < 0) throw new VoteNo("no funds");
  const receipt = { txn: request.id, order: order?.name ?? "", change };
  state.accounts.moved.sum += change;
  state.receipts.push(receipt);
  state.latest = [receipt];
}

const check = (state) => !state.spoiled && state.receipts.every(({ txn }) => txn !== rejected);

const hawser = sendDeltas(new Hawser());
const options = { start: {}, prepare, check, storedVotes: votes === "stored" };
await hawser[mode](agent, step, { ...options, ttl: TTL, stepLimit: LONG, log: console.error });
