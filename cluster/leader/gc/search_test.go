// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
)

// dueStore is a fake view of numbered agents. The field due maps an agent's number to the time from
// which that agent has work for the janitor.
type dueStore struct {
	view

	agents  int
	due     map[int]time.Time
	events  []hawser.Event // one event per revision
	trimmed hawser.Revision
	stamp   uint64
	reads   int
}

func (s *dueStore) Info() fsm.Info         { return fsm.Info{Revision: hawser.Revision(len(s.events))} }
func (s *dueStore) RetentionStamp() uint64 { return s.stamp }

func (s *dueStore) EventBounds() (trimmed, newest hawser.Revision, count uint64) {
	return s.trimmed, s.Info().Revision, 0
}

func (s *dueStore) Events(after hawser.Revision, limit int) ([]hawser.Event, error) {
	rest := s.events[max(after, s.trimmed):]
	return rest[:min(limit, len(rest))], nil
}

func (s *dueStore) change(agent int, due time.Time) {
	s.due[agent] = due
	s.events = append(s.events, hawser.Event{Name: dueQuery{}.agent(agent), Revision: s.Info().Revision + 1})
}

func (s *dueStore) isDue(agent int, now time.Time) bool {
	s.reads++
	at, ok := s.due[agent]
	return ok && !at.After(now)
}

type dueQuery struct{}

func (dueQuery) agent(n int) hawser.AgentID { return agentID(strconv.Itoa(n)) }

func (dueQuery) check(v view, id hawser.AgentID, now time.Time) (int, bool, error) {
	n, err := strconv.Atoi(id.Name)
	return n, v.(*dueStore).isDue(n, now), err
}

func (q dueQuery) scan(v view, after hawser.AgentID, now time.Time) (found []int, last hawser.AgentID, more bool, _ error) {
	s := v.(*dueStore)
	n, _ := strconv.Atoi(after.Name) // 0 for the first step
	for end := min(n+scanAgents, s.agents); n < end; {
		if n++; s.isDue(n, now) {
			found = append(found, n)
		}
	}
	return found, q.agent(n), n < s.agents, nil
}

// runPass runs one pass, checks that it finds exactly the due agents, and removes their work.
func (s *dueStore) runPass(t *testing.T, search *search[int, dueQuery], now time.Time) {
	t.Helper()
	if err := search.begin(s, now); err != nil {
		t.Fatal(err)
	}
	var got []int
	for search.running {
		found, _, err := search.next(s, now)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, found...)
	}
	want := slices.DeleteFunc(slices.Sorted(maps.Keys(s.due)), func(n int) bool { return s.due[n].After(now) })
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Fatalf("the pass at %v found %d agents, want %d", now, len(got), len(want))
	}
	for _, n := range got {
		delete(s.due, n)
	}
}

// Every pass of a search finds the same work as a scan of all agents would. This holds after single
// changes, bursts of changes, trimmed events and new policies, and as time passes.
func TestSearch_FindsAllDueWork(t *testing.T) {
	rng, now := rand.New(rand.NewPCG(1, 2)), time.Unix(0, 0)
	s := &dueStore{agents: manyAgents, due: map[int]time.Time{}}
	var search search[int, dueQuery]
	shortlisted := 0
	for range 400 {
		now = now.Add(passInterval)
		changes := rng.IntN(10)
		switch rng.IntN(100) {
		case 0:
			changes = manyAgents / 4
		case 1:
			s.stamp++
			s.due[1+rng.IntN(s.agents)] = now
		case 2:
			s.change(1+rng.IntN(s.agents), now)
			s.trimmed = s.Info().Revision
		}
		for range changes {
			s.change(1+rng.IntN(s.agents), now.Add(time.Duration(rng.IntN(200))*time.Minute))
		}
		if s.runPass(t, &search, now); !search.isFull {
			shortlisted++
		}
	}
	if shortlisted < 100 {
		t.Errorf("only %d passes used a shortlist", shortlisted)
	}
}

// If few agents change, a search that runs a pass every minute reads all agents at most twice in an
// hour.
func TestSearch_SkipsIdleAgents(t *testing.T) {
	s := &dueStore{agents: 10 * manyAgents, due: map[int]time.Time{}}
	var search search[int, dueQuery]
	for minute := range 60 {
		now := time.Unix(0, 0).Add(time.Duration(minute) * time.Minute)
		s.change(1+minute, now)
		s.runPass(t, &search, now)
	}
	if limit := 2*s.agents + 1000; s.reads > limit {
		t.Errorf("read %d agents, want at most %d", s.reads, limit)
	}
}
