// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call

import (
	"sync"
	"time"

	"github.com/failsafe-go/failsafe-go/circuitbreaker"
)

// breaker is the circuit breaker of one target. It is safe for concurrent use.
//
// It uses failsafe-go only to measure the failure rate, and implements the states itself, for
// three reasons. The library cannot cancel a half-open breaker's trial without a result. It counts
// attempts that never started, or that the caller canceled, as successes. And it stays open for one
// fixed delay, whereas another instance of the agent may supply the end of the delay.
type breaker struct {
	cfg    *Config
	target string

	// mu guards the fields below. It is never held during a callback.
	mu    sync.Mutex
	state State
	// until is the time at which an open breaker allows a trial attempt. trial is true while a
	// half-open breaker waits for the result of that attempt.
	until time.Time
	trial bool
	// openedRemotely is true if the breaker is open only because another instance published that
	// state.
	openedRemotely bool
	// generation counts the state changes. The result of an attempt from an earlier generation is
	// ignored.
	generation  uint64
	consecutive uint                               // consecutive failures since the last success, counted while the breaker is closed
	rate        circuitbreaker.CircuitBreaker[any] // tracks the failure rate while the breaker is closed; may be nil
	// pending holds the changes that have not been reported yet. notifying is true while a
	// goroutine reports them.
	pending   []notification
	notifying bool
}

// notification is a change of a circuit breaker's state. If this process decided the change, the
// field publish holds the state to share with other instances.
type notification struct {
	change  Change
	publish *SharedState
}

func newBreaker(cfg *Config, target string) *breaker {
	b := &breaker{cfg: cfg, target: target, state: Closed}
	b.resetLocked()
	return b
}

// resetLocked resets the failure counts.
func (b *breaker) resetLocked() {
	b.consecutive = 0
	if b.cfg.Rate > 0 {
		b.rate = circuitbreaker.NewBuilder[any]().WithFailureRateThreshold(b.cfg.Rate, b.cfg.RateOf, b.cfg.RatePeriod).Build()
	}
}

// verdict classifies the result of an attempt for the breaker.
type verdict uint8

const (
	undecided verdict = iota
	healthy
	unhealthy
)

// enter reports whether the breaker allows an attempt. It also returns the breaker's generation,
// which counts its state changes. Every allowed attempt must end with a call to leave.
func (b *breaker) enter() (generation uint64, ok bool) {
	b.lock()
	defer b.unlock()
	if b.state == Open && !time.Now().Before(b.until) {
		b.setStateLocked(HalfOpen, true)
	}
	ok = b.state == Closed || b.state == HalfOpen && !b.trial
	b.trial = b.state == HalfOpen
	return b.generation, ok
}

// refuses reports whether the breaker would certainly reject an attempt now.
func (b *breaker) refuses() bool {
	b.lock()
	defer b.unlock()
	return b.state == Open && time.Now().Before(b.until)
}

// leave records the result of an attempt. generation is the value that enter returned for the
// attempt. If the breaker has changed its state since then, leave ignores the result.
func (b *breaker) leave(generation uint64, v verdict) {
	b.mu.Lock()
	defer b.unlock()
	switch {
	case b.generation != generation:
	case v == undecided:
		b.trial = false
	case b.state == Closed:
		if b.tooManyLocked(v) {
			b.openLocked(time.Now().Add(b.cfg.OpenFor), true)
		}
	case v == healthy:
		b.openedRemotely = false
		b.setStateLocked(Closed, true)
	default:
		b.openedRemotely = false
		b.openLocked(time.Now().Add(b.cfg.OpenFor), true)
	}
}

// tooManyLocked counts the result of an attempt while the breaker is closed, and reports whether
// the target has failed too often.
func (b *breaker) tooManyLocked(v verdict) bool {
	if b.consecutive++; v == healthy {
		b.consecutive = 0
	}
	if b.rate == nil {
		return b.consecutive >= b.cfg.Failures
	}
	if v == healthy {
		b.rate.RecordSuccess()
	} else {
		b.rate.RecordFailure()
	}
	return b.consecutive >= b.cfg.Failures || b.rate.IsOpen()
}

// openLocked opens the breaker or extends its open period, and resets the counts.
func (b *breaker) openLocked(until time.Time, local bool) {
	b.until = until
	b.resetLocked()
	b.setStateLocked(Open, local)
}

// setStateLocked changes the state. local is true if this instance decided the change, which is
// then published.
func (b *breaker) setStateLocked(to State, local bool) {
	if b.state == to {
		return
	}
	n := notification{change: Change{Target: b.target, From: b.state, To: to, At: time.Now()}}
	if local && to != HalfOpen {
		n.publish = &SharedState{Target: b.target, State: to}
		if to == Open {
			n.publish.Until = b.until
		}
	}
	b.pending = append(b.pending, n)
	b.state, b.trial = to, false
	b.generation++
}

// lock locks mu, and updates the breaker from the state that other instances have published for its
// target.
func (b *breaker) lock() {
	if b.cfg.Shared == nil {
		b.mu.Lock()
		return
	}
	s := b.cfg.Shared.Load(b.target)
	b.mu.Lock()
	switch {
	case s.State == Open && s.Until.After(time.Now()) && (b.state != Open || s.Until.After(b.until)):
		b.openedRemotely = true
		b.openLocked(s.Until, false)
	case s.State == Closed && b.openedRemotely:
		b.openedRemotely = false
		b.setStateLocked(Closed, false)
	}
}

// unlock unlocks mu, and reports any pending changes.
func (b *breaker) unlock() {
	mustNotify := len(b.pending) > 0 && !b.notifying
	b.notifying = b.notifying || mustNotify
	b.mu.Unlock()
	if mustNotify {
		b.notify()
	}
}

// notify reports all pending changes in order. The callbacks may make calls, and any resulting
// changes are reported afterwards.
func (b *breaker) notify() {
	for n, ok := b.nextNotification(); ok; n, ok = b.nextNotification() {
		if b.cfg.OnChange != nil {
			b.cfg.OnChange(n.change)
		}
		if b.cfg.Shared != nil && n.publish != nil {
			b.cfg.Shared.Publish(*n.publish)
		}
	}
}

func (b *breaker) nextNotification() (n notification, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.pending) == 0 {
		b.notifying = false
		return notification{}, false
	}
	n, b.pending = b.pending[0], b.pending[1:]
	return n, true
}

// now returns the state and, if it is Open, the end of the open period.
func (b *breaker) now() (State, time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.state != Open {
		return b.state, time.Time{}
	}
	return Open, b.until
}
