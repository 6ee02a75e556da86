// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Measures streamed turns on a node of its own. Its argument is the number of concurrent streams.

import { setTimeout as sleep } from "node:timers/promises";
import { done, type Step } from "../src/index.js";
import { startServer } from "../src/testing.js";

const streams = Number(process.argv[2] ?? 32);
const tokens = 250;
const tokenInterval = 20; // ms
const hawser = await startServer();

async function logEntries(): Promise<number> {
  const status = await hawser.call("GET", "cluster", { query: { namespace: undefined } });
  return (status.json() as { applied_index: number }).applied_index;
}

/** Streams the time at which each token is produced. */
const answer: Step<object> = async (turn) => {
  const began = performance.now();
  for (let token = 1; token <= tokens; token++) {
    await turn.stream(performance.now());
    await sleep(Math.max(began + token * tokenInterval - performance.now(), 0));
  }
  return done;
};

/** Runs one turn with a reader, and returns the times in ms of the turn and of each token's delivery. */
async function chat(name: string): Promise<{ turn: number; delays: number[] }> {
  const delays: number[] = [];
  const read = async () => {
    for await (const event of hawser.agent(name).followStream()) {
      if (event.type === "chunk") delays.push(performance.now() - (event.value as number));
    }
  };
  const began = performance.now();
  await Promise.all([read(), hawser.run(name, answer, { start: {} })]);
  if (delays.length !== tokens) throw new Error(`${name} has delivered ${delays.length} of ${tokens} tokens`);
  return { turn: performance.now() - began, delays };
}

function percentile(values: number[], share: number): string {
  return (values.toSorted((a, b) => a - b)[Math.floor(share * values.length)] as number).toFixed(1);
}

try {
  await hawser.run("warm-up", (turn) => turn.stream(0).then(() => done), { start: {} });
  const entriesBefore = await logEntries();
  const starts = Array.from({ length: streams }, (_, i) => sleep(i * 7).then(() => chat(`chat/${i}`)));
  const chats = await Promise.all(starts);
  const turns = chats.map(({ turn }) => turn);
  const firsts = chats.map(({ delays }) => delays[0] as number);
  const delays = chats.flatMap((each) => each.delays);
  console.table({
    "log entries per turn": (((await logEntries()) - entriesBefore) / streams).toFixed(1),
    "turn, median ms": percentile(turns, 0.5),
    "first token, median ms": percentile(firsts, 0.5),
    "token, median ms": percentile(delays, 0.5),
    "token, p99 ms": percentile(delays, 0.99),
  });
} finally {
  await hawser.stop();
}
