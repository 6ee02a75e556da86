// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"context"
	"sync"
	"time"
)

// groupDelay is the longest time that a command waits for the rest of its group. The whole delay
// passes only if a member of the group is rejected or delayed on its way to the Proposer.
const groupDelay = 5 * time.Millisecond

// maxTrackedGroups limits the incomplete groups whose commands the leader counts.
const maxTrackedGroups = 4096

// Group identifies independent commands that one caller submits at the same moment, so that they
// can share a log entry. A wrong Group affects only the pacing.
type Group struct {
	// ID is a random number.
	ID uint64
	// Size is the number of commands in the group.
	Size uint32
}

type groupKey struct{}

// WithGroup returns a context whose command belongs to g. It returns ctx if g has no other command.
func WithGroup(ctx context.Context, g Group) context.Context {
	if g.Size < 2 {
		return ctx
	}
	return context.WithValue(ctx, groupKey{}, g)
}

// groupTracker counts the commands that have arrived from each incomplete group.
type groupTracker struct {
	mu      sync.Mutex
	arrived map[Group]uint32 // guarded by mu
}

// awaitsMore counts the command of ctx, and reports whether more commands of its group are due.
func (t *groupTracker) awaitsMore(ctx context.Context) bool {
	g, ok := ctx.Value(groupKey{}).(Group)
	if !ok {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	arrived := t.arrived[g] + 1
	if arrived == g.Size {
		delete(t.arrived, g)
		return false
	}
	if t.arrived == nil || len(t.arrived) >= maxTrackedGroups {
		t.arrived = make(map[Group]uint32)
	}
	t.arrived[g] = arrived
	return true
}
