// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The part of a TypeScript worker that all builds share. It corresponds to reporting.py.

import { connect } from "node:net";

/** Sends a message to the world, and returns the response. */
async function send(message) {
  const socket = connect(Number(process.env.WORLD), "127.0.0.1");
  socket.write(`${JSON.stringify({ ...message, worker: process.env.HAWSER_INSTANCE })}\n`);
  let line = "";
  for await (const part of socket) {
    line += part;
    if (line.endsWith("\n")) break;
  }
  return JSON.parse(line);
}

export function ready() {
  return send({ kind: "ready" });
}

/** Returns the value of an enum, whose default is the first of its values. */
export function oneOf(values, value = values[0]) {
  if (!values.includes(value)) throw new TypeError(`${value} is none of ${values}`);
  return value;
}

/** Returns a function that moves fields to new dotted paths, or drops them if the new path is empty. */
export function migration(moves) {
  const locate = (state, path) => {
    const records = path.split(".");
    const name = records.pop();
    return [records.reduce((record, key) => (record[key] ??= {}), state), name];
  };
  return (state) => {
    for (const [from, to] of moves) {
      const [source, name] = locate(state, from);
      const value = source[name];
      delete source[name];
      if (value === undefined || !to) continue;
      const [target, newName] = locate(state, to);
      target[newName] = value;
    }
    return state;
  };
}

/** Runs the body of a step, and reports its beginning and its end. */
export async function attempt(turn, message, body) {
  const agent = turn.agent.name.split("/").pop();
  const { id: cause, step } = message?.json() ?? { id: `${agent}-wake-${turn.state.log.length}`, step: "woke" };
  const world = {
    agent,
    cause,
    step,
    id: (index) => `${cause}.${index}`,
    message: (index, next) => ({ id: world.id(index), step: next }),
    report: (kind, index = 0, value = null) => send({ kind, index, value, agent, cause, step, receipt: world.receipt }),
  };
  [world.receipt, world.now] = await world.report("begin");
  let outcome = "error";
  try {
    const result = await body(world);
    outcome = "end";
    return result;
  } finally {
    await world.report(outcome);
  }
}
