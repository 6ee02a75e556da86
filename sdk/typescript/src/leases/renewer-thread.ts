// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The entry point of the renewer thread, which renews the leases that the main thread is too busy
// to renew.

import { parentPort, workerData } from "node:worker_threads";
import { rememberHosts } from "../transport/host.js";
import { Transport } from "../transport/http.js";
import { Hold, LeaseKeeper } from "./lease.js";
import { follow, type Moment, Times } from "./lease-times.js";
import type { LeaseUpdate } from "./renewer.js";

const late = 1 / 4; // this thread renews a lease once this fraction of its TTL has passed without a confirmed renewal

const clients = new Map<number, { transport: Transport; keeper: LeaseKeeper; holds: Map<string, Hold> }>();

follow(workerData as Moment);

parentPort?.on("message", (update: LeaseUpdate) => {
  const transport = clients.get(update.client)?.transport ?? Transport.of(update.settings);
  transport.cluster = update.settings.cluster; // the main thread may have switched to a recovered cluster
  rememberHosts(update.settings.hosts ?? []);
  const client = clients.get(update.client) ?? { transport, keeper: new LeaseKeeper(transport, late), holds: new Map() };
  clients.set(update.client, client);
  const known = client.holds.get(update.lease);
  const held: Hold = known ?? new Hold("", update.ttl, new Times(update.memory));
  const { report } = update;
  held.report = report && (() => report);
  if (known) return;
  held.lease = update.lease;
  held.lastSent = held.times.get("confirmed");
  client.holds.set(held.lease, held);
  held.signal.addEventListener("abort", () => {
    client.holds.delete(held.lease);
    if (client.holds.size === 0) clients.delete(update.client);
  });
  client.keeper.add(held);
});
