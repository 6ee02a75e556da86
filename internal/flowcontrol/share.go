// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import "sync"

// Places counts who holds places. Make one with [NewPlaces]. It is safe for concurrent use.
type Places struct {
	weight int

	mu   sync.Mutex // guards free and held
	free int
	held map[string]int
}

// NewPlaces returns most places. An identity gets another place while it holds fewer than weight times
// as many as are free. With a weight of 3 the first identity can take three quarters, and the second
// three quarters of the rest.
func NewPlaces(most, weight int) *Places {
	return &Places{weight: weight, free: most, held: map[string]int{}}
}

// Take takes n places, all or none, and reports whether the identity got them. The empty identity stands
// for all callers of a cluster without access control, and may take every place.
func (p *Places) Take(identity string, n int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := n - 1 // the last of the places decides
	if p.free < n || identity != "" && int64(p.held[identity]+before) >= int64(p.weight)*int64(p.free-before) {
		return false
	}
	p.free -= n
	p.held[identity] += n
	return true
}

// Release gives back n places that the identity has taken.
func (p *Places) Release(identity string, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free += n
	if p.held[identity] -= n; p.held[identity] == 0 {
		delete(p.held, identity)
	}
}
