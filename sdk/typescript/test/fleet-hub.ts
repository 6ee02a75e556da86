// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The agents of tests/fleet/worker/hub.go. See Worker in tests/fleet/workers.py for the protocol.

import { Hawser, type ServeTurn } from "../src/index.js";

type Tally = { count: number; total: number; misplaced: number };
type Finding = { sender: number; position: number };

const perSender = 5;
const reportInterval = 250;
const counts = { steps: 0, failures: 0 };

async function step(turn: ServeTurn<Tally>): Promise<void> {
  counts.steps++;
  const tally = turn.state;
  if (turn.woke) {
    for (let position = 0; position < perSender; position++) turn.send("crew/hub", { sender: tally.total, position });
    return;
  }
  const finding = (await turn.receive())?.json<Finding>();
  if (!finding) return;
  if (finding.position !== tally.count % perSender) tally.misplaced++;
  tally.count++;
  tally.total += finding.sender;
}

void new Hawser()
  .serve("crew", step, { start: { count: 0, total: 0, misplaced: 0 } })
  .catch(console.error)
  .finally(() => counts.failures++);

setInterval(() => console.log(JSON.stringify(counts)), reportInterval);
process.stdin.on("end", () => process.exit()).resume();
