// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Derives the status of a LangGraph thread or a run from the labels of its newest version, for lists of
// agents. internal/activity/status.go has the same rules, and activity.test.ts compares them.

import type { Agent, Version } from "./api";
import { checkpointType } from "./checkpoint";
import { oldQuestionKind } from "./old-texts";

export const statuses = ["running", "waiting", "failed", "crashed", "done"] as const;

export type Status = (typeof statuses)[number];

const workflowSdkStatuses = new Map<string, Status>([
  ["pending", "running"],
  ["running", "running"],
  ["completed", "done"],
  ["failed", "failed"],
  ["cancelled", "failed"],
]);

/** Reports whether an agent stores a run of the Workflow SDK, under any prefix. */
function isWorkflowSdkRun({ agent, version }: Pick<Agent, "agent" | "version">): boolean {
  return version?.content_type === "application/jsonl" && "workflow" in version.labels && parentOf(agent).endsWith("/runs");
}

/** Returns the kind of an agent whose screen opens with a conversation or with steps, or "" for any other agent. */
export function contentKind(version: Version): "" | "langgraph" | "durable" | "workflow-sdk" | "session" {
  const { agent, labels, content_type: type } = version;
  if (type === checkpointType) return "langgraph";
  if (agent.startsWith("runs/") && "run" in labels) return "durable";
  if (isWorkflowSdkRun({ agent, version })) return "workflow-sdk";
  const isChat = "chat.request" in labels || (parentOf(agent) === "chats" && type === "application/json");
  return isChat || type === "application/jsonl" ? "session" : "";
}

/** Reports whether an agent stores a LangGraph thread or one of its subgraphs. */
export function isThread({ version }: Agent): boolean {
  return version?.content_type === checkpointType;
}

/** Returns a name without its last segment. For a subgraph, the result is the name of its thread. */
export function parentOf(name: string): string {
  return name.slice(0, Math.max(0, name.lastIndexOf("/"))).replace(/ $/, "%20");
}

/** Returns the name below which a thread's subgraphs are stored. A trailing space is encoded only at the end of a name. */
export function subgraphPrefix(thread: string): string {
  return thread.replace(/%20$/, " ");
}

/**
 * Returns an agent's status, or undefined if it is neither a thread nor a run. A crashed thread
 * keeps the labels of a running thread, so the caller must also check the waiting items.
 */
export function statusOf(agent: Agent): Status | undefined {
  if (!agent.version) return undefined;
  const { labels, origin, epoch } = agent.version;
  if (isThread(agent)) {
    if ("hawser.lease" in labels) return origin ? "waiting" : "running";
    if ("hawser.asks" in labels || "answered" in labels || labels.status === "waiting") return "waiting";
    return labels.status === "failed" || labels.status === "cancelled" || "hawser.crashed" in labels ? "failed" : "done";
  }
  if (isWorkflowSdkRun(agent)) return labels.waiting ? "waiting" : workflowSdkStatuses.get(labels.status ?? "");
  if (!agent.agent.startsWith("runs/")) return undefined;
  switch (labels.run) {
    case "open":
      return !agent.owner && epoch > 0 && !origin ? "crashed" : "running"; // an epoch means that a worker saved the version
    case "waiting": {
      const kind = labels.question_kind ?? oldQuestionKind(labels.question);
      return kind === "crashed" || kind === "failed" ? kind : "waiting";
    }
    case "sleeping":
      return "waiting";
    case "cancelled":
      return "failed";
    case "done":
      return "done";
  }
  return undefined;
}
