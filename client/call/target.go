// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/failsafe-go/failsafe-go"
	"github.com/failsafe-go/failsafe-go/bulkhead"
	"github.com/failsafe-go/failsafe-go/ratelimiter"

	"github.com/hawserdb/hawser"
)

// State is the state of a target's circuit breaker.
type State string

// The states of a circuit breaker.
const (
	Closed   State = "closed"
	Open     State = "open"
	HalfOpen State = "half-open"
)

// Change describes a state change of a breaker. If another instance opened the breaker
// (Config.Shared), the change is reported at the next call to the target.
type Change struct {
	Target   string
	From, To State
	At       time.Time
}

// Target holds the state and counters of one target. The counters start when the policy begins to
// track the target.
type Target struct {
	Name  string
	State State
	// Until is when the next attempt is allowed. It is zero unless State is Open.
	Until time.Time
	// Calls counts all calls, and Failed counts the calls that ultimately failed. Refused counts
	// the failed calls that made no attempt. OverBudget counts the failed calls that were not
	// retried because the retry budget was used up.
	Calls, Failed, Refused, OverBudget uint64
	// Attempts counts all attempts, and Repeats counts the retries and hedges among them.
	Attempts, Repeats uint64
	// UnderWay is the number of calls in flight.
	UnderWay int64
	// Last is the time of the latest call.
	Last time.Time
}

// target holds the policy's state for one target.
type target struct {
	name     string
	cfg      *Config
	budget   *retryBudget
	hedge    failsafe.Policy[any] // nil without hedging
	last     time.Time            // guarded by the policy's mu
	inFlight atomic.Int64         // calls in flight; incremented under the policy's mu
	busy     atomic.Int64         // attempts that count against Config.Concurrent or wait for that limit; an attempt may outlive its call
	breaker  *breaker
	slots    bulkhead.Bulkhead[any]
	rate     ratelimiter.RateLimiter[any] // nil for no limit

	calls, failed, refused, overBudget, attempts, repeats atomic.Uint64
}

func (p *Policy) newTarget(name string) *target {
	cfg, ok := p.cfg.Targets[name]
	if !ok {
		cfg = p.cfg
	}
	t := &target{name: name, cfg: &cfg, budget: newRetryBudget(cfg.RetryShare), breaker: newBreaker(&cfg, name)}
	t.slots = bulkhead.New[any](cfg.Concurrent)
	if cfg.PerSecond > 0 {
		t.rate = ratelimiter.NewSmooth[any](cfg.PerSecond, time.Second)
	}
	if cfg.Hedge > 0 {
		t.hedge = newHedge(cfg.Hedge)
	}
	return t
}

// enter returns the target with the given name, and increments its number of calls in flight. It
// returns nil if the target is new, the policy already has MaxTargets targets, and none of them can
// be evicted.
func (p *Policy) enter(name string) *target {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.targets[name]
	if t == nil {
		if len(p.targets) >= p.cfg.MaxTargets && !p.evictLocked() {
			return nil
		}
		t = p.newTarget(name)
		p.targets[name] = t
	}
	t.last = time.Now()
	t.inFlight.Add(1)
	t.calls.Add(1)
	return t
}

// evictLocked evicts the least recently called target, and reports whether it found one. It skips
// targets with calls in flight or an open breaker, because evicting them would reset their limits.
func (p *Policy) evictLocked() bool {
	now := time.Now()
	var oldest *target
	for _, t := range p.targets {
		if t.inFlight.Load() > 0 || t.busy.Load() > 0 || oldest != nil && !t.last.Before(oldest.last) {
			continue
		}
		if _, until := t.breaker.now(); !until.After(now) {
			oldest = t
		}
	}
	if oldest == nil {
		return false
	}
	delete(p.targets, oldest.name)
	return true
}

// Targets returns the state of each tracked target, sorted by name.
func (p *Policy) Targets() []Target {
	p.mu.Lock()
	defer p.mu.Unlock()
	list := make([]Target, 0, len(p.targets))
	for _, t := range p.targets {
		list = append(list, t.snapshot())
	}
	slices.SortFunc(list, func(a, b Target) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// Report adds the breaker states to the metrics of a health report. Use it as agent.Config.Report,
// or call it from that function. The metric "breaker NAME" is 1 if the breaker is open, 0.5 if it
// is half open, and 0 if it is closed. A report holds at most hawser.MaxMetrics metrics, so closed
// breakers are added last.
func (p *Policy) Report(r *hawser.HealthReport) {
	values := map[State]float64{Open: 1, HalfOpen: 0.5}
	targets := p.Targets()
	slices.SortStableFunc(targets, func(a, b Target) int { return cmp.Compare(values[b.State], values[a.State]) })
	for _, t := range targets[:max(0, min(len(targets), hawser.MaxMetrics-len(r.Metrics)))] {
		name := "breaker " + t.Name
		name = strings.ToValidUTF8(name[:min(len(name), hawser.MaxMetricName)], "")
		r.Metrics = append(r.Metrics, hawser.Metric{Name: name, Value: values[t.State]})
	}
}

// snapshot returns the target's state. The caller must hold the policy's mu.
func (t *target) snapshot() Target {
	state, until := t.breaker.now()
	return Target{
		Name: t.name, State: state, Until: until, Calls: t.calls.Load(), Failed: t.failed.Load(), Refused: t.refused.Load(),
		OverBudget: t.overBudget.Load(), Attempts: t.attempts.Load(), Repeats: t.repeats.Load(), UnderWay: t.inFlight.Load(), Last: t.last,
	}
}
