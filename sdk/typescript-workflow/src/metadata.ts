// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The labels and tags of runs and of their other agents.
//
// The labels `status` and `workflow` are always current.
// An old run's tags may be missing or outdated until catalog.ts repairs them.

import { createHash } from "node:crypto";
import { PARENT_RUN_ID_ATTRIBUTE, ROOT_RUN_ID_ATTRIBUTE, ulidToDate, type WorkflowRun } from "@workflow/world";
import { type Hawser, hasCode, type Version } from "hawserdb";
import { nameOf } from "hawserdb/records";
import type { Metadata } from "./appends.js";
import { keyIdOf } from "./keys.js";
import type { Log } from "./log.js";

const maxTag = 117; // bytes

/** The deployment of a server without the setting, and of a run without tags. */
export const defaultDeployment = "hawser";

/** Returns the reason why a text cannot name a deployment, or `undefined` if it can. */
export function deploymentProblem(id: unknown): string | undefined {
  if (typeof id === "string" && /^[!-~]{1,100}$/.test(id) && id !== "latest") return undefined;
  const rule = 'use up to 100 ASCII characters without spaces, such as a commit, and not "latest"';
  return `${JSON.stringify(id)} is not a valid name for a deployment; ${rule}`;
}

/** The tag that all runs have. */
export const runTag = "kind=workflow-run";

/** Returns the tags of a hook's agent, by which an erasure finds the hooks of a run without reading all hooks. */
export const hookTagsOf = (runId: string) => ["kind=workflow-hook", tagOf("run", runId)];

/** Returns the name of a run's agent. */
export const runNameOf = (prefix: string, runId: string) => nameOf(`${prefix}/runs`, runId).replace(/ $/, "%20");

/** Returns the tag KEY=VALUE. A value that does not fit into a tag is replaced by its hash. */
export function tagOf(key: string, value: string): string {
  const tag = `${key}=${value}`;
  if (/^[ -~]*$/.test(tag) && tag.length <= maxTag) return tag;
  return `${key}=%-${createHash("sha256").update(value).digest("hex").slice(0, 32)}`;
}

/** Returns the value of a version's tag with the given key. */
export const tagValue = (version: Version, key: string) =>
  version.tags?.find((tag) => tag.startsWith(`${key}=`))?.slice(key.length + 1);

/** Returns the label `workflow`. 128 characters always fit into a label's 512 bytes. */
export const workflowLabel = (workflowName: string) => workflowName.slice(-128).toWellFormed();

/** Reports whether a version belongs to a run that has ended. */
export const hasEnded = (version: Version | undefined) =>
  ["completed", "failed", "cancelled"].includes(version?.labels.status ?? "");

/** Returns the sort key of a run: the time in its id in microseconds, or else its creation time. */
export function orderOf(runId: string, createdAt: Date): number {
  const time = (ulidToDate(runId.replace(/^wrun_/, "")) ?? createdAt).getTime();
  return Math.min(Math.max(1000 * time, 1), Number.MAX_SAFE_INTEGER);
}

/** Returns the labels with which an agent expires like a finished agent, but not before the run has ended. */
export const expiringWith = (prefix: string, runId: string) => ({
  "hawser.finished": "true",
  "hawser.parent": runNameOf(prefix, runId),
});

/** The label `parent` of a run that no other run has started. */
export const noParent = "none";

/** The ids of the run that has started a run, and of its first ancestor. Old runs lack these labels. */
export interface Lineage {
  parent: string;
  root?: string;
}

/** Returns the lineage that the runtime has recorded in a run's attributes. */
export function lineageOf(attributes: WorkflowRun["attributes"]): Lineage {
  const root = attributes[ROOT_RUN_ID_ATTRIBUTE];
  return { parent: attributes[PARENT_RUN_ID_ATTRIBUTE] || noParent, ...(root && { root }) };
}

/** Returns the metadata of a run's agent. */
export function metadataOf(prefix: string, log: Log): Metadata {
  const { runId, status, workflowName, deploymentId, attributes, executionContext, createdAt } = log.run as WorkflowRun;
  const parent = attributes[PARENT_RUN_ID_ATTRIBUTE];
  const keyId = keyIdOf(executionContext);
  const labels = {
    status,
    workflow: workflowLabel(workflowName),
    ...lineageOf(attributes),
    ...(log.isWaiting && { waiting: "true" }),
    ...(log.isOver && { "hawser.finished": "true" }),
    ...(log.isOver && parent && expiringWith(prefix, parent)), // the parent may still read the result
  };
  const tags = [runTag, tagOf("status", status), tagOf("workflow", workflowName), tagOf("deployment", deploymentId)];
  if (keyId) tags.push(tagOf("key", keyId));
  return { labels, tags, order: orderOf(runId, createdAt) };
}

/** Returns the newest version of an agent without its state, or `undefined` if the agent does not exist. */
export async function newestOf(hawser: Hawser, name: string): Promise<Version | undefined> {
  try {
    return (await hawser.agent(name).show()).version;
  } catch (error) {
    if (hasCode(error, "not_found")) return undefined;
    throw error;
  }
}

/** Yields the newest version of each agent below a prefix, by name. With a tag, it yields only the agents with that tag. */
export async function* versionsBelow(hawser: Hawser, prefix: string, tag?: string): AsyncGenerator<Version> {
  const limit = Number.MAX_SAFE_INTEGER; // a high limit makes each page as large as possible
  for await (const { version } of hawser.agents({ prefix, limit, ...(tag && { tags: [tag] }) })) if (version) yield version;
}
