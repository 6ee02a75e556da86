// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package duration formats durations in the messages of a node.
package duration

import "time"

// Format rounds d to at least two significant digits, and to seconds at most. It formats a negative
// duration as zero.
func Format(d time.Duration) string {
	for _, unit := range []time.Duration{time.Second, 100 * time.Millisecond, time.Millisecond} {
		if d >= 10*unit {
			return d.Round(unit).String()
		}
	}
	return max(d, 0).Round(time.Microsecond).String()
}
