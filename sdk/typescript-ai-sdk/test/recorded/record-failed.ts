// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Records chats with a failed request: node dist/test/recorded/record-failed.js COMMIT

import assert from "node:assert/strict";
import { startServer } from "hawserdb/testing";
import { HawserChats } from "../../src/index.js";
import { load } from "../page.js";
import { application } from "./application.js";
import { failedFileName, refuse } from "./failures.js";
import { writeRecording } from "./stored.js";

const conversations = {
  "wrong-key": ["one", "unauthorized"],
  "wrong-key-earlier": ["one", "unauthorized", "two"],
  "refused-content": ["one", "forbidden"],
};

const commit = process.argv[2];
assert.ok(commit, "pass the commit of the release");
const hawser = await startServer();
const chats = new HawserChats({ hawser });
let isKeyWrong = false;
const stop = new AbortController();
const respond = application({ model: () => {}, pay: assert.fail, request: (prompt) => refuse(prompt, isKeyWrong) });
const serving = chats.serve(respond, { signal: stop.signal, ttl: 60_000, log: () => {} });

for (const [id, texts] of Object.entries(conversations)) {
  const page = await load(chats, id);
  for (const text of texts) {
    isKeyWrong = text === "unauthorized";
    await page.sendMessage({ text });
    assert.equal(page.status, isKeyWrong || text === "forbidden" ? "error" : "ready");
  }
}
stop.abort();
await serving;
await writeRecording(hawser, Object.keys(conversations), commit, failedFileName);
await hawser.stop();
