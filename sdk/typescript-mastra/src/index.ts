// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/**
 * A Mastra store for memory and workflow runs, backed by Hawser.
 *
 * @module
 */

import { MastraCompositeStore } from "@mastra/core/storage";
import { Hawser } from "hawserdb";
import { optionsOf } from "hawserdb/adapter";
import { HawserMemory } from "./memory.js";
import { HawserWorkflows } from "./workflows.js";

/** Options for `HawserStore`. */
export interface HawserStoreOptions {
  /** The client. Default: a client configured by the environment. */
  hawser?: Hawser;
  /** The prefix of agent names. Default: `mastra`. */
  prefix?: string;
  /** The store's id in Mastra. Default: `hawser`. */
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
