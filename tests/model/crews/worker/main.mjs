// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The TypeScript worker of a crew: main.mjs TTL PREFIX [AGENT...]. See ../README.md.

import { connect } from "node:net";
import { done, Hawser } from "hawserdb";
import { sendDeltas } from "./deltas.mjs"; // the test copies it beside this file

const STEP_LIMIT = 3_600_000; // the world may hold a step for a whole plan

async function report(claim, kind, value) {
  const socket = connect(Number(process.env.WORLD), "127.0.0.1");
  socket.write(`${JSON.stringify({ ...claim, kind, value, pid: process.pid })}\n`);
  let line = "";
  for await (const part of socket) {
    line += part;
    if (line.endsWith("\n")) break;
  }
  const order = JSON.parse(line);
  if (order.kind === "fail") throw new Error("the world fails this step");
  return order;
}

async function step(turn) {
  const claim = { agent: turn.agent.name, epoch: turn.agent.hold.epoch };
  const message = turn.woke ? undefined : await turn.receive();
  let order = await report(claim, "begin", { log: turn.state, number: message?.number ?? 0 });
  while (order.kind === "effect" || order.kind === "ask") {
    order = await report(claim, ...(await execute(turn, claim, order)));
  }
  turn.state.push(order.text);
  for (const { to, text } of order.sends) turn.send(to, text, { create: true });
  if (order.answer) turn.answer(message, order.answer);
  if (order.wake) turn.sleepUntil(1000 * order.wake);
  return order.kind === "finish" ? done : undefined;
}

/** Makes an effect or asks a question, and returns the kind and the value of the next report. */
async function execute(turn, claim, order) {
  if (order.kind === "effect") {
    const call = async () => (await report(claim, "call")).text;
    return ["result", await turn.effect(order.text, call, { onUnknown: "retry" })];
  }
  try {
    return ["result", (await turn.ask(order.to, order.text)).json()];
  } catch (error) {
    if (error.code !== "not_found") throw error;
    return ["unanswered", error.message];
  }
}

async function run(agent) {
  for (;;) {
    await report({ agent, epoch: 0 }, "returned");
    await hawser.run(agent, step, { ...options, once: true }).catch(console.error);
  }
}

const [ttl, prefix, ...agents] = process.argv.slice(2);
const hawser = sendDeltas(new Hawser());
const options = { start: [], ttl: 1000 * ttl, stepLimit: STEP_LIMIT };
await Promise.all([...agents.map(run), hawser.serve(prefix, step, options)]);
