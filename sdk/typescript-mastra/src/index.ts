// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/**
 * Keeps the memory and the workflow runs of Mastra in Hawser.
 *
 * @module
 */

import { MastraCompositeStore } from "@mastra/core/storage";
import { Hawser } from "hawserdb";
import { optionsOf } from "hawserdb/adapter";
import { HawserMemory } from "./memory.js";
import { HawserWorkflows } from "./workflows.js";

/** Where a store keeps its data. */
export interface HawserStoreOptions {
  /** The cluster; that of the environment by default. */
  hawser?: Hawser;
  /** The prefix of all agents; `mastra`. */
  prefix?: string;
  /** The name of the store in Mastra; `hawser`. */
  id?: string;
}

/** A store with the domains `memory` and `workflows`, for any number of processes. */
export class HawserStore extends MastraCompositeStore {
  constructor(options: HawserStoreOptions = {}) {
    const { hawser = new Hawser(), prefix = "mastra", id = "hawser" } = optionsOf(options);
    super({
      id,
      name: "HawserStore",
      domains: { memory: new HawserMemory(hawser, prefix), workflows: new HawserWorkflows(hawser, prefix) },
    });
  }
}
