// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/**
 * Keeps the state of agents when processes, machines and networks fail.
 *
 * @module
 */

export { type TxnRequest, VoteNo } from "./agents/prepare.js";
export type { Instance, RegisterOptions, Registration, Service } from "./agents/registry.js";
export { type Done, done, type RunOptions, type Step, type Turn } from "./agents/run.js";
export type { ServeOptions, ServeStep, ServeTurn } from "./agents/serve.js";
export type {
  Committed,
  NewVersions,
  Repeatable,
  TransactOnceOptions,
  TransactOptions,
  TransactResult,
  TxnInfo,
  TxnParticipant,
} from "./agents/transact.js";
export { HawserError, hasCode, NotDone, type Retry } from "./base/errors.js";
export type { CreateOptions, TagOptions } from "./base/tags.js";
export type { AgentInfo, Change, Diff, Version, VersionRef } from "./base/version.js";
export type { Wake } from "./base/wake.js";
export { Hawser, type HawserOptions } from "./client/client.js";
export type { Changes, IfChanged, ParseIfChanged, Recorded } from "./codec/recorded.js";
export type { StateOptions } from "./codec/schema.js";
export type { ClaimOptions, HoldOptions, Lock, LockOptions } from "./leases/lease.js";
export { Agent, type LoadOptions, Owned, type ReceiveOptions, type SaveOptions } from "./store/agent.js";
export type { EffectOptions, ParsedEffectOptions, Resolution } from "./store/effect.js";
export type { Message } from "./store/message.js";
export type { RetentionOptions } from "./store/retention.js";
export type { FollowStreamOptions, StreamEvent, StreamURL } from "./store/stream-reader.js";
export type { Transaction } from "./store/transaction.js";
export type { HawserEvent, Watch, WatchOptions } from "./store/watch.js";
export { CallPolicy, type CallPolicyOptions } from "./tasks/calls.js";
export type { Answer, Call } from "./transport/call.js";
export { type Check, type CheckFunction, type HealthOptions, type Probes, probe, serveProbes } from "./workers/health.js";
