// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
)

// maxAsking is the max number of steps that wait for answers without a slot, unless the concurrency is
// higher. Saves that wait for inboxes use the places that are left.
const maxAsking = 500

// extraPlaceInterval is the min time between two places beyond that number. They go to saves that cannot be
// given up, and would otherwise keep all slots from their own recipient.
const extraPlaceInterval = 10 * time.Second

// slots limits the agents that one call of [Serve] runs. A step that waits for an answer or for a full
// inbox uses no slot, because the recipient may need that slot. The step then continues without waiting for a
// slot: it may hold a lock that the other steps need.
type slots struct {
	size  int
	freed chan struct{} // signals that a slot may be free

	mu sync.Mutex
	// running holds the claimed agents, and asking counts the open questions and waiting saves of each.
	running map[*activation]bool
	asking  map[*activation]int
	// saving is the number of waiting saves. They take no place from questions, because a question
	// without a place fails its step.
	saving int
	// exceededAt is when a save last got an extra place.
	exceededAt time.Time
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

// waiting returns the number of agents that wait without a slot.
func (s *slots) waiting() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.asking)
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

// allowance returns the number of agents that may wait without a slot.
func (s *slots) allowance() int { return max(maxAsking, s.size) }

// beginAsking frees the slot of an agent until the caller calls end.
func (s *slots) beginAsking(a *activation) (end func(), err error) {
	end = s.leave(a, func() bool { return len(s.asking)-s.saving < s.allowance() })
	if end == nil {
		return func() {}, hawser.Errorf(hawser.CodeUnavailable, "ask", a.Agent().ID().Name,
			"%d steps of this worker already wait for answers; a retry of the step gets its answer", s.allowance())
	}
	return end, nil
}

// beginSaving frees the slot of an agent until the caller calls end. It returns nil if too many agents wait.
// If mayExceed is set, the agent can get an extra place; see extraPlaceInterval.
func (s *slots) beginSaving(a *activation, mayExceed bool) (end func()) {
	retake := s.leave(a, func() bool {
		if len(s.asking) < s.allowance() {
			return true
		}
		if !mayExceed || time.Since(s.exceededAt) < extraPlaceInterval {
			return false
		}
		s.exceededAt = time.Now()
		return true
	})
	if retake == nil {
		return nil
	}
	s.change(func() { s.saving++ })
	return func() {
		s.change(func() { s.saving-- })
		retake()
	}
}

// leave frees the slot of an agent until the caller calls retake. It returns nil if the agent needs a place
// among the waiting agents, and hasPlace returns false. It holds s.mu while it calls hasPlace.
func (s *slots) leave(a *activation, hasPlace func() bool) (retake func()) {
	isFull := false
	s.change(func() {
		isFull = s.asking[a] == 0 && !hasPlace()
		if !isFull && s.running[a] {
			s.asking[a]++
		}
	})
	if isFull {
		return nil
	}
	return func() {
		s.change(func() {
			s.asking[a]--
			if s.asking[a] <= 0 {
				delete(s.asking, a)
			}
		})
	}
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
