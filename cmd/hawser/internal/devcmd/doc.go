// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package devcmd implements "hawser dev", "demo" and "drill", and starts local clusters for
// other commands.
package devcmd
