// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"sync"
	"sync/atomic"
)

// The names under which the state lock is held.
const (
	stepHolder  = "step"
	votesHolder = "votes"
	// withheldHolder holds the lock for a waiting step; see [withholding].
	withheldHolder = "waiting step"
)

// stateLock is an exclusive lock on the agent's state, with a named holder. The holder is the step
// or a [round] of votes. Waiters get the lock in the order of their arrival.
type stateLock struct {
	free chan struct{} // contains one element while the lock is free
	// steps counts the steps that wait for the lock.
	steps atomic.Int32

	mu     sync.Mutex
	holder string // "" if the lock is free; guarded by mu
}

func newStateLock() *stateLock {
	f := &stateLock{free: make(chan struct{}, 1)}
	f.free <- struct{}{}
	return f
}

// acquire blocks until it gets the lock, ctx ends or stop is closed. It returns at once for a
// round that already holds the lock.
func (f *stateLock) acquire(ctx context.Context, stop <-chan struct{}, name string) error {
	if name != stepHolder && f.heldBy(name) {
		return nil
	}
	if name == stepHolder {
		f.steps.Add(1)
		defer f.steps.Add(-1)
	}
	select {
	case <-f.free:
		f.mu.Lock()
		defer f.mu.Unlock()
		f.holder = name
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-stop:
		return ErrStopping
	}
}

// heldBy reports whether name holds the lock.
func (f *stateLock) heldBy(name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.holder == name
}

// pass gives the lock to another holder without releasing it, and reports whether from held it.
func (f *stateLock) pass(from, to string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.holder != from {
		return false
	}
	f.holder = to
	return true
}

// release releases the lock if name holds it.
func (f *stateLock) release(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.holder == name {
		f.holder = ""
		f.free <- struct{}{} // cannot block: the channel is empty while the lock is held
	}
}
