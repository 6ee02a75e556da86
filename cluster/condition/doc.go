// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package condition tracks problems that hurt a node or its cluster without stopping it: a slow
// disk, a certificate about to expire, or too few voters to survive another failure.
//
// A [Board] has a table of kinds. The node repeatedly reports the current conditions of each kind,
// and the board remembers when each began. The board logs a line when a condition begins or ends,
// and lists the current conditions for metrics and for people. It owns no goroutine and judges
// nothing itself.
//
// [Lifetime] and [Token] have the rule by which nodes and the doctor ask for a renewal.
package condition
