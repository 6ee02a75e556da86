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
// It uses failsafe-go only for the window that measures the failure rate, and implements the states
// itself. The library's half-open breaker cannot cancel a trial without a result. As a policy, the
// library also counts every non-failure as a success, including attempts that never started or that
// the caller canceled.
type breaker struct {
	cfg    *Config
	target string

	// mu guards the fields below. It is never held during a callback.
	mu    sync.Mutex
	state State
	// until is when an open breaker allows a trial attempt. trial is true while a half-open breaker
	// waits for the result of that attempt.
	until time.Time
	trial bool
	// openedRemotely is true if another instance opened the breaker and no local attempt has
	// decided its state since.
	theirs bool
	// generation counts the state changes. The result of an attempt from an earlier generation is
	// ignored.
	era    uint64
	inARow uint                               // consecutive failures while closed
	rate   circuitbreaker.CircuitBreaker[any] // failure rate while closed; may be nil
	// pending holds the changes that have not been reported yet. notifying is true while a
	// goroutine reports them.
	news    []news
	telling bool
}

// notification is a state change. If the change was decided locally, publish is the state to share
// with other instances.
type news struct {
	change  Change
	publish *SharedState
}

func newBreaker(cfg *Config, target string) *breaker {
	b := &breaker{cfg: cfg, target: target, state: Closed}
	b.forgetLocked()
	return b
}

// resetLocked resets the failure counts.
func (b *breaker) forgetLocked() {
	b.inARow = 0
	if b.cfg.Rate > 0 {
		b.rate = circuitbreaker.NewBuilder[any]().WithFailureRateThreshold(b.cfg.Rate, b.cfg.RateOf, b.cfg.RatePeriod).Build()
	}
}

// verdict classifies the result of an attempt for the breaker.
type verdict uint8

const (
	undecided verdict = iota
	well
	ill
)

// enter reports whether an attempt may start, and returns the current generation. Every admitted
// attempt must end with a call to leave.
func (b *breaker) enter() (era uint64, ok bool) {
	b.lock()
	defer b.unlock()
	if b.state == Open && !time.Now().Before(b.until) {
		b.becomeLocked(HalfOpen, true)
	}
	ok = b.state == Closed || b.state == HalfOpen && !b.trial
	b.trial = b.state == HalfOpen
	return b.era, ok
}

// refuses reports whether the breaker would certainly reject an attempt now.
func (b *breaker) refuses() bool {
	b.lock()
	defer b.unlock()
	return b.state == Open && time.Now().Before(b.until)
}

// leave records the result of an attempt that started in the given generation.
func (b *breaker) leave(era uint64, v verdict) {
	b.mu.Lock()
	defer b.unlock()
	switch {
	case b.era != era:
	case v == undecided:
		b.trial = false
	case b.state == Closed:
		if b.tooManyLocked(v) {
			b.openLocked(time.Now().Add(b.cfg.OpenFor), true)
		}
	case v == well:
		b.theirs = false
		b.becomeLocked(Closed, true)
	default:
		b.theirs = false
		b.openLocked(time.Now().Add(b.cfg.OpenFor), true)
	}
}

// tooManyLocked counts the result of an attempt while the breaker is closed, and reports whether
// the target has failed too often.
func (b *breaker) tooManyLocked(v verdict) bool {
	if b.inARow++; v == well {
		b.inARow = 0
	}
	if b.rate == nil {
		return b.inARow >= b.cfg.Failures
	}
	if v == well {
		b.rate.RecordSuccess()
	} else {
		b.rate.RecordFailure()
	}
	return b.inARow >= b.cfg.Failures || b.rate.IsOpen()
}

// openLocked opens the breaker or extends its open period, and resets the counts.
func (b *breaker) openLocked(until time.Time, mine bool) {
	b.until = until
	b.forgetLocked()
	b.becomeLocked(Open, mine)
}

// setStateLocked changes the state. local is true if this instance decided the change, which is
// then published.
func (b *breaker) becomeLocked(to State, mine bool) {
	if b.state == to {
		return
	}
	n := news{change: Change{Target: b.target, From: b.state, To: to, At: time.Now()}}
	if mine && to != HalfOpen {
		n.publish = &SharedState{Target: b.target, State: to}
		if to == Open {
			n.publish.Until = b.until
		}
	}
	b.news = append(b.news, n)
	b.state, b.trial = to, false
	b.era++
}

// lock locks mu, and applies the state that other instances have published.
func (b *breaker) lock() {
	if b.cfg.Shared == nil {
		b.mu.Lock()
		return
	}
	s := b.cfg.Shared.Load(b.target)
	b.mu.Lock()
	switch {
	case s.State == Open && s.Until.After(time.Now()) && (b.state != Open || s.Until.After(b.until)):
		b.theirs = true
		b.openLocked(s.Until, false)
	case s.State == Closed && b.theirs:
		b.theirs = false
		b.becomeLocked(Closed, false)
	}
}

// unlock unlocks mu, and reports any pending changes.
func (b *breaker) unlock() {
	mine := len(b.news) > 0 && !b.telling
	b.telling = b.telling || mine
	b.mu.Unlock()
	if mine {
		b.tell()
	}
}

// notify reports all pending changes in order. The callbacks may make calls, and any resulting
// changes are reported afterwards.
func (b *breaker) tell() {
	for n, ok := b.nextNews(); ok; n, ok = b.nextNews() {
		if b.cfg.OnChange != nil {
			b.cfg.OnChange(n.change)
		}
		if b.cfg.Shared != nil && n.publish != nil {
			b.cfg.Shared.Publish(*n.publish)
		}
	}
}

func (b *breaker) nextNews() (n news, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.news) == 0 {
		b.telling = false
		return news{}, false
	}
	n, b.news = b.news[0], b.news[1:]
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
