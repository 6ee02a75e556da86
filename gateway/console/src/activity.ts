// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Loads pages of conversations and runs.

import { type Call, fetchJSON, type Version } from "./api";
import { capitalize, count } from "./format";

/** The statuses of conversations and runs. The node derives them, in internal/app/activity. */
export const statuses = ["running", "waiting", "failed", "crashed", "cancelled", "done"] as const;

export type Status = (typeof statuses)[number];

/** A conversation or a run. */
export interface Item {
  kind: string;
  status?: Status;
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
  /** Whether the node is still scanning, so that the page has only the threads of the LangGraph server. */
  preview?: boolean;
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
  ["eino", "Eino"],
  ["durable", "Durable run"],
  ["workflow-sdk", "Workflow SDK"],
  ["mastra-run", "Mastra workflow"],
  ["a2a", "A2A task"],
]);

/** Loads a page with one request. */
export function loadActivity(query: NonNullable<Call["query"]>, signal: AbortSignal): Promise<Activity> {
  return fetchJSON<Activity>("activity", { query: { ...query, preview: true }, signal });
}

const maxRequests = 40; // for one page

/** Loads up to `limit` items. A filter can shorten or empty the node's pages, so this continues with the next ones. */
export async function loadMatches(query: NonNullable<Call["query"]>, limit: number, signal: AbortSignal): Promise<Activity> {
  let found = await loadActivity({ ...query, limit }, signal);
  for (let requests = 1; found.next && found.items.length < limit && requests < maxRequests; requests++) {
    const more = await loadActivity({ ...query, limit, page: found.next }, signal);
    if (found.items.length + more.items.length > limit) break;
    found = { ...more, items: [...found.items, ...more.items] };
  }
  return found;
}

/** Returns a phrase such as "Four conversations and two runs", or "" if there are none. */
export function countActivity({ conversations, runs, complete }: Activity): string {
  const counts = [conversations > 0 && count(conversations, "conversation"), runs > 0 && count(runs, "run")].filter(Boolean);
  return counts.length === 0 ? "" : capitalize(`${complete ? "" : "at least "}${counts.join(" and ")}`);
}
