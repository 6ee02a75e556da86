// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import "context"

// MemoryBudget is the memory budget for the restores that a server performs for one request.
type MemoryBudget interface {
	// ReserveRestore reserves state bytes for a state and work bytes for rebuilding it, or returns an
	// error. The caller must call done after rebuilding, with keeps set if it retains the state.
	ReserveRestore(state, work int) (done func(keeps bool), err error)
}

type roomKey struct{}

// WithMemoryBudget returns a context whose restores reserve memory from room before they receive a state.
func WithMemoryBudget(ctx context.Context, room MemoryBudget) context.Context {
	return context.WithValue(ctx, roomKey{}, room)
}

// MemoryBudgetOf returns the budget set by [WithMemoryBudget], or nil.
func MemoryBudgetOf(ctx context.Context) MemoryBudget {
	room, _ := ctx.Value(roomKey{}).(MemoryBudget)
	return room
}
