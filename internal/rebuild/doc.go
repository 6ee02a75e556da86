// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package rebuild bounds the memory in which a node rebuilds stored versions.
//
// A delta of a few bytes may make a state of 256 MiB, and two of them are held while one is
// rebuilt. The scrubber, a client's Verify and other nodes that inspect a version rebuild at the
// same time. All of them pass through the node's single [Gate], which admits one large state at a
// time and small states without waiting.
package rebuild
