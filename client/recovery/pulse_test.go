// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"testing"
	"time"
)

// Claim: an agent is idle only if the store shows that it is. It is not idle if it waits for a
// message or for ownership, runs steps without saving, or is unknown to the store. A gap in the
// reports restarts the idle period.
func TestPulse(t *testing.T) {
	owns := func(steps uint64) sign { return sign{told: true, holds: true, reports: true, steps: steps} }
	waits := func(steps uint64) sign { s := owns(steps); s.waits = true; return s }
	silent, lost, deserted := sign{}, sign{told: true}, sign{told: true, deserted: true}
	holds := sign{told: true, holds: true}
	healthy := owns(0)
	healthy.healthy = true
	for name, c := range map[string]struct {
		signs []sign // one per second
		idle  time.Duration
		well  bool
	}{
		"it does steps":                       {[]sign{owns(0), owns(1), owns(5), owns(6)}, 0, true},
		"it does none":                        {[]sign{owns(7), owns(7), owns(7), owns(7)}, 3 * time.Second, true},
		"it has never done one":               {[]sign{owns(0), owns(0), owns(0)}, 3 * time.Second, false},
		"it is healthy":                       {[]sign{healthy}, time.Second, true},
		"it waits":                            {[]sign{owns(7), waits(7), waits(7), waits(7)}, 0, true},
		"it has waited":                       {[]sign{owns(7), waits(7), waits(7), owns(7)}, time.Second, true},
		"the store is away":                   {[]sign{owns(7), owns(7), silent, silent, silent}, 0, true},
		"the store is back":                   {[]sign{owns(7), owns(7), owns(7), silent, owns(7)}, time.Second, true},
		"it does not report":                  {[]sign{holds, holds, holds}, 0, false},
		"it has lost the agent":               {[]sign{owns(7), lost, lost}, 2 * time.Second, true},
		"it has another name there":           {[]sign{lost, lost, lost}, 0, false},
		"it does not even ask for the agent":  {[]sign{deserted, deserted}, 2 * time.Second, false},
		"a new leader has not heard of it":    {[]sign{owns(7), owns(7), holds, owns(7), owns(7)}, 2 * time.Second, true},
		"it has lost the agent and got it":    {[]sign{owns(7), lost, lost, owns(8)}, 0, true},
		"it has lost the agent, the store is": {[]sign{owns(7), lost, lost, silent}, 0, true},
	} {
		p := &pulse{}
		e := Evidence{Instance: "a"}
		p.complete(&e)
		now := p.still
		for _, s := range c.signs {
			now = now.Add(time.Second)
			p.note(life{instance: "a"}, s, now)
			p.note(life{instance: "b"}, sign{told: true, holds: true, reports: true, healthy: true, steps: 99}, now)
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

// Claim: without a limit, an instance is stuck if it reports a suspected hang, even after it has
// lost the agent because of that. A limit set by the program or the supervisor keeps its meaning.
func TestPulse_Hang(t *testing.T) {
	reports := func(problem string) sign { return sign{told: true, holds: true, reports: true, problem: problem} }
	hangs := reports("a step shows no progress for 21s and seems to hang")
	for name, c := range map[string]struct {
		signs     []sign
		idleAfter time.Duration
		want      Failure
	}{
		"it hangs":                   {[]sign{hangs}, 0, Stuck},
		"another has taken over":     {[]sign{hangs, {told: true}}, 0, Stuck},
		"it goes on":                 {[]sign{hangs, reports("")}, 0, None},
		"the store is away":          {[]sign{hangs, {}}, 0, None},
		"the program has a limit":    {[]sign{reports("a step shows no progress for 21s")}, 0, None},
		"the supervisor has a limit": {[]sign{hangs}, time.Hour, None},
		"switched off":               {[]sign{hangs}, -1, None},
	} {
		p, e := &pulse{}, Evidence{Instance: "a"}
		p.complete(&e)
		for _, s := range c.signs {
			p.note(life{instance: "a"}, s, time.Now())
		}
		p.complete(&e)
		if got, _ := Classify(e, Limits{IdleAfter: c.idleAfter}); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
