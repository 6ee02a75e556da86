// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/**
 * Helpers shared by the framework adapters. Applications do not need them.
 *
 * @module
 */

export {
  claimTopics,
  type DueClaim,
  type LeaseTerm,
  leaseOf,
  mayClaimLater,
  ProcessLease,
  type TopicOptions,
} from "./adapters/process-lease.js";
export {
  checkOwner,
  isInInbox,
  isSavedAs,
  optionsOf,
  patiently,
  Recent,
  Remembered,
  receivePage,
  savable,
  segmentOf,
  streamPosition,
  textOfId,
  textOfSegment,
} from "./adapters/shared.js";
export { discardChunks, effectStatus, saveWithoutProgress, setLabels } from "./adapters/turns.js";
export { invalid } from "./base/errors.js";
export { scrub } from "./base/scrub.js";
export { causes, type Failure, isTimeout, isTransient, statusOf } from "./base/transient.js";
export { sleep } from "./tasks/waits.js";
export { timeFor } from "./transport/retry.js";
