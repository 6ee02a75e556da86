// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/client"
)

// Claim: by default, a step counts as hung if it shows no progress for far longer than earlier
// steps did. Each new owner gets more time for its first steps than the previous owner. Limits that
// the program sets explicitly apply unchanged.
func TestStatusTracker_DistinguishesHangFromLongWork(t *testing.T) {
	step := func(v *statusTracker, d time.Duration) {
		v.beginStep()
		time.Sleep(d)
		v.endStep(true)
	}
	effect := func(v *statusTracker, d time.Duration) {
		v.beginStep()
		done := v.Running()
		time.Sleep(d)
		done()
		v.endStep(true)
	}
	const never = 1000 * time.Hour
	for name, c := range map[string]struct {
		cfg    Config[int]
		before func(v *statusTracker)
		limit  time.Duration
		yields bool
	}{
		"after quick steps":       {before: func(v *statusTracker) { step(v, time.Second) }, limit: 20 * time.Second, yields: true},
		"after a long step":       {before: func(v *statusTracker) { step(v, time.Minute) }, limit: 4 * time.Minute, yields: true},
		"after an announced step": {before: func(v *statusTracker) { v.beginStep(); v.progress(time.Hour); time.Sleep(time.Minute); v.endStep(true) }, limit: 20 * time.Second, yields: true},
		"after a long wait": {before: func(v *statusTracker) {
			v.beginStep()
			v.pause("a message")
			time.Sleep(time.Hour)
			v.resume()
			v.endStep(true)
		}, limit: 20 * time.Second, yields: true},
		"the first step":                       {before: func(v *statusTracker) { v.detector.begin(1, 0) }, limit: 10 * time.Minute, yields: true},
		"after fruitless owners":               {before: func(v *statusTracker) { v.detector.begin(8, 5) }, limit: 40 * time.Minute, yields: true},
		"after saves within a step":            {before: func(v *statusTracker) { v.detector.begin(1, 0); v.detector.begin(3, 2) }, limit: 20 * time.Minute, yields: true},
		"after a whole step":                   {before: func(v *statusTracker) { v.detector.begin(1, 0); v.detector.stepSaved(); v.detector.begin(3, 2) }, limit: 10 * time.Minute, yields: true},
		"in a payment":                         {before: func(v *statusTracker) { v.detector.begin(1, 0); v.detector.warmupSteps = 0; v.Running() }, limit: 10 * time.Minute, yields: true},
		"in an effect after a long effect":     {before: func(v *statusTracker) { effect(v, 5*time.Minute); v.Running() }, limit: 20 * time.Minute, yields: true},
		"after a long effect":                  {before: func(v *statusTracker) { effect(v, 5*time.Minute) }, limit: 20 * time.Second, yields: true},
		"after BeginEffect in the step before": {before: func(v *statusTracker) { v.Begun("pay"); step(v, time.Minute) }, limit: 20 * time.Second, yields: true},
		"Failover in an effect":                {cfg: Config[int]{Failover: true}, before: func(v *statusTracker) { v.Running() }, limit: 20 * time.Second, yields: true},
		"StepLimit in an effect":               {cfg: Config[int]{StepLimit: time.Minute}, before: func(v *statusTracker) { v.Running() }, limit: time.Minute},
		"Failover":                             {cfg: Config[int]{Failover: true}, before: func(v *statusTracker) { step(v, time.Minute) }, limit: 20 * time.Second, yields: true},
		"StepLimit":                            {cfg: Config[int]{StepLimit: time.Minute}, limit: time.Minute},
		"Yield":                                {cfg: Config[int]{Yield: true}, limit: never, yields: true},
		"switched off":                         {cfg: Config[int]{StepLimit: -1}, limit: never},
	} {
		synctest.Test(t, func(t *testing.T) {
			if err := c.cfg.withDefaults(); err != nil {
				t.Fatal(err)
			}
			v, unregister := register(&c.cfg)
			unregister()
			v.record(Event{Kind: Restored})
			if c.before != nil {
				c.before(v)
			}
			v.beginStep()
			time.Sleep(c.limit)
			if s := v.snapshot(); s.Problem != "" || !s.Ready {
				t.Errorf("%s: at the limit: %+v", name, s)
			}
			time.Sleep(time.Second)
			s := v.snapshot()
			if (s.Problem == "") != (c.limit == never) || s.Ready == strings.Contains(s.Problem, "no progress") {
				t.Errorf("%s: after the limit: %+v", name, s)
			}
			if r, _ := v.report(); (r.Yield || c.cfg.Yield) != c.yields || strings.Contains(r.Problem, "seems to hang") != (v.detector != nil) {
				t.Errorf("%s: reports %+v", name, r)
			}
		})
	}
}

// Claim: a save in the middle of a step may take as long as a new owner's first step before it
// counts as a hang, because a save can take long on a slow connection.
func TestTurnSave_IsNoHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config[int]{Name: "slow"}
		if err := cfg.withDefaults(); err != nil {
			t.Fatal(err)
		}
		v, unregister := register(&cfg)
		unregister()
		v.detector.extended = extendedHangLimit
		over, end := context.WithCancel(t.Context())
		end()
		c, err := client.Dial(client.Config{}) // makes no call
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		// This ownership has a nil semaphore for saves, so every save blocks until its context
		// ends.
		owner := &ownership[int]{runner: &runner[int]{cfg: &cfg, client: c, tracker: v}, lock: &stateLock{}, ctx: over}
		turn := &Turn[int]{State: new(int), ownership: owner, record: &attemptRecord{}}
		v.beginStep()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _, _ = turn.Save(ctx) }()
		time.Sleep(extendedHangLimit)
		if problem := v.snapshot().Problem; problem != "" {
			t.Errorf("during the save: %s", problem)
		}
		cancel()
		synctest.Wait()
		if v.snapshot().Problem == "" {
			t.Error("a save that has failed counts as progress")
		}
	})
}
