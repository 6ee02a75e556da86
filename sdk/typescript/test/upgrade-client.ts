// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The TypeScript writers of `make suite NAME=stream-upgrade`. tests/upgrade/run.py sends calls to the standard input.

import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { type Answer, type Call, done, Hawser, type Step } from "../src/index.js";

const tokens = 10; // of a turn
const interval = 100; // ms between tokens
const timeout = 120_000; // ms; no claim may expire, so that no stream has a reset

/** A client that counts its successful shared requests. */
class Counting extends Hawser {
  shared = 0;

  override async call(method: string, path: string, call: Call = {}): Promise<Answer> {
    const answer = await super.call(method, path, call);
    if (path === "stream-appends") this.shared++;
    return answer;
  }
}

const clients = new Map<string, Counting>();
const runs: Promise<unknown>[] = [];
let isFinishing = false;

const step: Step<{ count: number }> = async (turn) => {
  for (let token = 0; token < tokens; token++) {
    await turn.stream(turn.state.count++);
    await sleep(interval);
  }
  return isFinishing ? done : undefined;
};

for await (const line of createInterface({ input: process.stdin })) {
  const [call, name, url, agents] = JSON.parse(line) as [string, string, string, string[]];
  if (call === "start") {
    const client = new Counting({ url, timeout });
    clients.set(name, client);
    runs.push(...agents.map((agent) => client.run(agent, step, { start: { count: 0 }, ttl: timeout })));
  } else if (call === "finish") {
    isFinishing = true;
    await Promise.all(runs);
  }
  console.log(`reply ${JSON.stringify(call === "shared" ? clients.get(name)?.shared : null)}`);
}
