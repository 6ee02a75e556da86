// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package anomaly

// window is a ring buffer of the newest items. limit must be set before use.
type window[T any] struct {
	limit int
	items []T
	first int // index of the oldest item; 0 until the buffer is full
}

// put adds an item. If the buffer was full, it returns the evicted item.
func (w *window[T]) put(item T) (gone T, full bool) {
	if len(w.items) < w.limit {
		w.items = append(w.items, item)
		return gone, false
	}
	gone, w.items[w.first] = w.items[w.first], item
	w.first = (w.first + 1) % w.limit
	return gone, true
}

// all yields the items, oldest first.
func (w *window[T]) all(yield func(*T) bool) {
	for i := range w.items {
		if !yield(&w.items[(w.first+i)%len(w.items)]) {
			return
		}
	}
}
