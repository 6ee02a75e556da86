// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Continues the chats that each release has recorded.

import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { startServer } from "hawserdb/testing";
import { HawserChats } from "../src/index.js";
import { eventually } from "./faults.js";
import { approve, lines, load } from "./page.js";
import { application } from "./recorded/application.js";
import { fileName, releases, type StoredChat, write } from "./recorded/stored.js";

const paid = ["refund", 'refund: {"receipt":1}', 'Result: {"receipt":1}'];
const afterTool = "model: user assistant tool";

/** For each chat: its lines once it has continued, and the calls that continuing it takes. */
const expected: Record<string, { lines: string[]; calls: string[] }> = {
  finished: { lines: paid, calls: [] },
  approval: { lines: ["refund", 'refund: "new"', 'Result: "new"'], calls: ["pay", afterTool] },
  unanswered: { lines: ["one", "You said: one", "two", "You said: two"], calls: ["model: user assistant user"] },
  "killed-after-payment": { lines: paid, calls: [afterTool] },
  "killed-after-saved-payment": { lines: paid, calls: [afterTool] },
  "killed-in-second-step": { lines: ["track", 'track: "shipped"', 'Result: "shipped"'], calls: [afterTool] },
  "no-result": { lines: ["refund", "refund: null", "Result: null"], calls: [afterTool] },
  "unknown-outcome": { lines: ["refund", 'refund: "found"', 'Result: "found"'], calls: [afterTool] },
};

const hawser = await startServer();
after(() => hawser.stop());
const commits = readdirSync(releases).filter((commit) => existsSync(join(releases, commit, fileName)));
assert.ok(commits.length > 0, `no release has ${fileName}`);

for (const commit of commits) {
  describe(`the chats of ${commit} continue`, { concurrency: true }, () => {
    const recording: Record<string, StoredChat> = JSON.parse(readFileSync(join(releases, commit, fileName), "utf8"));
    for (const [id, wanted] of Object.entries(expected)) {
      test(id, async (t) => {
        const chats = new HawserChats({ hawser, prefix: `${commit}-${id}` });
        await write(hawser, chats.agent(id).name, recording[id] as StoredChat);
        for (const effect of recording[id]?.effects.filter(({ state }) => state === "open") ?? [])
          await chats.agent(id).resolveEffect(effect.id, "done", { reason: "bank statement", result: "found" });
        const page = await load(chats, id);
        const calls: string[] = [];
        const respond = application({
          model: (_, prompt) => calls.push(`model: ${prompt.map(({ role }) => role).join(" ")}`),
          pay: () => calls.push("pay") && "new",
        });
        const stop = new AbortController();
        const serving = chats.serve(respond, { signal: stop.signal, ttl: 60_000, log: () => {} });
        t.after(() => Promise.all([stop.abort(), serving]));

        await page.resumeStream();
        if (id === "approval") await approve(page);
        assert.ifError(page.error);
        assert.deepEqual(lines(page.messages), wanted.lines);
        assert.deepEqual(calls, wanted.calls);

        await page.sendMessage({ text: "thanks" });
        await eventually(async () => lines(await chats.messages(id)), [...wanted.lines, "thanks", "You said: thanks"]);
        assert.deepEqual(await chats.messages(id), JSON.parse(JSON.stringify(page.messages)));
      });
    }
  });
}
