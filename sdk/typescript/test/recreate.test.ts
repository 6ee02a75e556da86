// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A save that creates a deleted agent again is executed once, even if it must be retried.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type Agent, Hawser } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { relayTo } from "./relay.js";

const versions = 65; // more than the versions among which a node recognizes a retry

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

/** The ways in which the handle `mine` learns of the delete. */
const deletes: Record<string, (mine: Agent, other: Agent) => Promise<void>> = {
  delete: (mine) => mine.delete(),
  async purge(mine, other) {
    await other.delete();
    await mine.delete({ purge: true });
  },
  async load(mine, other) {
    await other.delete();
    assert.equal(await mine.load({ default: null }), null);
  },
  async loadNewer(mine, other) {
    await mine.load();
    await other.delete();
    await assert.rejects(mine.loadNewer(), { code: "not_found" });
  },
};

for (const [name, remove] of Object.entries(deletes)) {
  test(`a save that recreates an agent after ${name} survives a lost request and a lost response`, async () => {
    const other = hawser.agent(name);
    for (let state = 0; state < versions; state++) await other.save(state);
    await using relay = await relayTo(hawser.url);
    for (const fault of ["page", "lose"] as const) {
      const mine = new Hawser(relay.url).agent(name);
      await remove(mine, other);
      relay.faults = [fault];
      const saved = await mine.save(fault);
      assert.equal(relay.requests.at(-1)?.["hawser-attempt"], "2");
      const stored: number[] = [];
      for await (const { version } of other.versions()) stored.push(version);
      assert.deepEqual(stored, [saved.version]);
      assert.equal(await other.load(), fault);
    }
  });
}
