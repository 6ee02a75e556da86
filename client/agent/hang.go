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
	// firstPatience is the limit for a silence where a takeover may do harm or repeat itself.
	firstPatience = watchdog.Long
	// maxDoublings bounds that limit at about a week.
	maxDoublings = 10
	// repeatedSteps is how many steps of a later owner may lead up to the step that the owner
	// before did not finish.
	repeatedSteps = 3
)

// habit decides how long a step may be silent if the program has set no limit. A long silent
// step and a hang look alike, so the repetition of a step gets much more time, and more with each
// owner that saves nothing. Thus every step finishes. The mutex of vitals guards a habit.
type habit struct {
	// longest is the longest silence of this process that has ended well.
	// longestCall is the same during effects and saves, and does not raise the limit outside of them.
	longest, longestCall time.Duration
	// patient is the limit until untried more steps are saved, and during effects and saves.
	patient time.Duration
	untried int
	// fruitless counts the ownerships of this process since it has saved a whole step.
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

// begin notes a new ownership, and the epoch under which the newest version was saved.
func (h *habit) begin(epoch, saved uint64) {
	h.patient, h.untried = firstPatience, 1
	if epoch > 1 {
		h.untried = repeatedSteps
	}
	doublings := h.fruitless // the epochs miss owners that saved only in the middle of a step
	if epoch > saved {
		doublings = max(doublings, epoch-saved-1)
	}
	h.patient <<= min(doublings, maxDoublings)
	h.fruitless++
}

// stepSaved notes a save that holds a whole step.
func (h *habit) stepSaved() { h.untried, h.fruitless = max(h.untried-1, 0), 0 }

// allowedLocked returns how long the present silence of the step may last.
func (v *vitals) allowedLocked() time.Duration {
	if v.habit == nil {
		return v.patience
	}
	return max(v.patience, v.habit.limit(v.inCallLocked()))
}

// learnLocked notes that a silence has ended well. A silence that the step has announced, or that
// the loss of the agent has ended, says nothing about the next one.
func (v *vitals) learnLocked() {
	if v.habit != nil && v.patience <= v.limit && v.waiting.IsZero() && !v.began.IsZero() && (v.claim == nil || v.claim.Err() == nil) {
		longest := &v.habit.longest
		if v.inCallLocked() {
			longest = &v.habit.longestCall
		}
		*longest = max(*longest, time.Since(v.gotOn))
	}
}

// adjust changes the habit, if the agent is judged by one.
func (v *vitals) adjust(change func(*habit)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.habit != nil {
		change(v.habit)
	}
}

// keepListed keeps the agent in the cluster's lists if its step goes on after the claim was lost.
// Without that, an agent that hangs through an outage has no owner, and nobody reports on it.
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

// standIn owns the agent while nobody else wants it, only to report what is wrong.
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
