// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import "slices"

// firstChunk is the number of consecutive version numbers that the function ascend loads in its
// first step.
const firstChunk = 512

// ascend yields the items for the numbers in [from, to] in ascending order, until yield returns
// false or an error. The store sorts newest first, so ascend loads one range of numbers at a time
// and reverses it. The range widens across gaps, so long gaps are cheap.
//
// load must append the items of a range, newest first. To bound memory, load may stop once it has
// more than limit items.
func ascend[T any](from, to uint64, limit int, load func(dst []T, from, to uint64) ([]T, error), yield func(T) (more bool, err error)) error {
	var chunk []T
	for width := uint64(firstChunk); from <= to; {
		last := from + min(width-1, to-from)
		var err error
		if chunk, err = load(chunk[:0], from, last); err != nil {
			return err
		}
		if len(chunk) > limit { // the range holds too many items, so retry with a narrower range
			width /= 2
			continue
		}
		for _, v := range slices.Backward(chunk) {
			if more, err := yield(v); err != nil || !more {
				return err
			}
		}
		if last == to {
			return nil
		}
		from = last + 1
		if len(chunk) > 0 {
			width = firstChunk
		} else if width < 1<<62 {
			width *= 2
		}
	}
	return nil
}
