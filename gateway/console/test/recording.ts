// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Stores the conversations and runs that real programs have written.

import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { gunzipSync } from "node:zlib";
import { findProgram } from "../../../sdk/typescript/src/base/program";
import type { Server } from "../../../sdk/typescript/src/testing";
import type { Cluster } from "../src/api";

const httpOffset = 60; // from the port for commands to the HTTP port, in `hawser dev`

/** The folder with the data that release 0.4.0 has stored. */
export const released = new URL("../../../internal/testutil/compat/testdata/0c0f2053/", import.meta.url);

/** Returns the id of one of the four threads that the LangGraph server has stored. */
export const threadId = (number: number) => `00000000-0000-4000-8000-00000000000${number}`;

/** Restores the archive of recorded/activity.py into an empty cluster. The versions keep their times. */
export async function restoreActivity(hawser: Server): Promise<void> {
  const archive = fileURLToPath(new URL("../test/recorded/activity.hawser", import.meta.url));
  const { members } = (await hawser.call("GET", "cluster", { query: { namespace: undefined } })).json() as Cluster;
  const endpoints = members.map(({ http_address: address }) => address.replace(/\d+$/, (port) => `${Number(port) - httpOffset}`));
  await promisify(execFile)(findProgram(), ["snapshot", "restore", archive, "--endpoints", endpoints.join(), "--timeout", "2m"]);
}

/** Saves the chats of the AI SDK and the runs of the Workflow SDK that release 0.4.0 has stored. */
export async function saveReleased(hawser: Server, namespace: string): Promise<void> {
  const save = (name: string, state: string, type: string, labels: Record<string, string> = {}) => {
    const list = Object.entries(labels).map(([key, value]) => `${key}=${encodeURIComponent(value)}`);
    const headers = { "Content-Type": type, ...(list.length > 0 && { "Hawser-Label": list.join() }) };
    return hawser.call("PUT", `state/${name}`, { query: { namespace }, headers, body: new TextEncoder().encode(state) });
  };
  const { agents } = JSON.parse(gunzipSync(readFileSync(new URL("workflow-sdk-runs.json.gz", released))).toString());
  for (const { name, state, contentType, labels } of agents) await save(name, state, contentType, labels);
  const { finished } = JSON.parse(readFileSync(new URL("ai-sdk-chats.json", released), "utf8"));
  await save("chats/finished", JSON.stringify(finished.state), "application/json");
}

/** Saves threads with the names, tags and checkpoints of the server's first recorded thread. */
export async function copyThreads(hawser: Server, namespace: string, from: number, to: number): Promise<void> {
  const stateOf = async (name: string) => {
    const answer = await fetch(`${hawser.url.split(",")[0]}/v1/state/${name}/${threadId(1)}?version=1`);
    return Buffer.from(await answer.arrayBuffer());
  };
  const [record, checkpoint] = [await stateOf("server/threads"), await stateOf("langgraph")];
  const part = (head: object, state: Buffer) => [Buffer.from(`${JSON.stringify({ ...head, size: state.length })}\n`), state];
  const together = 32; // threads in one request
  let next = from;
  const fill = async () => {
    for (let first = next; first < to; first = next) {
      next += together;
      const parts = Array.from({ length: Math.min(together, to - first) }, (_, i) => {
        const id = `${(first + i).toString(16).padStart(8, "0")}-0000-4000-8000-000000000000`;
        return [
          ...part({ agent: `server/threads/${id}`, tags: ["listed:threads", "status:idle"] }, record),
          ...part({ agent: `langgraph/${id}`, content_type: "application/vnd.langgraph.checkpoint" }, checkpoint),
        ];
      });
      await hawser.call("POST", "save-all", { query: { namespace }, body: new Uint8Array(Buffer.concat(parts.flat())) });
    }
  };
  await Promise.all([fill(), fill(), fill(), fill()]);
}
