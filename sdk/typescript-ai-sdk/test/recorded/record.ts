// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Records chats of the checked-out release: node dist/test/recorded/record.js COMMIT

import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { startServer } from "hawserdb/testing";
import { HawserChats } from "../../src/index.js";
import { eventually } from "../faults.js";
import { approve, lines, load, type Page } from "../page.js";
import { fileName, writeRecording } from "./stored.js";

const commit = process.argv[2];
assert.ok(commit, "pass the commit of the release");
const hawser = await startServer();
const chats = new HawserChats({ hawser });
const worker = fork(new URL("worker.js", import.meta.url), { env: { ...process.env, HAWSER_URL: hawser.url } });
process.once("exit", () => worker.kill("SIGKILL"));
const reached = new Set<unknown>();
worker.on("message", (chat) => reached.add(chat));
const ids: string[] = [];

async function begin(id: string, text: string): Promise<Page> {
  ids.push(id);
  const page = await load(chats, id);
  await page.sendMessage({ text });
  assert.ifError(page.error);
  return page;
}

await approve(await begin("finished", "refund"));
await begin("approval", "refund");
const unanswered = await begin("unanswered", "one");
for (const id of ["killed-after-payment", "killed-after-saved-payment", "unknown-outcome", "no-result"]) {
  void approve(await begin(id, "refund"));
  await eventually(() => reached.has(id), true);
}
void begin("killed-in-second-step", "track");
await eventually(async () => lines(await chats.messages("killed-in-second-step")).at(-1), 'track: "shipped"');
await eventually(async () => lines(await chats.messages("killed-after-saved-payment")).at(-1), 'refund: {"receipt":1}');
worker.kill("SIGKILL");
await once(worker, "exit");
void unanswered.sendMessage({ text: "two" });
await eventually(async () => lines(await chats.messages("unanswered")).at(-1), "two");

await writeRecording(hawser, ids, commit, fileName);
await hawser.stop();
process.exit(); // the pages still wait for their answers
