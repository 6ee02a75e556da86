// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"iter"
	"slices"
)

// sortWindow is the max number of values that a sort keeps in memory.
const sortWindow = 1 << 18

// sorter sorts a sequence in bounded memory and without files. It reads the sequence again for each
// window of results.
type sorter[T any] struct {
	// window is the max number of values in memory, at least 2.
	window  int
	compare func(a, b T) int
	// merge combines two equal values. It may be nil if all values differ.
	merge func(a, b T) T
}

func (s sorter[T]) sorted(values iter.Seq2[T, error]) iter.Seq2[T, error] {
	return sequence(func(emit func(T, error) error) error {
		var held []T
		var last *T
		for {
			var err error
			if held, last, err = s.nextWindow(values, last, held[:0]); err != nil {
				return err
			}
			for _, value := range held {
				if err := emit(value, nil); err != nil {
					return err
				}
			}
			if last == nil {
				return nil
			}
		}
	})
}

// nextWindow appends to held the lowest values above after, which is nil for the first window. The result
// last is the end of the window, or nil if no value follows.
func (s sorter[T]) nextWindow(values iter.Seq2[T, error], after *T, held []T) (_ []T, last *T, _ error) {
	for value, err := range values {
		if err != nil {
			return nil, nil, err
		}
		isEarlier := after != nil && s.compare(value, *after) <= 0
		isLater := last != nil && s.compare(value, *last) > 0
		if isEarlier || isLater {
			continue
		}
		held = append(held, value)
		if len(held) < s.window {
			continue
		}
		held = s.compact(held)
		if keep := s.window * 3 / 4; len(held) > keep {
			held = held[:keep]
			last = new(held[keep-1])
		}
	}
	return s.compact(held), last, nil
}

// compact sorts values in place, and merges equal ones.
func (s sorter[T]) compact(values []T) []T {
	slices.SortFunc(values, s.compare)
	if s.merge == nil {
		return values
	}
	merged := values[:0]
	for _, value := range values {
		if last := len(merged) - 1; last >= 0 && s.compare(merged[last], value) == 0 {
			merged[last] = s.merge(merged[last], value)
		} else {
			merged = append(merged, value)
		}
	}
	return merged
}
