// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Continues the chats with a failed request that each release has recorded.

import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { startServer } from "hawserdb/testing";
import { HawserChats } from "../src/index.js";
import { eventually } from "./faults.js";
import { lines, load } from "./page.js";
import { application } from "./recorded/application.js";
import { failedFileName, refuse } from "./recorded/failures.js";
import { releases, type StoredChat, write } from "./recorded/stored.js";

const shown = {
  "wrong-key": ["one", "You said: one", "unauthorized"],
  "wrong-key-earlier": ["one", "You said: one", "unauthorized", "two", "You said: two"],
  "refused-content": ["one", "You said: one", "forbidden"],
};

const hawser = await startServer();
after(() => hawser.stop());
const commits = readdirSync(releases).filter((commit) => existsSync(join(releases, commit, failedFileName)));
assert.ok(commits.length > 0, `no release has ${failedFileName}`);

for (const commit of commits) {
  const recording: Record<string, StoredChat> = JSON.parse(readFileSync(join(releases, commit, failedFileName), "utf8"));
  for (const [id, before] of Object.entries(shown)) {
    test(`the chat ${id} of ${commit} keeps its messages, and answers the next one`, async (t) => {
      const chats = new HawserChats({ hawser, prefix: `${commit}-${id}` });
      await write(hawser, chats.agent(id).name, recording[id] as StoredChat);
      const page = await load(chats, id);
      assert.deepEqual(lines(page.messages), before);

      const model = t.mock.fn();
      const respond = application({ model, pay: assert.fail, request: (prompt) => refuse(prompt, false) });
      const stop = new AbortController();
      const serving = chats.serve(respond, { signal: stop.signal, ttl: 60_000, log: () => {} });
      t.after(() => Promise.all([stop.abort(), serving]));
      await page.sendMessage({ text: "thanks" });
      assert.ifError(page.error);
      await eventually(async () => lines(await chats.messages(id)), [...before, "thanks", "You said: thanks"]);
      assert.equal(model.mock.callCount(), 1);
    });
  }
}
