// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/**
 * Keeps the state of agents when processes, machines and networks fail.
 *
 * @module
 */

export { Agent, type LoadOptions, Owned, type ReceiveOptions, type SaveOptions } from "./agent.js";
export type { Transaction } from "./batch.js";
export { CallPolicy, type CallPolicyOptions } from "./calls.js";
export { Hawser, type HawserOptions } from "./client.js";
export { type EffectOptions, NotDone, type ParsedEffectOptions, type Resolution } from "./effect.js";
export { HawserError, hasCode, type Retry } from "./errors.js";
export { type Check, type CheckFunction, type HealthOptions, type Probes, probe, serveProbes } from "./health.js";
export type { Answer, Call } from "./http.js";
export type { ClaimOptions, HoldOptions, Lock, LockOptions } from "./lease.js";
export type { Message } from "./message.js";
export type { Changes, IfChanged, Recorded } from "./recorded.js";
export type { Instance, RegisterOptions, Registration, Service } from "./registry.js";
export type { RetentionOptions } from "./retention.js";
export { type Done, done, type RunOptions, type Step, type Turn } from "./run.js";
export type { ServeOptions, ServeStep, ServeTurn } from "./serve.js";
export type { FollowStreamOptions, StreamEvent, StreamURL } from "./stream-reader.js";
export type { AgentInfo, Change, Diff, Version, VersionRef } from "./version.js";
export { type TransactOptions, type TxnRequest, VoteNo } from "./votes.js";
export type { Wake } from "./wake.js";
export type { HawserEvent, Watch, WatchOptions } from "./watch.js";
