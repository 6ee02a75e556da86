// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The private names of the Workflow SDK that this package relies on.
// Tested with @workflow/world 5.5.3.

/** Begins the name of a stream without payloads, which a process without keys may read. */
export const healthCheck = "__health_check__";
