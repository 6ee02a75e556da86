// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The limits of the runtime that come from Vercel's platform, with values that a test can exceed.
// The manual's reference explains their effects.

export const smallLimits = {
  /** The time after which a running step counts as dead. Default: 860. */
  WORKFLOW_INLINE_OWNERSHIP_LEASE_SECONDS: "1",
  /** The deliveries of a message after which its run fails. Default: 48. */
  WORKFLOW_MAX_QUEUE_DELIVERIES: "10",
  /** The time after which a run continues in a new message. Default: 120,000. */
  WORKFLOW_V2_TIMEOUT_MS: "3000",
  /** The longest delay of a message. Default: 82,800. */
  WORKFLOW_WAIT_CONTINUATION_MAX_DELAY_SECONDS: "1",
  /** The parallel steps in one message. Default: 3. */
  WORKFLOW_MAX_INLINE_STEPS: "2",
  /** The length and the number of waits for another run, after which the runtime polls. Defaults: 50,000 and 10. */
  WORKFLOW_RETURN_VALUE_WAIT_MS: "1000",
  WORKFLOW_RETURN_VALUE_MAX_LONG_POLLS: "2",
  /** The chunks in one write to a stream. Default: 1,000. */
  WORKFLOW_STREAM_MAX_CHUNKS_PER_BATCH: "2",
};
