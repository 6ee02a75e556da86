// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The creation of a list's agent, with failed requests and a second process.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Hawser } from "../src/index.js";
import { Lines, Rows } from "../src/records.js";
import { type Server, startServer } from "../src/testing.js";
import { relayTo } from "./relay.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

for (const fault of ["lose", "page"] as const) {
  for (const others of [[], ["other"]]) {
    test(`a first row is saved once after the fault "${fault}", with ${others.length} other creators`, async () => {
      await using relay = await relayTo(hawser.url);
      const id = `${fault}-${others.length}`;
      const direct = new Rows<string>(hawser, "created");
      let edits = 0;
      await new Rows<string>(new Hawser(relay.url), "created").change(id, async (rows) => {
        if (edits++ === 0) {
          await direct.change(id, () => others);
          relay.faults.push(fault);
        }
        return [...rows, "own"];
      });
      assert.deepEqual([await direct.read(id), relay.faults], [[...others, "own"], []]);
    });
  }
}

test("an agent that stays empty is not listed, has its labels and tags, and is cleared", async () => {
  await using relay = await relayTo(hawser.url);
  const rows = new Rows<string>(new Hawser(relay.url), "empty", () => ({ kind: "page" }));
  let edits = 0;
  function edit(): string[] {
    if (edits++ > 0) throw new Error("the process ends");
    relay.faults.push("lose");
    return ["own"];
  }
  await assert.rejects(
    rows.change("a", edit, () => ["user=ada"]),
    /the process ends/,
  );
  const agent = hawser.agent(rows.nameOf("a"));
  const { version } = await agent.show();
  assert.deepEqual([version?.size, version?.labels.kind, version?.tags], [0, "page", ["user=ada"]]);
  assert.deepEqual([await rows.read("a"), await rows.list()], [[], []]);
  for await (const found of rows.readAll([agent.name])) assert.fail(`found the rows [${found}]`);
  await rows.clear();
  await assert.rejects(agent.load(), { code: "not_found" });
});

test("the labels of a change are found only after its lines are saved", async () => {
  await using relay = await relayTo(hawser.url);
  const lines = new Lines(new Hawser(relay.url), "labelled");
  const operation = { operation: "first" };
  async function addOnce(): Promise<string[] | undefined> {
    if (relay.lost === 0) relay.faults.push("lose");
    return (await lines.labelsOf(operation)) ? undefined : ["own"];
  }
  await lines.change(addOnce, () => operation);
  assert.deepEqual([await lines.read(), relay.lost], [["own"], 1]);
});
