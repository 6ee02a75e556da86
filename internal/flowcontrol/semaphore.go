// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import "sync"

// FairSemaphore is a non-blocking semaphore that divides its slots fairly among identities. Create one
// with [NewFairSemaphore]. It is safe for concurrent use.
type FairSemaphore struct {
	weight int

	mu   sync.Mutex // guards free and held
	free int
	held map[string]int
}

// NewFairSemaphore returns a semaphore with size slots. An identity can take another slot while it holds
// fewer than weight times the number of free slots. With a weight of 3, the first identity can take
// three quarters, and the second three quarters of the rest.
func NewFairSemaphore(size, weight int) *FairSemaphore {
	return &FairSemaphore{weight: weight, free: size, held: map[string]int{}}
}

// TryAcquire acquires n slots or none, and reports whether it succeeded. The empty identity represents
// all callers of a cluster without access control, and may take every slot.
func (p *FairSemaphore) TryAcquire(identity string, n int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := n - 1 // check the fair share for the last of the n slots, as if the other n-1 were already taken
	if p.free < n || identity != "" && int64(p.held[identity]+before) >= int64(p.weight)*int64(p.free-before) {
		return false
	}
	p.free -= n
	p.held[identity] += n
	return true
}

// Release returns n slots held by identity.
func (p *FairSemaphore) Release(identity string, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free += n
	if p.held[identity] -= n; p.held[identity] == 0 {
		delete(p.held, identity)
	}
}

// Fullest returns the slots of the identity with the most slots, and the number that it can hold while the
// others keep theirs.
func (p *FairSemaphore) Fullest() (held, limit int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range p.held {
		held = max(held, n)
	}
	limit = p.free + held
	if p.held[""] < held {
		limit = max(limit*p.weight/(p.weight+1), held)
	}
	return held, limit
}
