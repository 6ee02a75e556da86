// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/**
 * A checkpointer and a store for LangGraph, backed by Hawser.
 *
 * @module
 */

export { aes, type Cipher } from "./aes.js";
export { CannotResume, CheckpointGone, ConcurrentRun } from "./errors.js";
export type { GraphOptions } from "./identity.js";
export type { Graph } from "./run.js";
export { HawserSaver, type HawserSaverOptions } from "./saver.js";
export { HawserStore, type HawserStoreOptions } from "./store.js";
export type { ResumeOptions } from "./takeover.js";
