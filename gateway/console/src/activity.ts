// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Loads pages of conversations and runs.

import { type Call, fetchJSON, type Version } from "./api";
import { capitalize, count } from "./format";

export const activityStatuses = ["running", "waiting", "failed", "crashed", "cancelled", "done"] as const;

/** A conversation or a run. */
export interface Item {
  kind: string;
  status?: (typeof activityStatuses)[number];
  active_at: string;
  /** The newest version of the root agent. */
  version: Version;
  /** The newest checkpoint of a thread of the LangGraph server. */
  checkpoints?: Version;
}

/** A page of items. The counts cover the whole namespace. */
export interface Activity {
  items: Item[];
  next: string;
  conversations: number;
  runs: number;
  complete: boolean;
}

/** The name of each kind's program. */
export const programs = new Map([
  ["langgraph-server", "LangGraph server"],
  ["langgraph", "LangGraph"],
  ["ai-sdk", "AI SDK"],
  ["openai", "OpenAI Agents SDK"],
  ["claude", "Claude Agent SDK"],
  ["adk", "ADK"],
  ["pydantic-ai", "Pydantic AI"],
  ["mastra", "Mastra"],
  ["durable", "Durable run"],
  ["workflow-sdk", "Workflow SDK"],
  ["mastra-run", "Mastra workflow"],
  ["a2a", "A2A task"],
]);

/** Loads a page with one request. */
export function loadActivity(query: NonNullable<Call["query"]>, signal: AbortSignal): Promise<Activity> {
  return fetchJSON<Activity>("activity", { query, signal });
}

/** Returns a phrase such as "Four conversations and two runs", or "" if there are none. */
export function countActivity({ conversations, runs, complete }: Activity): string {
  const counts = [conversations > 0 && count(conversations, "conversation"), runs > 0 && count(runs, "run")].filter(Boolean);
  return counts.length === 0 ? "" : capitalize(`${complete ? "" : "at least "}${counts.join(" and ")}`);
}
