// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Limits shared by the checkpointer and the store.

export const maxConflicts = 100; // attempts per change when other processes conflict
