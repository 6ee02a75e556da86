// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Copies a chat's agent out of a cluster, and into another one.

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Server } from "hawserdb/testing";
import { HawserChats } from "../../src/index.js";

/** The folder that has one folder for each release. */
export const releases = fileURLToPath(new URL("../../../../../internal/testutil/compat/testdata", import.meta.url));
/** The name of the recording in the folder of a release. */
export const fileName = "ai-sdk-chats.json";

/** The stored data of a chat, except for its stream and its older versions. */
export interface StoredChat {
  state: unknown;
  labels: Record<string, string>;
  inbox: unknown[];
  effects: { id: string; state: string; policy: string; description: string; result?: string }[];
}

async function request(hawser: Server, path: string, init: RequestInit = {}): Promise<Response> {
  const response = await fetch(`${hawser.url}/v1/${path}`, init);
  if (!response.ok) assert.fail(`${path}: ${await response.text()}`);
  return response;
}

/** Returns the stored data of an agent. */
async function read(hawser: Server, name: string): Promise<StoredChat> {
  const agent = hawser.agent(name);
  const inbox: unknown[] = [];
  for (let message = await agent.receive({ timeout: 0 }); message; message = await agent.receive({ timeout: 0 }))
    inbox.push(message.json());
  const list = async (query: string): Promise<StoredChat["effects"]> =>
    (await (await request(hawser, `effects/${name}${query}`)).json()).effects;
  const effects: StoredChat["effects"] = [];
  for (const { id } of await list("")) {
    for (const { state, policy, description, result } of await list(`?id=${id}`))
      effects.push({ id, state, policy, description, result });
  }
  return { state: await agent.load(), labels: (await agent.show()).version?.labels ?? {}, inbox, effects };
}

/** Writes the stored data of chats to a file in the folder of a release. */
export async function writeRecording(hawser: Server, ids: string[], commit: string, file: string): Promise<void> {
  const chats = new HawserChats({ hawser });
  const recording: Record<string, StoredChat> = {};
  for (const id of ids) recording[id] = await read(hawser, chats.agent(id).name);
  mkdirSync(join(releases, commit), { recursive: true });
  const rows = Object.entries(recording).map(([id, chat]) => `${JSON.stringify(id)}: ${JSON.stringify(chat)}`);
  writeFileSync(join(releases, commit, file), `{\n${rows.join(",\n")}\n}\n`);
}

/** Creates an agent with the stored data. */
export async function write(hawser: Server, name: string, { state, labels, inbox, effects }: StoredChat): Promise<void> {
  const agent = hawser.agent(name);
  await agent.save(state, { labels });
  for (const { id, state, policy, description, result } of effects) {
    const headers = { "Idempotency-Key": crypto.randomUUID().replaceAll("-", "") };
    await request(hawser, `effects/${name}?${new URLSearchParams({ id, policy, description })}`, { method: "POST", headers });
    if (state !== "open") await request(hawser, `effects/${name}?id=${id}`, { method: "PUT", headers, body: result ?? "" });
  }
  for (const message of inbox) await agent.send(message);
}
