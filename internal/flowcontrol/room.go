// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import "context"

// Room grants the memory for the restores that a server makes for one request.
type Room interface {
	// Restoring takes room for a state and for the work of putting it together, in bytes, or returns why
	// there is none. The caller calls done when the work is over, and says whether it keeps the state.
	Restoring(state, work int) (done func(keeps bool), err error)
}

type roomKey struct{}

// WithRoom returns a context whose restores ask room before they receive a state.
func WithRoom(ctx context.Context, room Room) context.Context {
	return context.WithValue(ctx, roomKey{}, room)
}

// RoomOf returns what [WithRoom] was given, or nil.
func RoomOf(ctx context.Context) Room {
	room, _ := ctx.Value(roomKey{}).(Room)
	return room
}
