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
	// extendedHangLimit is the hang limit in cases where a takeover could do harm or could repeat
	// itself.
	firstPatience = watchdog.Long
	// maxDoublings caps the extended limit at about a week.
	maxDoublings = 10
	// repeatedSteps is the number of steps that a new owner may need to reach the step that the
	// previous owner did not finish.
	repeatedSteps = 3
)

// hangDetector decides how long a step may run without progress if the program sets no limit. A
// slow step looks like a hang, so a repeated step gets much more time, and the limit doubles with
// each owner that saves nothing. Every slow step therefore finishes eventually. statusTracker.mu
// guards all fields.
type habit struct {
	// longest is the longest period without progress after which a step of this process continued
	// normally. longestCall is the same for periods during effects and saves, and raises the limit
	// only for those.
	longest, longestCall time.Duration
	// extended is the limit during effects and saves, and until another warmupSteps steps are
	// saved.
	patient time.Duration
	untried int
	// failedOwnerships counts the ownerships of this process since it last saved a complete step.
	fruitless uint64
}

func (h *habit) limit(inCall bool) time.Duration {
	switch {
	case inCall:
		return max(h.patient, watchdog.Limit(max(h.longest, h.longestCall)))
	case h.untried > 0:
		return max(h.patient, watchdog.Limit(h.longest))
	}
	return watchdog.Limit(h.longest)
}

// begin records a new ownership under epoch. saved is the epoch under which the newest version was
// saved.
func (h *habit) begin(epoch, saved uint64) {
	h.patient, h.untried = firstPatience, 1
	if epoch > 1 {
		h.untried = repeatedSteps
	}
	doublings := h.fruitless // the epochs do not count owners that saved only in the middle of a step
	if epoch > saved {
		doublings = max(doublings, epoch-saved-1)
	}
	h.patient <<= min(doublings, maxDoublings)
	h.fruitless++
}

// stepSaved records a save that contains a complete step.
func (h *habit) stepSaved() { h.untried, h.fruitless = max(h.untried-1, 0), 0 }

// allowedLocked returns how long the step may currently run without progress.
func (v *vitals) allowedLocked() time.Duration {
	if v.habit == nil {
		return v.patience
	}
	return max(v.patience, v.habit.limit(v.inCallLocked()))
}

// learnLocked records the length of a period without progress that ended normally. It ignores a
// period that the step announced or that ended with the loss of the claim, because those do not
// predict the next one.
func (v *vitals) learnLocked() {
	if v.habit != nil && v.patience <= v.limit && v.waiting.IsZero() && !v.began.IsZero() && (v.claim == nil || v.claim.Err() == nil) {
		longest := &v.habit.longest
		if v.inCallLocked() {
			longest = &v.habit.longestCall
		}
		*longest = max(*longest, time.Since(v.gotOn))
	}
}

// adjust applies change to the hang detector, if the agent has one.
func (v *vitals) adjust(change func(*habit)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.habit != nil {
		change(v.habit)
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
		for pause := r.cfg.Grace; async.Sleep(ctx, pause); pause = reportEvery {
			r.standIn(ctx)
		}
	})
	return func() {
		cancel()
		task.Wait()
	}
}

// reportWhileUnowned claims the agent only to report the hung step, and holds the claim while no
// other process wants it.
func (r *runner[S]) standIn(ctx context.Context) {
	a := r.client.Agent(r.cfg.Name)
	if h, err := a.Owner(ctx); err != nil || len(h.Holders)+h.Waiting > 0 {
		return
	}
	var reporter client.Reporter
	claim, err := a.Claim(ctx, client.TTL(r.cfg.TTL), client.NoWait(), client.Reports(&reporter))
	if err != nil {
		return
	}
	defer giveBack(ctx, claim)
	for {
		s := r.vitals.own()
		problem := strings.TrimSuffix("a step goes on although its claim was lost; "+s.Problem, "; ")
		reporter.Set(hawser.HealthReport{Steps: s.Steps, Problem: problem})
		if !wait(ctx, claim, time.After(reportEvery)) {
			return
		}
		if h, err := a.Owner(ctx); err == nil && h.Waiting > 0 {
			return
		}
	}
}
