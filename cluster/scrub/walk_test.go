// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"fmt"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
)

// aged is a view of many agents that all saved a minute before the first scan. Each scan advances
// its time by a minute.
type aged struct {
	View

	agents int
	saved  time.Time
	looks  *int
}

func (a aged) Info() fsm.Info {
	*a.looks++
	return fsm.Info{Time: a.saved.Add(time.Duration(*a.looks) * time.Minute)}
}

func (a aged) AgentsAfter(after hawser.AgentID, limit int) (ids []hawser.AgentID, _ error) {
	next := 0
	if !after.IsZero() {
		_, _ = fmt.Sscanf(after.Name, "a%d", &next)
		next++
	}
	for ; next < a.agents && len(ids) < limit; next++ {
		ids = append(ids, hawser.AgentID{Namespace: "default", Name: fmt.Sprintf("a%d", next)})
	}
	return ids, nil
}

func (a aged) Agent(id hawser.AgentID) (hawser.Agent, error) {
	return hawser.Agent{ID: id, Version: &hawser.Version{Number: 1, CreatedAt: a.saved}}, nil
}

func (a aged) Close() error { return nil }

// Claim: the scrubber finds every agent's versions that were saved shortly before it started,
// however long its scan over the agents takes.
func TestScrubber_QueuesRecentOfManyAgents(t *testing.T) {
	const agents = 10 * walkAgents
	looks, saved := 0, time.Now()
	s := New(Config{View: func() (View, error) { return aged{agents: agents, saved: saved, looks: &looks}, nil }})
	s.recent.begin()
	for s.recent.running {
		s.queueRecent()
	}
	if n := s.Stats().Pending; n != agents {
		t.Errorf("the newest versions of %d agents are verified soon, of %d", n, agents)
	}
}

// Claim: the scan for recent saves skips old versions. It also skips versions created after the
// scan began, which are queued anyway.
func TestWalk_IsRecent(t *testing.T) {
	w := walk{began: time.Now()}
	for age, want := range map[time.Duration]bool{recentTime: false, time.Minute: true, 0: true, -time.Second: false} {
		if got := w.isRecent(w.began.Add(-age)); got != want {
			t.Errorf("made %v before the look: recent is %v", age, got)
		}
	}
}
