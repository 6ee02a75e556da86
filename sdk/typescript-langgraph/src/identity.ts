// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Decides which threads a graph may continue. Python applies the same rules.
//
// A graph's identity is its name, because different agents can have equal nodes. Each run records
// that name in its request, and in the topic of the queue for crashed threads.

import type { RunnableConfig } from "@langchain/core/runnables";
import type { Agent } from "hawserdb";
import { branchPrefix, breakpointsOf } from "./compat.js";
import { labelOf } from "./labels.js";
import type { Record } from "./record.js";
import { compiledOf, type Graph } from "./run.js";

/** The label with the topic of a thread whose run is in progress. */
export const topicLabel = "hawser.topic";

const defaultName = "LangGraph"; // the name of a graph that was compiled without one
const topicTag = "v2:"; // marks the topic of a thread that stores its run's request
const nameless = [topicTag, ""]; // the topics of threads that were stored without any name, not even the default one
const maxFormerNames = 30; // a claim request has up to 64 topics
const recentVersions = 100; // the versions of a thread that are searched for a topic

/** Options for the calls of `HawserSaver` that continue the threads of a graph. */
export interface GraphOptions {
  /** Earlier names of the graph, whose threads it adopts. A graph without a name has the name `LangGraph`. */
  formerNames?: readonly string[];
}

/** Returns the name of a compiled graph, or LangGraph's default name. */
export function nameOf({ name }: { name?: string | undefined }): string {
  return name || defaultName;
}

/** Returns the name of the graph that has passed a config to its checkpointer, if it is known. */
export function runningName(config: RunnableConfig): string | undefined {
  const graph = breakpointsOf(config)?.graph;
  return graph && nameOf(graph);
}

/** Returns the queue topic for the crashed threads of the graph with a name. */
export function topicOf(name: string): string {
  return topicTag + labelOf(name);
}

/** Returns the topic of a thread's latest run, or "" if no recent version has one. */
export async function lastTopic(thread: Agent): Promise<string> {
  for await (const { labels } of thread.versions({ limit: recentVersions })) if (labels[topicLabel]) return labels[topicLabel];
  return "";
}

/** Throws if a running graph is not the graph for which the saver has selected a thread. */
export function checkGraphName(thread: string, expected: unknown, running: string | undefined): void {
  if (expected === undefined || running === undefined || expected === running) return;
  const [id, owner, other] = [thread, expected, running].map((text) => JSON.stringify(text));
  throw new TypeError(
    `thread ${id} belongs to the graph ${owner}, so the graph ${other} cannot continue it. ` +
      "Invoke the graph that you have passed to resume, unfinished or answered",
  );
}

/** A graph that continues threads, with the names under which it may have run them. */
export class Identity {
  readonly name: string;
  /** The topics of the threads that the graph may continue, with and without the tag. */
  readonly topics: string[];
  readonly #channels: object | undefined;

  constructor(graph: Graph, { formerNames = [] }: GraphOptions) {
    if (typeof graph?.invoke !== "function") {
      throw new TypeError(
        "pass the graph that continues the threads, such as saver.unfinished(graph) or saver.answered(graph, { signal }), " +
          "so that it gets no thread of another graph",
      );
    }
    this.name = nameOf(compiledOf(graph));
    if (this.name === defaultName) {
      throw new TypeError(
        "the graph has no name, so its threads cannot be distinguished from those of other graphs. " +
          'Pass name: "..." to compile or createAgent. To adopt the threads that it has run without a name, ' +
          `also pass { formerNames: ["${defaultName}"] } to this call`,
      );
    }
    if (!Array.isArray(formerNames) || !formerNames.every((name) => typeof name === "string" && name)) {
      throw new TypeError(`formerNames must be an array of names, not ${JSON.stringify(formerNames)}`);
    }
    if (formerNames.length > maxFormerNames) {
      throw new TypeError(`formerNames has ${formerNames.length} names; the max is ${maxFormerNames}`);
    }
    const names: string[] = [this.name, ...formerNames];
    this.topics = [...new Set([...names.map(topicOf), ...names.map(labelOf), ...nameless])];
    this.#channels = compiledOf(graph).channels;
  }

  /** Returns a channel that starts a node after a checkpoint and that the graph lacks, if there is one. */
  missingChannel({ channels }: Record): string | undefined {
    const known = this.#channels;
    return known && [...channels.keys()].find((name) => name.startsWith(branchPrefix) && !(name in known));
  }

  /** Reports whether the graph may continue a thread. Without a name, only the thread's next nodes reveal another graph. */
  mayContinue(topic: string, record: Record): boolean {
    return nameless.includes(topic) ? !this.missingChannel(record) : this.topics.includes(topic);
  }
}
