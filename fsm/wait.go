// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"container/heap"
	"context"
	"sync"
)

// Wait blocks until the machine has applied the entry at index or a later one. If ctx ends or the
// machine stops first, it returns the cause of ctx or the machine's error.
func (m *Machine) Wait(ctx context.Context, index uint64) error {
	if m.published.Load().Index >= index {
		return nil
	}
	w := &waiter{index: index, done: make(chan error, 1)}
	m.waiters.add(w)
	// Check again: the index may have been applied before the waiter was added.
	if m.published.Load().Index >= index {
		m.waiters.drop(w)
		return nil
	}
	select {
	case err := <-w.done:
		return err
	case <-ctx.Done():
		m.waiters.drop(w)
		return context.Cause(ctx)
	}
}

// waiters holds the callers of Wait, and wakes only those whose index was reached.
type waiters struct {
	mu   sync.Mutex
	heap waiterHeap
	err  error
}

// waiter is one caller of Wait. done receives one value.
type waiter struct {
	index     uint64
	heapIndex int // index in the heap, or -1
	done      chan error
}

func (w *waiters) add(x *waiter) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		x.heapIndex = -1
		x.done <- w.err
		return
	}
	heap.Push(&w.heap, x)
}

func (w *waiters) drop(x *waiter) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if x.heapIndex >= 0 {
		heap.Remove(&w.heap, x.heapIndex)
	}
}

func (w *waiters) notify(index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.heap) > 0 && w.heap[0].index <= index {
		heap.Pop(&w.heap).(*waiter).done <- nil
	}
}

// fail wakes all current and future waiters with err.
func (w *waiters) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.err = err
	}
	for len(w.heap) > 0 {
		heap.Pop(&w.heap).(*waiter).done <- w.err
	}
}

type waiterHeap []*waiter

func (h waiterHeap) Len() int           { return len(h) }
func (h waiterHeap) Less(i, j int) bool { return h[i].index < h[j].index }

func (h waiterHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapIndex, h[j].heapIndex = i, j
}

func (h *waiterHeap) Push(x any) {
	w := x.(*waiter)
	w.heapIndex = len(*h)
	*h = append(*h, w)
}

func (h *waiterHeap) Pop() any {
	old := *h
	w := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	w.heapIndex = -1
	return w
}
