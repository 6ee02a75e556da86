// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import "context"

// Room is the memory budget for the restores that a server performs for one request.
type Room interface {
	// Restoring reserves state bytes for a state and work bytes for rebuilding it, or returns an
	// error. The caller must call done after rebuilding, with keeps set if it retains the state.
	Restoring(state, work int) (done func(keeps bool), err error)
}

type roomKey struct{}

// WithRoom returns a context whose restores reserve memory from room before they receive a state.
func WithRoom(ctx context.Context, room Room) context.Context {
	return context.WithValue(ctx, roomKey{}, room)
}

// RoomOf returns the budget set by [WithRoom], or nil.
func RoomOf(ctx context.Context) Room {
	room, _ := ctx.Value(roomKey{}).(Room)
	return room
}
