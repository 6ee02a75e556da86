// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package condition tracks problems that hurt a node or its cluster without stopping it: a slow
// disk, a certificate about to expire, or too few voters to survive another failure.
//
// The node repeatedly reports the current conditions of each [Kind] to a [Board], which records
// when each began. The board logs a line when a condition begins or ends, and lists the current
// conditions for metrics and for operators. It owns no goroutine and detects nothing itself.
//
// [Lifetime] and [Token] define when nodes and the doctor ask for a renewal.
package condition
