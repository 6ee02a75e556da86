// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests the order and the bases of an agent's votes, with the test in the leader's role.

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Head, VoteChain } from "../src/agents/vote-chain.js";
import type { LeaderMessage, Session } from "../src/agents/voting-session.js";
import { decode, type Encoded, encode } from "../src/codec/state.js";
import { VoteNo } from "../src/index.js";

const creditsIn = ({ data, type }: Encoded) => decode(data, type) as number;

/** Returns an agent at version 5 with 10 credits, whose waiting step has `unsaved` credits. */
function agent(unsaved = 10) {
  const chain = new VoteChain({ name: "a", fence: "1", schema: undefined, warn: () => {} });
  const head: Head = { version: 5, saved: encode(10), unsaved: encode(unsaved), isStored: true };
  const sent: { type: string; base?: number; state_base64?: string }[] = [];
  const session = { signal: new AbortController().signal, send: (message: never) => sent.push(message) } as unknown as Session;
  const receive = (message: Partial<LeaderMessage>) => chain.receive(message as LeaderMessage, session);
  const ask = (number: number, change: unknown, head = 5) =>
    receive({ type: "ask", ask: number, txn: `t${number}`, attempt: number, payload: JSON.stringify(change), head });
  /** Answers the asks, and returns the new answers. `meanwhile` runs during each call of `prepare`. */
  async function answer(meanwhile = () => {}): Promise<string[]> {
    for (let next = chain.next(head.version); next; next = chain.next(head.version)) {
      await chain.answer(next, head, async ({ saved }, request) => {
        meanwhile();
        if (request.json() === "fail") throw Object.assign(new Error("down"), { transient: true });
        const credits = creditsIn(saved) + request.json<number>();
        if (credits < 0) throw new VoteNo("no funds");
        return { saved: encode(credits), unsaved: encode(credits), origins: new Map() };
      });
    }
    return sent.splice(0).map(({ type, base = "", state_base64 = "" }) => `${type} ${base} ${atob(state_base64)}`.trim());
  }
  return { chain, receive, ask, answer };
}

test("a vote rests on the open yes votes, and a void withdraws the later ones", async () => {
  const { chain, receive, ask, answer } = agent();
  for (const [n, change] of [-6, -6, 1, 2].entries()) ask(n + 1, change);
  assert.deepEqual(await answer(), ["yes 5 4", "no 6", "yes 6 5", "yes 7 7"]);
  receive({ type: "void", ask: 3 });
  ask(5, 2);
  assert.deepEqual(await answer(), ["yes 6 6"]);
  assert.deepEqual(
    chain.beginSession(),
    [1, 2, 5].map((ask) => ({ ask, txn: `t${ask}`, attempt: ask })),
  );
});

test("only the commit of the oldest open vote changes the state", async () => {
  const { chain, receive, ask, answer } = agent();
  ask(1, 1);
  ask(2, 2);
  await answer();
  assert.equal(receive({ type: "done", ask: 2, committed: true, version: 7 }), undefined);
  const commit = receive({ type: "done", ask: 1, committed: true, version: 6 });
  assert.deepEqual([commit?.version, commit && creditsIn(commit.change.saved)], [6, 11]);
  assert.equal(receive({ type: "done", ask: 2 }), undefined);
  assert.equal(chain.hasOpenVotes, false);
});

test("an agent does not vote ahead of unsaved changes, of a newer version or of a failure", async () => {
  const changed = agent(3);
  changed.ask(1, 1);
  changed.ask(2, 1);
  assert.deepEqual(await changed.answer(), ["yes 5 11"]);

  const overtaken = agent();
  overtaken.ask(1, 1);
  overtaken.ask(2, 1, 7);
  assert.deepEqual(await overtaken.answer(), ["yes 5 11"]);

  const failing = agent();
  failing.ask(1, "fail");
  failing.ask(2, 1);
  assert.deepEqual(await failing.answer(), ["failed"]);
  failing.receive({ type: "void", ask: 1 });
  failing.ask(3, 1);
  assert.deepEqual(await failing.answer(), ["yes 5 11"]);
});

test("a vote is dropped if its ask or its session ends during prepare", async () => {
  const { chain, receive, ask, answer } = agent();
  ask(1, 1);
  assert.deepEqual(await answer(() => receive({ type: "void", ask: 1 })), []);
  ask(2, 1);
  assert.deepEqual(await answer(() => chain.beginSession()), []);
  assert.equal(chain.hasOpenVotes, false);
});
