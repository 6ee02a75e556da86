// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

// OldestRelease is the oldest release whose nodes a client works with. OldestLevel is its feature level,
// which is also the floor of a node, fsm.MinLevel.
const (
	OldestRelease = "0.9.0"
	OldestLevel   = 10
)
