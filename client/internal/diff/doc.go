// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package diff compares two states. For JSON it lists the paths that were added, removed or
// changed, and for other data the byte ranges that differ.
//
// The package is pure and bounded. It keeps only the two states, the report, and the offsets of the
// members of the containers that it is comparing. The depth limits how often it reads each byte. If
// an exact answer would cost too much, it gives a coarser answer ([Result.Truncated]).
//
// Numbers are compared by their digits, so that 1 and 1.0 differ and no precision is lost. Strings
// are compared after unescaping, and objects regardless of key order and whitespace. Arrays are
// treated as histories, which mostly grow at the end: the common prefix and suffix are skipped, and
// the rest is compared index by index. Parsers disagree about duplicate keys, so a document with a
// duplicate key is compared as bytes.
package diff
