// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { test } from "node:test";
import { Hawser } from "../src/index.js";
import { startCluster } from "../src/testing.js";
import { until } from "./relay.js";

const hour = 3_600_000;
const schema = "hawser.registry/1";

test("the cluster's clock decides when the record of a killed instance is deleted", async (t) => {
  const node = await startCluster(1, ["--test-clock"]);
  t.after(node.stop);
  const hawser = new Hawser({ url: node.url, timeout: 120_000 });
  const [young, old] = [hawser.agent("search/a"), hawser.agent("search/b")]; // the sweep visits them in this order
  await old.save({}, { schema });
  await hawser.call("POST", "clock/advance", { query: { namespace: undefined }, body: JSON.stringify({ by_ms: 25 * hour }) });
  await young.save({}, { schema });
  const registration = await hawser.register("search", "a:80", { ttl: 120_000 });
  try {
    await until(async () => !(await old.newest()));
    assert.ok(await young.newest());
  } finally {
    await registration.close();
  }
});
