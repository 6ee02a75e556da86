// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: for every window, a sorter returns each key once, in order, and with the sum of its values.
func TestSorter_EqualsMap(t *testing.T) {
	t.Parallel()
	type pair struct{ key, value int }
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	for range 300 {
		pairs, sums := make([]pair, random.IntN(100)), map[int]int{}
		for i := range pairs {
			pairs[i] = pair{random.IntN(40), random.IntN(1000)}
			sums[pairs[i].key] += pairs[i].value
		}
		s := sorter[pair]{
			window:  2 + random.IntN(50),
			compare: func(a, b pair) int { return a.key - b.key },
			merge:   func(a, b pair) pair { return pair{a.key, a.value + b.value} },
		}
		var want []pair
		for _, key := range slices.Sorted(maps.Keys(sums)) {
			want = append(want, pair{key, sums[key]})
		}
		got := collect(t, s.sorted(func(yield func(pair, error) bool) {
			for _, p := range pairs {
				if !yield(p, nil) {
					return
				}
			}
		}))
		if !slices.Equal(got, want) {
			t.Fatalf("window %d: got %v, want %v", s.window, got, want)
		}
	}
}

func collect[T any](t *testing.T, list iter.Seq2[T, error]) (all []T) {
	t.Helper()
	for value, err := range list {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, value)
	}
	return all
}
