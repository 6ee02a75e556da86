// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Saves the threads that Deep Agents, LangGraph and LangGraph.js wrote in recorded/record.py.

import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import type { Server } from "../../../sdk/typescript/src/testing";
import type { Agent, Ref } from "../src/api";
import { checkpointType } from "../src/checkpoint";

/** A recorded version. `state` has one character per byte. */
export interface Save {
  agent: string;
  labels: Record<string, string>;
  origin: Ref | null;
  state: string;
}

/** Returns the recorded versions, oldest first. */
export function recordedSaves(): Save[] {
  return JSON.parse(gunzipSync(readFileSync(new URL("../test/recorded/threads.json.gz", import.meta.url))).toString()).saves;
}

/** Saves a version of a thread. */
export async function saveVersion(hawser: Server, { agent, labels, state }: Omit<Save, "origin">): Promise<void> {
  const list = Object.entries(labels).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  const headers = { "Content-Type": checkpointType, "Hawser-Instance": "host-4", "Hawser-Label": list.join(",") };
  await hawser.call("PUT", `state/${agent}`, { headers, body: new Uint8Array(Buffer.from(state, "latin1")) });
}

/** Repeats the recorded saves and forks. */
export async function saveRecordedThreads(hawser: Server): Promise<void> {
  for (const save of recordedSaves()) {
    if (!save.origin) await saveVersion(hawser, save);
    else {
      // The fork of a thread may have copied another version of this subgraph.
      const { agents } = (await hawser.call("GET", "agents", { query: { prefix: save.agent } })).json() as { agents: Agent[] };
      if (agents[0]?.version?.origin?.version === save.origin.version) continue;
      if (agents.length > 0) await hawser.call("DELETE", `state/${save.agent}`);
      const body = new TextEncoder().encode(JSON.stringify({ from: save.origin }));
      await hawser.call("POST", `fork/${save.agent}`, { headers: { "Hawser-Instance": "host-4" }, body });
    }
  }
}
