// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package share divides a fixed number of places among identities, so that no identity can take all.
package share

import "sync"

// Places counts who holds places. Make one with [New]. It is safe for concurrent use.
type Places struct {
	weight int

	mu   sync.Mutex // guards free and held
	free int
	held map[string]int
}

// New returns most places. An identity gets another place while it holds fewer than weight times
// as many as are free. With a weight of 3 the first identity can take three quarters, and the second
// three quarters of the rest.
func New(most, weight int) *Places {
	return &Places{weight: weight, free: most, held: map[string]int{}}
}

// Take takes a place, and reports whether the identity got one. The empty identity stands for all
// callers of a cluster without access control, and may take every place.
func (p *Places) Take(identity string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.free == 0 || identity != "" && p.held[identity] >= p.weight*p.free {
		return false
	}
	p.free--
	p.held[identity]++
	return true
}

// Release gives back a place that the identity has taken.
func (p *Places) Release(identity string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free++
	if p.held[identity]--; p.held[identity] == 0 {
		delete(p.held, identity)
	}
}
