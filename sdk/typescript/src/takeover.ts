// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Logs why an agent moved to another process, in both processes.

import type { Owned } from "./agent.js";
import type { HawserError } from "./errors.js";
import { givenBack } from "./hold.js";
import { hang } from "./pulse.js";

/** ms for each lookup: a log line must not hold up the agent. */
const timeout = 2000;

/** An entry of the cluster's history. */
interface Moment {
  kind: string;
  text: string;
  since?: string;
}

/** Logs the loss of a claim at once. A step that hangs never notices the loss. */
export function logLoss({ hold, signal }: Owned, log: (message: string) => void): void {
  signal.addEventListener("abort", () => {
    const { detail } = signal.reason as HawserError;
    const problem = detail.includes("no progress") ? "" : hang(hold.pulse.silence);
    if (!detail.endsWith(givenBack)) log(problem ? `${detail}; ${problem}` : detail);
  });
}

/** Logs why the previous owner lost the agent, unless that owner released it. */
export async function logTakeover({ db, hold, name, stop }: Owned, log: (message: string) => void): Promise<void> {
  if (hold.epoch <= 1 || !hold.lease) return;
  const firstOwnerChange = async (since: string | undefined, until?: string) => {
    const answer = await db.call("GET", "cluster/history", { query: { agent: name, since, until }, timeout, signal: stop });
    return (answer.json() as { moments: Moment[] }).moments.find(({ kind }) => kind === "CLAIM_LOST" || kind === "TAKEN_OVER");
  };
  try {
    const claim = await db.call("GET", `claims/${name}`, { timeout, signal: stop });
    for (const { since } of (claim.json() as { holders: { since: string }[] }).holders) {
      let moment = await firstOwnerChange(since);
      if (moment?.kind === "TAKEN_OVER") moment = await firstOwnerChange(moment.since, since); // lost before the grant
      if (moment) log(`this process takes over: ${moment.text}`);
    }
  } catch {} // a log line is not worth a retry
}
