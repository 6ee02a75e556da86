// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package delta says how one version of a state differs from another: which
// parts of the base to copy and which bytes to insert.
//
// [Encode] makes a delta, [Apply] the target from base and delta, [Check] validates a delta as far
// as possible without the base. The format is in FORMAT.md.
//
// A delta is a hint, not a proof: Apply may turn a damaged delta into other bytes of the right
// length. A caller that needs the exact target compares its SHA-256. For hostile input the package
// returns an error or a result of the declared size. It does not panic, uses no memory beyond that
// size, and takes time proportional to that size. Check and Apply agree: both accept a delta or
// neither, if the base has the right size.
//
// Encode takes time near linear in base and target, whatever they hold.
//
// The package starts no goroutine and keeps nothing but pools; all functions
// are safe for concurrent use. Errors match hawser.ErrCorrupt and
// hawser.ErrTooLarge.
package delta
