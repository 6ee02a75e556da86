// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Counts a step per second, for TestOperator_Commands. Usage: owner.mjs PACKAGE run|serve NAME.

const [entry, mode, name] = process.argv.slice(2);
const { Hawser } = await import(entry);
const options = { start: 0, ttl: 10_000 };

async function runStep(turn) {
  await turn.receive({ timeout: 1000 });
  turn.state += 1;
}

async function serveStep(turn) {
  await turn.receive();
  turn.state += 1;
  turn.sleepFor(1000);
}

const hawser = new Hawser();
await (mode === "run" ? hawser.run(name, runStep, options) : hawser.serve(name, serveStep, options));
