// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import "slices"

func midpoint(a, b float64) float64 { return (a + b) / 2 }

// medianOf returns the median of one or more values.
func medianOf(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return midpoint(sorted[(len(sorted)-1)/2], sorted[len(sorted)/2])
}

// medianRound returns the middle of one or more sorted rounds. For an even number, it averages the
// measurements of the two middle rounds, and adds their totals, so that a single failed call is not
// rounded away.
func medianRound(sorted []result) result {
	x := sorted[len(sorted)/2]
	if len(sorted)%2 == 1 {
		return x
	}
	lower := sorted[len(sorted)/2-1]
	x.Calls += lower.Calls
	x.Failed += lower.Failed
	x.Seconds += lower.Seconds
	x.PerSecond = midpoint(lower.PerSecond, x.PerSecond)
	x.P50 = midpoint(lower.P50, x.P50)
	x.P99 = midpoint(lower.P99, x.P99)
	x.Max = midpoint(lower.Max, x.Max)
	x.NodesCPU = midpoint(lower.NodesCPU, x.NodesCPU)
	x.ClientCPU = midpoint(lower.ClientCPU, x.ClientCPU)
	x.Written = midpoint(lower.Written, x.Written)
	x.Fsyncs = midpoint(lower.Fsyncs, x.Fsyncs)
	x.GapMs = midpoint(lower.GapMs, x.GapMs)
	return x
}
