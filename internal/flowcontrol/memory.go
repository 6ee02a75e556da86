// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"context"
	"runtime/debug"

	"golang.org/x/sync/semaphore"
)

// LargeState is the size in bytes above which a state counts against a node's [Memory].
const LargeState = 8 << 20

// After a release of more than 1/collectShare of a [Memory], the garbage is collected at once.
const collectShare = 4

// Memory is the part of a node's memory that holds large states. Background work and requests share it.
// It is safe for concurrent use.
//
// Invariant: a caller of Acquire holds nothing that a request may wait for. Requests use TryAcquire,
// because they may hold memory already.
type Memory struct {
	size int64
	free *semaphore.Weighted
}

// NewMemory returns a Memory of size bytes.
func NewMemory(size int64) *Memory { return &Memory{size: size, free: semaphore.NewWeighted(size)} }

// Size returns the total number of bytes.
func (m *Memory) Size() int64 { return m.size }

// Acquire waits for n bytes, which must not exceed Size. It returns ctx's cause if ctx is done first.
func (m *Memory) Acquire(ctx context.Context, n int64) error {
	if err := m.free.Acquire(ctx, n); err != nil {
		return context.Cause(ctx)
	}
	return nil
}

// TryAcquire takes n bytes if they are free and no caller waits. It reports whether it took them.
func (m *Memory) TryAcquire(n int64) bool { return m.free.TryAcquire(n) }

// Release returns n bytes. The caller must have dropped the states that they covered.
func (m *Memory) Release(n int64) {
	if n > m.size/collectShare { // the next holder would allocate faster than the collector frees
		debug.FreeOSMemory()
	}
	m.free.Release(n)
}

// MemoryBudget is the memory budget for the restores that a server performs for one request.
type MemoryBudget interface {
	// ReserveRestore reserves memory for one restore, or returns an error. state is the size of the
	// restored state, and work is the additional memory needed to rebuild it, both in bytes. The
	// caller must call done after rebuilding, with keeps set if the caller retains the state.
	ReserveRestore(state, work int) (done func(keeps bool), err error)
}

type budgetKey struct{}

// WithMemoryBudget returns a context that carries a memory budget. A restore that uses the context
// reserves memory from the budget before it receives a state.
func WithMemoryBudget(ctx context.Context, budget MemoryBudget) context.Context {
	return context.WithValue(ctx, budgetKey{}, budget)
}

// MemoryBudgetOf returns the budget set by [WithMemoryBudget], or nil.
func MemoryBudgetOf(ctx context.Context) MemoryBudget {
	budget, _ := ctx.Value(budgetKey{}).(MemoryBudget)
	return budget
}
