// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package iforest

import (
	"maps"
	"math"
	"slices"
)

// Table converts metric sets, oldest first, to concatenated vectors and their metric names. If
// there are more than limit names, it prefers those in the newest sets.
func Table(sets []map[string]float64, limit int) (metrics []string, vectors []float64) {
	for _, set := range slices.Backward(sets) {
		for _, name := range slices.Sorted(maps.Keys(set)) {
			if len(metrics) < limit && !slices.Contains(metrics, name) {
				metrics = append(metrics, name)
			}
		}
	}
	for _, set := range sets {
		vectors = AppendVector(vectors, metrics, set)
	}
	return metrics, vectors
}

// AppendVector appends the values of a set in the order of metrics, NaN for a missing value.
func AppendVector(dst []float64, metrics []string, set map[string]float64) []float64 {
	for _, name := range metrics {
		value, ok := set[name]
		if !ok {
			value = math.NaN()
		}
		dst = append(dst, value)
	}
	return dst
}
