// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/watchdog"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// extendedHangLimit is the longer of the two hang limits. It applies during effects and saves,
	// because a takeover could do harm then. It also applies to a new owner's first steps, so that
	// a slow step does not cause endless takeovers.
	extendedHangLimit = watchdog.Long
	// maxDoublings limits how often extendedHangLimit is doubled, which caps the limit at about a
	// week.
	maxDoublings = 10
	// repeatedSteps is the number of steps that a new owner may have to repeat before it reaches
	// the step at which the previous owner hung.
	repeatedSteps = 3
)

// hangDetector decides how long a step may run without progress if the program sets no limit. A
// slow step looks like a hang, so a repeated step gets much more time, and the limit doubles with
// each owner that saves nothing. Every slow step therefore finishes eventually. statusTracker.mu
// guards all fields.
type hangDetector struct {
	// longest is the longest time that a step of this process has gone without progress and then
	// continued. longestCall is the longest such time during an effect or a save. longestCall
	// raises only the hang limit that applies during effects and saves.
	longest, longestCall time.Duration
	// extended is the hang limit during effects and saves. It also applies to all steps until
	// warmupSteps more steps have been saved.
	extended    time.Duration
	warmupSteps int
	// failedOwnerships counts how often this process has become the owner since it last saved a
	// complete step.
	failedOwnerships uint64
}

func (h *hangDetector) limit(inCall bool) time.Duration {
	switch {
	case inCall:
		return max(h.extended, watchdog.Limit(max(h.longest, h.longestCall)))
	case h.warmupSteps > 0:
		return max(h.extended, watchdog.Limit(h.longest))
	}
	return watchdog.Limit(h.longest)
}

// begin records that this process has become the agent's owner in the given epoch. The parameter
// saved is the epoch in which the agent's newest version was saved.
func (h *hangDetector) begin(epoch, saved uint64) {
	h.extended, h.warmupSteps = extendedHangLimit, 1
	if epoch > 1 {
		h.warmupSteps = repeatedSteps
	}
	doublings := h.failedOwnerships // the ownership epochs alone would not count earlier owners that saved in the middle of a step and then hung
	if epoch > saved {
		doublings = max(doublings, epoch-saved-1)
	}
	h.extended <<= min(doublings, maxDoublings)
	h.failedOwnerships++
}

// stepSaved records a save that contains a complete step.
func (h *hangDetector) stepSaved() { h.warmupSteps, h.failedOwnerships = max(h.warmupSteps-1, 0), 0 }

// allowedLocked returns how long the step may currently run without progress.
func (v *statusTracker) allowedLocked() time.Duration {
	if v.detector == nil {
		return v.timeout
	}
	return max(v.timeout, v.detector.limit(v.inCallLocked()))
}

// learnLocked records for how long the step went without progress before it continued, so that the
// hang limit can adapt. It ignores two kinds of periods, because they do not predict later ones: a
// period for which the step asked for more time with [Turn.Progress], and a period that ended with
// the loss of the claim.
func (v *statusTracker) learnLocked() {
	if v.detector != nil && v.timeout <= v.limit && v.waiting.IsZero() && !v.began.IsZero() && (v.claim == nil || v.claim.Err() == nil) {
		longest := &v.detector.longest
		if v.inCallLocked() {
			longest = &v.detector.longestCall
		}
		*longest = max(*longest, time.Since(v.lastProgress))
	}
}

// adjust applies change to the hang detector, if the agent has one.
func (v *statusTracker) adjust(change func(*hangDetector)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.detector != nil {
		change(v.detector)
	}
}

// keepListed keeps the agent in the cluster's health lists if its step continues after the claim
// was lost. Otherwise an agent that hangs through an outage would have no owner, and no process
// would report its health.
func (r *runner[S]) keepListed(ctx context.Context, lost *client.Claim) (stop func()) {
	if r.claim != nil || r.cfg.StepLimit < 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var task sync.WaitGroup
	task.Go(func() {
		wait(ctx, lost, nil)
		for pause := r.cfg.Grace; async.Sleep(ctx, pause); pause = reportInterval {
			r.reportWhileUnowned(ctx)
		}
	})
	return func() {
		cancel()
		task.Wait()
	}
}

// reportWhileUnowned claims the agent only to report the hung step. It holds the claim until
// another process wants the agent.
func (r *runner[S]) reportWhileUnowned(ctx context.Context) {
	a := r.client.Agent(r.cfg.Name)
	if h, err := a.Owner(ctx); err != nil || len(h.Holders)+h.Waiting > 0 {
		return
	}
	var reporter client.Reporter
	claim, err := a.Claim(ctx, client.TTL(r.cfg.TTL), client.NoWait(), client.Reports(&reporter))
	if err != nil {
		return
	}
	defer releaseClaim(ctx, claim)
	for {
		s := r.tracker.baseStatus()
		problem := strings.TrimSuffix("a step goes on although its claim was lost; "+s.Problem, "; ")
		reporter.Set(hawser.HealthReport{Steps: s.Steps, Problem: problem})
		if !wait(ctx, claim, time.After(reportInterval)) {
			return
		}
		if h, err := a.Owner(ctx); err == nil && h.Waiting > 0 {
			return
		}
	}
}

// inFlight counts the running effects and saves. While any of them runs, the step gets more time
// before it counts as hung. statusTracker.mu guards all fields.
type inFlight struct {
	effects, saves int
	// begun holds the effects that the current step began with BeginEffect.
	begun map[string]struct{}
}

func (v *statusTracker) inCallLocked() bool {
	return v.calls.effects+v.calls.saves+len(v.calls.begun) > 0
}

// track records that the step made progress, and calls change to update the counts of effects and
// saves in flight. If the step has extended its time limit with [Turn.Progress], that extension
// stays in force.
func (v *statusTracker) track(change func(*inFlight)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.learnLocked()
	v.lastProgress = time.Now()
	change(&v.calls)
}

// Running implements watchdog.Tracker.
func (v *statusTracker) Running() (done func()) {
	v.track(func(c *inFlight) { c.effects++ })
	return func() { v.track(func(c *inFlight) { c.effects-- }) }
}

// Begun implements watchdog.Tracker.
func (v *statusTracker) Begun(name string) {
	v.track(func(c *inFlight) {
		if c.begun == nil {
			c.begun = map[string]struct{}{}
		}
		c.begun[name] = struct{}{}
	})
}

// Finished implements watchdog.Tracker.
func (v *statusTracker) Finished(name string) { v.track(func(c *inFlight) { delete(c.begun, name) }) }

// saving records a save in the middle of a step, until done is called. A failed save does not count
// as progress.
func (v *statusTracker) saving() (done func()) {
	v.track(func(c *inFlight) { c.saves++ })
	return func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.calls.saves--
	}
}

// unlessEffects calls f and returns true if no effect is in flight. No effect begins while f runs.
func (v *statusTracker) unlessEffects(f func()) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.calls.effects > 0 {
		return false
	}
	f()
	return true
}

// hasBegunEffects reports whether the running step has begun an effect with BeginEffect, and not finished it.
func (v *statusTracker) hasBegunEffects() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.calls.begun) > 0
}

// hasEffects reports whether the function of an effect is running, or its result is being recorded.
func (v *statusTracker) hasEffects() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.calls.effects > 0
}
