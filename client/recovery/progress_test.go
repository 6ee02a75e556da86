// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"testing"
	"time"

	"github.com/hawserdb/hawser"
)

// Claim: an agent is idle only if the store shows that it is. It is not idle if it waits for a
// message or for ownership, runs steps without saving, or is unknown to the store. A gap in the
// reports restarts the idle period.
func TestProgressMonitor(t *testing.T) {
	owns := func(steps uint64) observation {
		return observation{answered: true, holds: true, reports: true, steps: steps}
	}
	waits := func(steps uint64) observation { s := owns(steps); s.waits = true; return s }
	silent, lost, deserted := observation{}, observation{answered: true}, observation{answered: true, unclaimed: true}
	holds := observation{answered: true, holds: true}
	healthy := owns(0)
	healthy.healthy = true
	for name, c := range map[string]struct {
		signs []observation // the results of successive polls, one per second
		idle  time.Duration
		well  bool
	}{
		"it does steps":                       {[]observation{owns(0), owns(1), owns(5), owns(6)}, 0, true},
		"it does none":                        {[]observation{owns(7), owns(7), owns(7), owns(7)}, 3 * time.Second, true},
		"it has never done one":               {[]observation{owns(0), owns(0), owns(0)}, 3 * time.Second, false},
		"it is healthy":                       {[]observation{healthy}, time.Second, true},
		"it waits":                            {[]observation{owns(7), waits(7), waits(7), waits(7)}, 0, true},
		"it has waited":                       {[]observation{owns(7), waits(7), waits(7), owns(7)}, time.Second, true},
		"the store is away":                   {[]observation{owns(7), owns(7), silent, silent, silent}, 0, true},
		"the store is back":                   {[]observation{owns(7), owns(7), owns(7), silent, owns(7)}, time.Second, true},
		"it does not report":                  {[]observation{holds, holds, holds}, 0, false},
		"it has lost the agent":               {[]observation{owns(7), lost, lost}, 2 * time.Second, true},
		"it has another name there":           {[]observation{lost, lost, lost}, 0, false},
		"it does not even ask for the agent":  {[]observation{deserted, deserted}, 2 * time.Second, false},
		"a new leader has not heard of it":    {[]observation{owns(7), owns(7), holds, owns(7), owns(7)}, 2 * time.Second, true},
		"it has lost the agent and got it":    {[]observation{owns(7), lost, lost, owns(8)}, 0, true},
		"it has lost the agent, the store is": {[]observation{owns(7), lost, lost, silent}, 0, true},
	} {
		p := &progressMonitor{}
		e := Evidence{Instance: "a"}
		p.complete(&e)
		now := p.idleSince
		for _, s := range c.signs {
			now = now.Add(time.Second)
			p.record(incarnation{instance: "a"}, s, now)
			p.record(incarnation{instance: "b"}, observation{answered: true, holds: true, reports: true, healthy: true, steps: 99}, now)
		}
		if p.complete(&e); e.Idle != c.idle || e.Well != c.well {
			t.Errorf("%s: idle for %v, well %t; want %v, %t", name, e.Idle, e.Well, c.idle, c.well)
		}
		other := Evidence{Instance: "b"}
		if p.complete(&other); other.Idle != 0 || other.Well {
			t.Errorf("%s: its successor has %+v", name, other)
		}
	}
}

// Claim: if no limit is set, an instance counts as stuck when it reports a suspected hang, even
// after the hang has cost it the agent. If the program or the supervisor sets a limit, that limit
// applies instead.
func TestProgressMonitor_Hang(t *testing.T) {
	reports := func(problem string) observation {
		return observation{answered: true, holds: true, reports: true, problem: problem}
	}
	hangs := reports("a step shows no progress for 21s and seems to hang")
	for name, c := range map[string]struct {
		signs     []observation
		idleAfter time.Duration
		want      Failure
	}{
		"it hangs":                   {[]observation{hangs}, 0, Stuck},
		"another has taken over":     {[]observation{hangs, {answered: true}}, 0, Stuck},
		"it goes on":                 {[]observation{hangs, reports("")}, 0, None},
		"the store is away":          {[]observation{hangs, {}}, 0, None},
		"the program has a limit":    {[]observation{reports("a step shows no progress for 21s")}, 0, None},
		"the supervisor has a limit": {[]observation{hangs}, time.Hour, None},
		"switched off":               {[]observation{hangs}, -1, None},
	} {
		p, e := &progressMonitor{}, Evidence{Instance: "a"}
		p.complete(&e)
		for _, s := range c.signs {
			p.record(incarnation{instance: "a"}, s, time.Now())
		}
		p.complete(&e)
		if got, _ := Classify(e, Limits{IdleAfter: c.idleAfter}); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// Claim: a process is stuck if it has lost its claim or its place in the queue, and does not ask for the
// agent again. A process that has released the agent is not stuck.
func TestProgressMonitor_Frozen(t *testing.T) {
	waits, absent := observation{answered: true, holds: true, reports: true, waits: true}, observation{answered: true}
	for name, c := range map[string]struct {
		before   observation
		claimEnd string
		after    observation
		seconds  int
		want     Failure
	}{
		"a frozen owner":         {absent, "expired", absent, 21, Stuck},
		"a frozen standby":       {waits, "", absent, 21, Stuck},
		"a short pause":          {waits, "expired", absent, 19, None},
		"it waits again":         {waits, "expired", waits, 60, None},
		"it released the agent":  {waits, "released", absent, 60, None},
		"it is starting":         {absent, "", observation{answered: true, unclaimed: true}, 60, None},
		"the agent has finished": {waits, "expired", observation{answered: true, over: true}, 60, None},
		"the store is down":      {waits, "expired", observation{}, 60, None},
	} {
		p, e, now := &progressMonitor{}, Evidence{Instance: "a", Well: true}, time.Now()
		p.complete(&e)
		p.record(p.incarnation, c.before, now)
		if c.claimEnd != "" {
			p.recordClaim(&hawser.Event{Kind: hawser.EventClaimEnded, Instance: "a", Reason: c.claimEnd})
		}
		p.recordClaim(&hawser.Event{Kind: hawser.EventClaimGranted, Instance: "b"})
		for range c.seconds {
			now = now.Add(time.Second)
			p.record(p.incarnation, c.after, now)
		}
		p.complete(&e)
		if got, _ := Classify(e, Limits{}); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
