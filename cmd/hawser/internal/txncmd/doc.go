// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package txncmd implements "hawser txn" and "cut".
package txncmd
