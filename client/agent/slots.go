// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"sync"

	"github.com/hawserdb/hawser"
)

// maxAsking is the max number of steps that wait for answers without a slot, unless the concurrency
// is higher.
const maxAsking = 500

// slots limits the agents that one call of [Serve] runs. A step that waits for an answer uses no
// slot, because the recipient may need that slot. The step then continues without waiting for a
// slot: it may hold a lock that the other steps need.
type slots struct {
	size  int
	freed chan struct{} // signals that a slot may be free

	mu sync.Mutex
	// running holds the claimed agents, and asking counts the open questions of those that wait.
	running map[*activation]bool
	asking  map[*activation]int
}

func newSlots(size int) *slots {
	return &slots{size: size, freed: make(chan struct{}, 1), running: map[*activation]bool{}, asking: map[*activation]int{}}
}

// awaitFree waits for a free slot, and returns the number of free slots. It returns 0 if ctx ends.
func (s *slots) awaitFree(ctx context.Context) int {
	for ctx.Err() == nil {
		s.mu.Lock()
		free := s.size - len(s.running) + len(s.asking)
		s.mu.Unlock()
		if free > 0 {
			return free
		}
		select {
		case <-s.freed:
		case <-ctx.Done():
		}
	}
	return 0
}

func (s *slots) isFull() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.running)-len(s.asking) >= s.size
}

// take gives a slot to an agent until the caller calls release.
func (s *slots) take(a *activation) (release func()) {
	s.change(func() { s.running[a] = true })
	return func() {
		s.change(func() {
			delete(s.running, a)
			delete(s.asking, a)
		})
	}
}

// beginAsking frees the slot of an agent until the caller calls end.
func (s *slots) beginAsking(a *activation) (end func(), err error) {
	s.change(func() {
		if limit := max(maxAsking, s.size); s.asking[a] == 0 && len(s.asking) >= limit {
			err = hawser.Errorf(hawser.CodeUnavailable, "ask", a.Agent().ID().Name,
				"%d steps of this worker already wait for answers; a retry of the step gets its answer", limit)
		} else if s.running[a] {
			s.asking[a]++
		}
	})
	return func() {
		s.change(func() {
			if s.asking[a]--; s.asking[a] <= 0 {
				delete(s.asking, a)
			}
		})
	}, err
}

func (s *slots) change(update func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	update()
	select {
	case s.freed <- struct{}{}:
	default:
	}
}
