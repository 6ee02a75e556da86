// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// An ordinary program whose test mocks its model, and lets the calls of Hawser through.

import assert from "node:assert/strict";
import { done } from "../../sdk/typescript/dist/src/index.js";
import { startServer } from "../../sdk/typescript/dist/src/testing.js";

export const model = { origin: "http://model.test", path: "/reply", reply: { text: "hello" } };

export async function runAgent(t) {
  const hawser = await startServer();
  t.after(() => hawser.stop());
  const events = await hawser.watch({ kinds: ["VERSION_SAVED"] });
  t.after(() => events.close());
  const ask = async () => (await fetch(model.origin + model.path)).json();
  const step = async (turn) => {
    turn.state.reply = await turn.effect("ask", ask);
    return done;
  };
  await hawser.run("chat", step, { start: {}, ttl: 600_000 });
  assert.deepEqual(await hawser.agent("chat").load(), { reply: model.reply });
  assert.equal((await events.next()).value.name, "chat");
  assert.deepEqual(await hawser.agent("chat").erase(), []);
}
