// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"context"
	"iter"
	"slices"
)

// sortWindow is the max number of values that a sort keeps in memory.
const sortWindow = 1 << 18

// sorter sorts a sequence in bounded memory, and reads it once. Values that exceed the window go to a
// [runFile], so all fields of T must be exported.
type sorter[T any] struct {
	// window is the max number of values in memory, at least 2.
	window int
	// needed is the number of results that the caller reads, or 0 for all. Later results may be missing.
	needed  int
	compare func(a, b T) int
	// merge combines two equal values. It may be nil if all values differ.
	merge func(a, b T) T
}

func (s sorter[T]) sorted(ctx context.Context, values iter.Seq2[T, error]) iter.Seq2[T, error] {
	return sequence(func(emit func(T, error) error) error {
		var file runFile[T]
		defer file.close()
		var held []T
		for value, err := range values {
			if err != nil {
				return err
			}
			held = append(held, value)
			if len(held) < s.window {
				continue
			}
			held = s.compact(held)
			if s.needed > 0 {
				held = held[:min(len(held), s.needed)]
			}
			if len(held) > s.window*3/4 {
				if err := file.add(held); err != nil {
					return err
				}
				held = held[:0]
			}
		}
		return s.mergeRuns(append(file.runs, memoryRun(s.compact(held))), func(value T) error {
			return emit(value, context.Cause(ctx))
		})
	})
}

// mergeRuns emits the values of all runs in order, and merges equal ones.
func (s sorter[T]) mergeRuns(runs []*run[T], emit func(T) error) error {
	var queue []*run[T] // sorted by head
	advance := func(r *run[T]) (err error) {
		if r.unread == 0 {
			return nil
		}
		r.unread--
		if r.head, err = r.read(); err != nil {
			return err
		}
		i, _ := slices.BinarySearchFunc(queue, r, func(a, b *run[T]) int { return s.compare(a.head, b.head) })
		queue = slices.Insert(queue, i, r)
		return nil
	}
	for _, r := range runs {
		if err := advance(r); err != nil {
			return err
		}
	}
	for len(queue) > 0 {
		first := queue[0]
		queue = slices.Delete(queue, 0, 1)
		if s.merge != nil && len(queue) > 0 && s.compare(first.head, queue[0].head) == 0 {
			queue[0].head = s.merge(first.head, queue[0].head)
		} else if err := emit(first.head); err != nil {
			return err
		}
		if err := advance(first); err != nil {
			return err
		}
	}
	return nil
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
