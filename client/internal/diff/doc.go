// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package diff says what differs between two states: for JSON the paths that
// were added, removed or changed, for other bytes the ranges that differ.
//
// The package is pure and bounded. It keeps only the two states, the report, and the offsets of the
// members of the containers that it is comparing. The depth limits how often it reads each byte. If
// an exact answer would cost too much, it gives a coarser answer ([Result.Truncated]).
//
// JSON is compared as written: numbers by their digits, so that 1 and 1.0 differ and no digit is
// lost, strings by what they mean, objects without regard to order or space. Arrays are treated as
// histories, which mostly grow at the end: the common prefix and suffix are skipped, and the rest
// is compared index by index. A document in which an object has a key twice means different things
// to different readers, so it is compared as bytes.
package diff
