// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// callWeight is the fixed cost of a call, in bytes. In the congestion window, a call occupies
	// its own size plus callWeight.
	callWeight = 16 << 10
	// A window initially admits 16 small calls. It can shrink to 4 calls, and grow to the maximum
	// that a node accepts.
	initialWindow = 16 * callWeight
	minWindow     = 4 * callWeight
	maxWindow     = 4096 * callWeight
	// fastResponse is the response time below which the nodes count as having spare capacity. After
	// a slower response the window grows more slowly, because the nodes may be busy.
	fastResponse = 200 * time.Millisecond
)

// window is a congestion window for the calls that many agents make at once. Calls that do not fit
// wait in the client. If they waited on the nodes instead, they would time out, be resent and delay
// all other calls. As in TCP, the window grows with each response and halves after a timeout.
type window struct {
	mu         sync.Mutex
	size, used int64
	// halvedAt is the time at which the congestion window was last halved.
	halvedAt time.Time
	waiting  []*waiter
}

// waiter is a call that is waiting for capacity in the congestion window.
type waiter struct {
	weight  int64
	entered chan struct{}
}

func newWindow() *window { return &window{size: initialWindow} }

// permit is the capacity that one call has reserved in the congestion window. A call that needs no
// reservation has the zero value.
type permit struct {
	window *window
	weight int64
	began  time.Time
	// answered is set if the call succeeded. late is set if it timed out or the node was
	// overloaded. After any other error, both are false.
	answered, late bool
}

// release releases the reservation. It may be called more than once.
func (s *permit) release() {
	if s.window != nil {
		s.window.release(s)
		s.window = nil
	}
}

// acquire waits until the congestion window has capacity for a call of the given size.
func (w *window) acquire(ctx context.Context, bytes int) (permit, error) {
	weight := int64(bytes) + callWeight
	if err := w.wait(ctx, weight); err != nil {
		return permit{}, err
	}
	return permit{window: w, weight: weight, began: time.Now()}, nil
}

func (w *window) wait(ctx context.Context, weight int64) error {
	w.mu.Lock()
	if len(w.waiting) == 0 && w.hasCapacityLocked(weight) {
		w.used += weight
		w.mu.Unlock()
		return nil
	}
	e := &waiter{weight, make(chan struct{})}
	w.waiting = append(w.waiting, e)
	w.mu.Unlock()
	select {
	case <-e.entered:
		return nil
	case <-ctx.Done():
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	select {
	case <-e.entered: // the call was admitted just as its context ended
		w.used -= weight
	default:
		w.waiting = slices.DeleteFunc(w.waiting, func(other *waiter) bool { return other == e })
	}
	w.admitLocked()
	return ctx.Err()
}

func (w *window) release(s *permit) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.used -= s.weight
	switch {
	case s.answered && len(w.waiting) > 0:
		growth := s.weight
		if time.Since(s.began) > fastResponse {
			growth /= 8
		}
		w.size = min(w.size+growth, maxWindow)
	case s.late && s.began.After(w.halvedAt): // ignore calls that were sent before the window was last halved
		w.size, w.halvedAt = max(w.size/2, minWindow), time.Now()
	}
	w.admitLocked()
}

// hasCapacityLocked reports whether a call of the given weight may start. A call that is larger than
// the window runs alone.
func (w *window) hasCapacityLocked(weight int64) bool { return w.used == 0 || w.used+weight <= w.size }

func (w *window) admitLocked() {
	for len(w.waiting) > 0 && w.hasCapacityLocked(w.waiting[0].weight) {
		e := w.waiting[0]
		w.waiting = w.waiting[1:]
		w.used += e.weight
		close(e.entered)
	}
}
