// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The TypeScript client of sdk/python/bench/states.py. Its argument is "save" or "run".

import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { Hawser } from "../src/index.js";

type State = { messages: unknown[] };
type Step = [fields: object, kept: number, added: unknown[]];
/**
 * The measured part of a benchmark. It performs the recorded steps of an agent whose first state is
 * already saved.
 */
type Job = () => Promise<void>;

const db = new Hawser();

function apply(state: State, [fields, kept, added]: Step): void {
  Object.assign(state, fields);
  state.messages.splice(kept, Number.POSITIVE_INFINITY, ...added);
}

async function saving(state: State, steps: Step[]): Promise<Job> {
  const agent = db.agent(randomUUID());
  await agent.save(state);
  return async () => {
    for (const step of steps) {
      apply(state, step);
      await agent.save(state);
    }
  };
}

/**
 * Returns a benchmark job that performs the steps through `Hawser.run`. The agent's run is held in
 * an extra step before the job starts, and again after it ends.
 */
async function running(start: State, steps: Step[]): Promise<Job> {
  let onPause = () => {};
  let resume = () => {};
  const nextPause = () =>
    new Promise<void>((resolve) => {
      onPause = resolve;
    });
  const firstPause = nextPause();
  let index = -1;
  const perform = async (turn: { state: State }) => {
    if (index === 0 || index === steps.length) {
      await new Promise<void>((resolve) => {
        resume = resolve;
        onPause();
      });
    }
    const step = steps[index++];
    if (step) apply(turn.state, step);
  };
  void db.run(randomUUID(), perform, { start, failover: false });
  await firstPause;
  return () => {
    const lastPause = nextPause();
    resume();
    return lastPause;
  };
}

const prepare = process.argv[2] === "run" ? running : saving;
let jobs: Job[] = [];
for await (const line of createInterface({ input: process.stdin })) {
  const [call, file] = JSON.parse(line) as [string, string];
  if (call === "prepare") {
    jobs = [];
    for (const history of JSON.parse(readFileSync(file, "utf8")) as [State, Step[]][]) jobs.push(await prepare(...history));
  } else if (call === "work") {
    for (const job of jobs) await job();
  }
  console.log("reply null");
}
