// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stepping

import "slices"

// Occurrences numbers equal calls, so that each call is distinct, and a repeat of the calls gets the same
// numbers. The zero value is ready to use. It is not safe for concurrent use.
type Occurrences[K comparable] struct {
	// next holds the lowest number of each key that was never taken.
	next map[K]int
	// returned holds the free numbers below next.
	returned map[K][]int
}

// Take returns the lowest number of key that no call holds.
func (o *Occurrences[K]) Take(key K) int {
	if free := o.returned[key]; len(free) > 0 {
		n := slices.Min(free)
		o.returned[key] = slices.DeleteFunc(free, func(m int) bool { return m == n })
		return n
	}
	if o.next == nil {
		o.next = map[K]int{}
		o.returned = map[K][]int{}
	}
	o.next[key]++
	return o.next[key] - 1
}

// Return frees the number of a failed call, so that the call's retry gets the same number.
func (o *Occurrences[K]) Return(key K, n int) { o.returned[key] = append(o.returned[key], n) }
