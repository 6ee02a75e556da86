// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package delta encodes the difference between two versions of a state as a sequence of copies from
// the base and inserted bytes.
//
// [Encode] creates a delta, [Apply] rebuilds the target from the base and the delta, and [Check]
// validates a delta as far as possible without the base. FORMAT.md describes the format.
//
// A delta does not verify its result: Apply may turn a damaged delta into wrong bytes of the right
// length. A caller that needs the exact target must compare its SHA-256. On malicious input the
// package returns an error or a result of the declared size. It does not panic, uses no memory
// beyond that size, and takes time proportional to it. Check and Apply accept the same deltas,
// given a base of the right size.
//
// Encode runs in near-linear time in the sizes of base and target for any input.
//
// The package starts no goroutines, and its only state is pools. All functions are safe for
// concurrent use. Errors match hawser.ErrCorrupt or hawser.ErrTooLarge.
package delta
