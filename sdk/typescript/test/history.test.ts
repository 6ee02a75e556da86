// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { done, Hawser } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import * as aged from "./aged.js";
import { relayTo } from "./relay.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

test("versions are found by labels and compared", async () => {
  const agent = hawser.agent("history");
  for (let step = 1; step <= 3; step++) {
    await agent.save({ step, log: Array(step).fill("x") }, { labels: { odd: String(step % 2) } });
  }
  assert.deepEqual(
    (await all(agent.versions({ labels: { odd: "1" } }))).map((version) => version.version),
    [aged.version(3), aged.version(1)],
  );
  assert.deepEqual((await agent.diff(aged.version(1), aged.version(2))).changes, [
    { change: "changed", path: "/step", old: "1", new: "2" },
    { change: "added", path: "/log/1", new: '"x"' },
  ]);
  assert.equal((await agent.diff(aged.version(1), aged.version(2), { full: true })).changes.length, 2);
  assert.equal((await agent.diff(aged.version(1))).to.version, aged.version(3));
  await agent.remove(aged.version(1), aged.version(2));
  await assert.rejects(agent.load({ version: aged.version(1) }), { code: "version_gone" });
  await assert.rejects(agent.remove(aged.version(3)), { code: "refused" });
});

test("run goes back to a version that it can use", async () => {
  const agent = hawser.agent("back");
  const parse = (state: unknown) => {
    if (typeof (state as { steps?: number }).steps !== "number") throw new Error("no steps");
    return state as { steps: number };
  };
  const log: string[] = [];
  const run = (name: string) =>
    hawser.run(
      name,
      (turn) => {
        turn.state.steps++;
        return done;
      },
      { start: { steps: 0 }, parse, check: ({ steps }) => steps >= 0, log: (line) => log.push(line) },
    );
  await agent.save({ steps: 7 });
  await agent.save({ steps: -1 });
  await agent.save({ steps: -2 });
  assert.deepEqual(await run("back"), { steps: 8 });
  assert.deepEqual(
    (await all(agent.versions({ limit: 3 }))).map(({ version, pinned }) => [version, pinned]),
    [
      [aged.version(5), false],
      [aged.version(4), false],
      [aged.version(3), true],
    ],
  );
  assert.match(
    log.join(),
    RegExp(`^agent back: rolling back from version ${aged.version(3)} to ${aged.version(1)}: the check rejected the state`),
  );
  await hawser.agent("bad").save({ steps: -1 });
  await assert.rejects(run("bad"), { code: "corrupt", message: /nothing was written/ });
  assert.equal((await hawser.agent("bad").show()).head, aged.version(1));
  const foreign: [unknown, string, RegExp][] = [
    [{ no: "count" }, "", RegExp(`version ${aged.version(2)} .* is intact, but this build cannot decode it`)],
    [new Uint8Array([255]), "", RegExp(`version ${aged.version(2)} .* is intact, but this build cannot decode it`)],
    [{ steps: 8 }, "count/2", RegExp(`version ${aged.version(2)} .* no migration from it to ""`)],
  ];
  for (const [i, [state, schema, message]] of foreign.entries()) {
    for (const head of [2, 3]) {
      const other = hawser.agent(`foreign/${i}/${head}`);
      await other.save({ steps: 7 });
      await other.save(state, { schema });
      // The rollback of this version does not pass version 2.
      if (head === 3) await other.save({ steps: -1 }, { schema: "" });
      await assert.rejects(run(other.name), { code: "schema", message });
      assert.equal((await other.show()).head, aged.version(head));
    }
  }
});

test("a watch misses nothing", async () => {
  const agent = hawser.agent("watched");
  const events = await hawser.watch({ prefix: "watched", kinds: ["VERSION_SAVED"] });
  await hawser.agent("elsewhere").save(1);
  await agent.save(1);
  const { value: first } = await events.next();
  assert.deepEqual(
    [first?.kind, first?.name, first?.number, first?.instance],
    ["VERSION_SAVED", "watched", aged.version(1), hawser.instance],
  );
  await agent.save(2);
  for await (const event of events) {
    assert.equal(event.number, aged.version(2));
    break;
  }
  assert.deepEqual(await all(events), []);
  const later = await hawser.watch({ prefix: "watched", after: first?.cursor as string });
  assert.equal((await later.next()).value?.number, aged.version(2));
  const waiting = later.next();
  later.close();
  assert.equal((await waiting).done, true);
  await assert.rejects(hawser.watch({ kinds: ["NOTHING"] }), { code: "invalid" });
});

test("a watch continues when its connection breaks", async () => {
  await using relay = await relayTo(hawser.url);
  const agent = hawser.agent("cut");
  const events = await new Hawser({ url: `${relay.url},${hawser.url}` }).watch({ prefix: "cut" });
  for (let number = 1; number <= 3; number++) {
    await agent.save(number);
    assert.equal((await events.next()).value?.number, aged.version(number));
    relay.cut();
  }
  assert.ok(relay.requests.length > 0);
  events.close();
});

test("a version is found by its time", async () => {
  const agent = hawser.agent("timed");
  await agent.save(1);
  const saved = await agent.save(2);
  const found = await all(agent.versions({ at: new Date(saved.created_at) }));
  assert.deepEqual(
    found.map(({ version }) => version),
    [saved.version],
  );
  await assert.rejects(all(agent.versions({ at: new Date(0) })), { code: "not_found" });
});
