// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The entry point of the renewer thread, which renews the leases that the main thread is too busy
// to renew.

import { parentPort, workerData } from "node:worker_threads";
import { Hold, Keeper } from "./hold.js";
import { Transport } from "./http.js";
import type { Told } from "./renewer.js";
import { follow, type Moment, Times } from "./times.js";

const late = 1 / 4; // the fraction of the TTL without a confirmed renewal after which the renewer steps in

const clients = new Map<number, { keeper: Keeper; holds: Map<string, Hold> }>();

follow(workerData as Moment);

parentPort?.on("message", (told: Told) => {
  const client = clients.get(told.client) ?? { keeper: new Keeper(Transport.of(told.settings), late), holds: new Map() };
  clients.set(told.client, client);
  const known = client.holds.get(told.lease);
  const held: Hold = known ?? new Hold("", told.ttl, new Times(told.memory));
  const { report } = told;
  held.report = report && (() => report);
  if (known) return;
  held.lease = told.lease;
  held.asked = held.times.get("confirmed");
  client.holds.set(held.lease, held);
  held.signal.addEventListener("abort", () => {
    client.holds.delete(held.lease);
    if (client.holds.size === 0) clients.delete(told.client);
  });
  client.keeper.add(held);
});
