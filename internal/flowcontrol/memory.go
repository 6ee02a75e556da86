// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import "context"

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
