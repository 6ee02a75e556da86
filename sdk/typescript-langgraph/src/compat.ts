// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Gives the checkpointer access to the breakpoints of a run. LangGraph.js removes them from the
// config before it calls a checkpointer or a callback, so this module wraps the method that does so.

import type { RunnableConfig } from "@langchain/core/runnables";
import { Pregel as Installed } from "@langchain/langgraph/pregel";
import { CannotResume } from "./errors.js";

export const sides = ["before", "after"] as const;
export type Side = (typeof sides)[number];

const positions = { config: 4, before: 5, after: 6 }; // in the result of Pregel's method `_defaults`
const breakpointsKey = Symbol("hawserdb breakpoints");
const wrapped = new WeakSet<object>();

interface Pregel {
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
  readonly #nodes: object;
  readonly #lists: { [side in Side]: "*" | string[] };

  constructor(graph: Pregel, overrides: Side[], lists: { [side in Side]: "*" | string[] }) {
    this.overrides = overrides;
    this.defaults = graph.config ?? {};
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
    for (const name of names.includes("*") ? Object.keys(this.#nodes).filter((name) => name !== "__start__") : names) {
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
    throw new TypeError("takeover cannot read the breakpoints of this release of LangGraph: upgrade @hawserdb/langgraph");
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
