// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package condition keeps what hurts a node or its cluster and stops nothing: a
// slow disk, a certificate about to expire, one voter too few to lose another.
//
// A [Board] has a table of kinds. It is told again and again what holds of each
// now, and remembers since when. It logs a line when a condition begins and one
// when it ends, and answers what holds for metrics and for people. It owns no
// goroutine and judges nothing itself.
//
// [Lifetime] and [Token] have the rule by which nodes and the doctor ask for a renewal.
package condition
