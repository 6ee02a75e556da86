// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/quick"

	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: for every window, a sorter reads its input once. It returns each key once, in order, and
// with the sum of its values.
func TestSorter_EqualsMap(t *testing.T) {
	t.Parallel()
	type pair struct{ Key, Value int }
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	for range 300 {
		pairs, sums := make([]pair, random.IntN(100)), map[int]int{}
		for i := range pairs {
			pairs[i] = pair{random.IntN(40), random.IntN(1000)}
			sums[pairs[i].Key] += pairs[i].Value
		}
		s := sorter[pair]{
			window:  2 + random.IntN(50),
			needed:  random.IntN(2) * random.IntN(40),
			compare: func(a, b pair) int { return a.Key - b.Key },
			merge:   func(a, b pair) pair { return pair{a.Key, a.Value + b.Value} },
		}
		var want []pair
		for _, key := range slices.Sorted(maps.Keys(sums)) {
			want = append(want, pair{key, sums[key]})
		}
		reads := 0
		got := collect(t, s.sorted(t.Context(), func(yield func(pair, error) bool) {
			reads++
			for _, p := range pairs {
				if !yield(p, nil) {
					return
				}
			}
		}))
		if s.needed > 0 && s.needed < len(want) {
			got, want = got[:s.needed], want[:s.needed]
		}
		if reads != 1 || !slices.Equal(got, want) {
			t.Fatalf("window %d: got %v in %d reads, want %v", s.window, got, reads, want)
		}
	}
}

// Claim: a temporary file keeps every field of the types that are sorted.
func TestRunFile_KeepsAllFields(t *testing.T) {
	t.Parallel()
	checkRoundTrip[Size](t)
	checkRoundTrip[groupWork](t)
	checkRoundTrip[taggedAgent](t)
}

func checkRoundTrip[T comparable](t *testing.T) {
	t.Helper()
	var file runFile[T]
	defer file.close()
	err := quick.Check(func(want T) bool {
		if err := file.add([]T{want}); err != nil {
			t.Fatal(err)
		}
		got, err := file.runs[len(file.runs)-1].read()
		return err == nil && got == want
	}, nil)
	if err != nil {
		t.Error(err)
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
