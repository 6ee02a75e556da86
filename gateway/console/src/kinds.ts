// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Recognizes the agents of threads, sessions and runs, to choose their screens.

import type { Agent, Version } from "./api";
import { checkpointType } from "./checkpoint";

/** Reports whether an agent stores a run of the Workflow SDK, under any prefix. */
function isWorkflowSdkRun({ agent, labels, content_type: type }: Version): boolean {
  return type === "application/jsonl" && "workflow" in labels && parentOf(agent).endsWith("/runs");
}

/** Returns the kind of an agent whose screen opens with a conversation or with steps, or "" for any other agent. */
export function contentKind(version: Version): "" | "langgraph" | "durable" | "workflow-sdk" | "session" {
  const { agent, labels, content_type: type } = version;
  if (type === checkpointType) return "langgraph";
  if (agent.startsWith("runs/") && "run" in labels) return "durable";
  if (isWorkflowSdkRun(version)) return "workflow-sdk";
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
