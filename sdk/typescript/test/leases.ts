// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Keeps a pause of a busy machine from ending the leases of a test.

import type { Hawser } from "../src/index.js";
import { timing } from "../src/leases/lease.js";
import { lookup } from "../src/leases/takeover.js";

export const longTtl = 120_000;
/** The TTL for tests of the expiry itself, which wait for it. */
export const expiringTtl = 6000;

/**
 * Replaces this process's default TTL with `longTtl`. Renewals stay as frequent as by default,
 * because they carry the health reports.
 */
export function useLongLeases(): void {
  timing.renewals *= longTtl / timing.ttl;
  timing.ttl = longTtl;
  lookup.timeout = longTtl;
}

/** Returns the lease that holds the agent's claim, if there is one. */
export async function leaseOf(hawser: Hawser, agent: string): Promise<string | undefined> {
  const { holders } = (await hawser.call("GET", `claims/${agent}`)).json() as { holders: { lease: string }[] };
  return holders[0]?.lease;
}

/** Ends a lease in the cluster, in place of its expiry. */
export async function endLease(hawser: Hawser, lease: string | undefined): Promise<void> {
  if (!lease) throw new Error("there is no lease to end");
  await hawser.call("DELETE", `leases/${lease}`, { query: { namespace: undefined } });
}
