// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Every use of the private parts of LangGraph.js.
//
// Tested with @langchain/langgraph 1.8.3, @langchain/core 1.5.7.
//
// - LangGraph removes a run's breakpoints from the config before it calls a checkpointer or a
//   callback, so this module wraps the method that does so. A probe first checks that method.
// - LangGraph does not report whether a run resumes or has work left, so the saver reads config
//   keys and channel names that LangGraph does not export.

import type { RunnableConfig } from "@langchain/core/runnables";
import { Pregel as Installed } from "@langchain/langgraph/pregel";
import { uuid5 } from "@langchain/langgraph-checkpoint";
import { CannotResume } from "./errors.js";

/** The config key that makes a subgraph ignore its input, and continue from its checkpoint. */
export const resumingKey = "__pregel_resuming";
/** The config key with the answers by the ids of their interrupts. */
export const resumeMapKey = "__pregel_resume_map";
/** A key in a subgraph's config when the thread resumes from an old checkpoint. */
export const replaysKey = "__pregel_replay_state";
/** Matches the config keys that LangGraph or the saver sets, and not the caller. */
export const internalKey = /^(__pregel_|__hawser_|(checkpoint_(id|ns|map)|langgraph_(step|node|triggers|path|checkpoint_ns))$)/;
/** The key with which the serializer wraps plain data that resembles a serialized object. */
export const escapedKey = "__lc_escaped__";

/** The channel, and the node, that receives a graph's input. */
export const startChannel = "__start__";
/** Begins the name of a channel that starts a node. */
export const branchPrefix = "branch:to:";
/** Begins the name of a channel that starts a node after several others. */
export const joinPrefix = "join:";
/** Begins the names of the channels that a failed task writes. */
export const errorPrefix = "__error";
/** The channel that a failed task writes if its node has an error handler. */
export const handledErrorChannel = "__error_source_node__";

/** The task of the writes of a `Command`. */
export const nullTask = "00000000-0000-0000-0000-000000000000";

/** Returns the task that writes a run's input to a checkpoint. */
export function inputTask(checkpointId: string): string {
  return uuid5("__input__", checkpointId);
}

/** Reports whether another task has called the task with this path. */
export function isCalledTask(path: string): boolean {
  return path.split("__pregel_").length > 2;
}

export const sides = ["before", "after"] as const;
export type Side = (typeof sides)[number];

const positions = { config: 4, before: 5, after: 6 }; // in the result of Pregel's method `_defaults`
const breakpointsKey = Symbol("hawserdb breakpoints");
const wrapped = new WeakSet<object>();

interface Pregel {
  name?: string | undefined;
  nodes: object;
  config?: RunnableConfig;
  _defaults(config: { interruptBefore?: unknown; interruptAfter?: unknown }): unknown[];
}

/** The breakpoints of one call of a graph or subgraph. */
export class Breakpoints {
  /** The sides on which the call has replaced the compiled breakpoints. */
  readonly overrides: Side[];
  /** The config from `withConfig`, which the graph adds to every run. */
  readonly defaults: RunnableConfig;
  /** The graph that runs. */
  readonly graph: { name?: string | undefined };
  readonly #nodes: object;
  readonly #lists: { [side in Side]: "*" | string[] };

  constructor(graph: Pregel, overrides: Side[], lists: { [side in Side]: "*" | string[] }) {
    this.overrides = overrides;
    this.defaults = graph.config ?? {};
    this.graph = graph;
    this.#nodes = graph.nodes;
    this.#lists = lists;
  }

  /** Returns the nodes before or after which the graph stops, or `["*"]` for all nodes. */
  names(side: Side): string[] {
    const list = this.#lists[side];
    return list === "*" ? ["*"] : list.filter((name) => name in this.#nodes);
  }

  /** Adds breakpoints to a run that has not begun. It throws `CannotResume` if the graph lacks one of the nodes. */
  add(side: Side, names: string[]): void {
    const list = this.#lists[side];
    for (const name of names.includes("*") ? Object.keys(this.#nodes).filter((name) => name !== startChannel) : names) {
      if (!(name in this.#nodes)) {
        throw new CannotResume(
          `the run has a breakpoint at the node ${JSON.stringify(name.slice(0, 100))}, which the graph no longer has`,
        );
      }
      if (list !== "*") list.push(name);
    }
  }
}

/** Returns the breakpoints of the graph that has passed a config to its checkpointer, if they are known. */
export function breakpointsOf(config: RunnableConfig): Breakpoints | undefined {
  return (config as { [breakpointsKey]?: Breakpoints })[breakpointsKey];
}

/** Makes `breakpointsOf` work for the graphs of the copy of LangGraph that this package imports, also if they are not tracked. */
export function exposeInstalledBreakpoints(): void {
  try {
    exposeBreakpoints(Object.assign(Object.create(Installed.prototype), { channels: {} }));
  } catch {
    // The saver still works with this release. Its requests record that their breakpoints are unknown, and are not resumed.
  }
}

/** Makes `breakpointsOf` work for a compiled graph, and for all other graphs and subgraphs of the same copy of LangGraph. */
export function exposeBreakpoints(graph: object): void {
  let owner: Pregel | null = Object.getPrototypeOf(graph);
  while (owner && !Object.hasOwn(owner, "_defaults")) owner = Object.getPrototypeOf(owner);
  const probe = { interruptBefore: [], interruptAfter: [] };
  if (owner && wrapped.has(owner)) return;
  const found = owner?._defaults.call(graph, probe);
  if (!owner || found?.[positions.before] !== probe.interruptBefore || found[positions.after] !== probe.interruptAfter) {
    throw new TypeError(
      "takeover cannot read the breakpoints of this release of LangGraph, because its method Pregel._defaults has changed. " +
        "The tested release is 1.8.3; upgrade @hawserdb/langgraph, or run: npm install @langchain/langgraph@1.8.3",
    );
  }
  wrapped.add(owner);
  const defaults = owner._defaults;
  owner._defaults = function (this: Pregel, config) {
    const result = defaults.call(this, config);
    const [before, after] = sides.map((side) => {
      const list = result[positions[side]];
      if (Array.isArray(list)) result[positions[side]] = [...list]; // a copy, because `add` changes it
      return result[positions[side]];
    }) as [string[], string[]];
    const overrides = sides.filter((side) => (side === "before" ? config.interruptBefore : config.interruptAfter) != null);
    Object.assign(result[positions.config] as object, { [breakpointsKey]: new Breakpoints(this, overrides, { before, after }) });
    return result;
  };
}
