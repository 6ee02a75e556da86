// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
)

const (
	// manyAgents is the minimum number of agents at which a search keeps a shortlist of agents to
	// check, so that it need not scan all agents in every pass.
	manyAgents = 10_000
	// shortlistShare and maxShortlist limit the length of a search's shortlist of agents: to
	// 1/shortlistShare of all agents, and to maxShortlist agents. Reading a longer list would cost
	// about as much as a full scan.
	shortlistShare = 8
	maxShortlist   = 100_000
	// lookahead is the time for which a search's shortlist of agents stays valid. The shortlist
	// holds the agents whose work becomes due within that time.
	lookahead = time.Hour
	// eventPage is the number of events that a search reads at a time.
	eventPage = 1000
)

// query finds one kind of work, such as versions to remove. Work that is due at some time must also
// be due at all later times, unless the state changes.
type query[T any] interface {
	// scan returns the work that is due at now for the next agents after the given one.
	scan(v view, after hawser.AgentID, now time.Time) (found []T, last hawser.AgentID, more bool, err error)
	// check returns the work that is due at now for one agent, and reports whether there is any.
	check(v view, id hawser.AgentID, now time.Time) (T, bool, error)
	agent(work T) hawser.AgentID
}

// search finds due work in repeated passes. With few agents, or with changes to many of them, each
// pass scans all agents. Otherwise one scan per [lookahead] builds a shortlist of the agents whose
// work becomes due in that time. The passes in between read only the shortlist and the agents with
// new events, so their cost does not depend on the number of idle agents.
//
// A change without an event for the agent, such as a removed pin, takes effect at the next full scan.
// The zero value is ready to use.
type search[T any, Q query[T]] struct {
	query Q
	// cost describes the search's latest pass over the agents. generation is the state's generation
	// at the start of that pass, and stamp is the change counter of the retention policies at that
	// time.
	cost       scanCost
	generation hawser.Generation
	stamp      uint64
	// agents is the approximate number of agents that the latest full scan has visited.
	agents int
	// shortlist holds the agents that a pass checks instead of all agents, or is nil. until is the
	// cluster time at which the shortlist expires. If the last shortlist was too long to keep,
	// until is the earliest time at which to build another.
	shortlist map[hawser.AgentID]struct{}
	until     time.Time
	// isFull is set if the current pass scans all agents, and last is then the last agent scanned.
	// If the pass checks only the shortlist, left holds the agents that the pass has yet to check.
	isFull bool
	last   hawser.AgentID
	left   []hawser.AgentID
	// running is set while a pass over the agents is in progress.
	running bool
}

// interval returns the min time between the search's latest pass over the agents and its next pass.
func (s *search[T, Q]) interval(current hawser.Revision) time.Duration {
	if s.shortlist != nil {
		return passInterval
	}
	return s.cost.interval(current)
}

// limit returns the max number of agents on the search's shortlist.
func (s *search[T, Q]) limit() int { return min(s.agents/shortlistShare, maxShortlist) }

// remaining returns the approximate number of agents that the current pass has yet to check, in a
// cluster with total agents.
func (s *search[T, Q]) remaining(total uint64) uint64 {
	if !s.isFull {
		return uint64(len(s.left))
	}
	return total - min(total, uint64(s.agents)) //nolint:gosec // a count is not negative
}

// begin starts a pass, which checks either all agents or only those on the search's shortlist.
func (s *search[T, Q]) begin(v view, now time.Time) error {
	info, before := v.Info(), *s
	*s = search[T, Q]{
		cost: scanCost{revision: info.Revision}, generation: info.Generation, stamp: v.RetentionStamp(),
		agents: before.agents, until: before.until, isFull: true, running: true,
	}
	isQuiet := info.Revision-before.cost.revision <= hawser.Revision(s.limit()) //nolint:gosec // the limit is not negative
	isSame := s.generation == before.generation && s.stamp == before.stamp
	switch {
	case before.running || s.agents < manyAgents || !isQuiet:
		s.until = time.Time{}
	case !isSame || !now.Before(s.until):
		s.shortlist, s.until = map[hawser.AgentID]struct{}{}, now.Add(lookahead)
	case before.shortlist != nil:
		complete, err := addChanged(v, before.shortlist, before.cost.revision, s.limit())
		if err != nil {
			return err
		}
		if complete {
			s.shortlist, s.left, s.isFull = before.shortlist, slices.Collect(maps.Keys(before.shortlist)), false
			return nil
		}
	}
	s.agents = 0
	return nil
}

// addChanged adds to ids the agents that have events after the given revision. It returns false if
// some of those events were trimmed, or if ids would have more than limit elements.
func addChanged(v view, ids map[hawser.AgentID]struct{}, after hawser.Revision, limit int) (complete bool, err error) {
	if trimmed, _, _ := v.EventBounds(); trimmed > after {
		return false, nil
	}
	for len(ids) <= limit {
		events, err := v.Events(after, eventPage)
		if err != nil || len(events) == 0 {
			return err == nil, err
		}
		for i := range events {
			if id := events[i].Name; table.ValidAgent(id) {
				ids[id] = struct{}{}
			}
		}
		after = events[len(events)-1].Revision
	}
	return false, nil
}

// next checks the next few agents of the current pass. It returns the work that is due for them,
// and reports whether the pass has more agents to check.
func (s *search[T, Q]) next(v view, now time.Time) (found []T, more bool, err error) {
	began := time.Now()
	if s.isFull {
		found, more, err = s.scanNext(v, now)
	} else {
		found, err = s.checkNext(v, now)
		more = len(s.left) > 0
	}
	s.cost.took += time.Since(began)
	s.running = more || err != nil
	return found, more, err
}

// scanNext continues the scan over all agents.
func (s *search[T, Q]) scanNext(v view, now time.Time) (found []T, more bool, err error) {
	at := now
	if s.shortlist != nil && s.until.After(now) {
		at = s.until
	}
	soon, last, more, err := s.query.scan(v, s.last, at)
	if err != nil {
		return nil, false, err
	}
	if s.shortlist == nil {
		s.last, s.agents = last, s.agents+scanAgents
		return soon, more, nil
	}
	for _, work := range soon {
		id := s.query.agent(work)
		s.shortlist[id] = struct{}{}
		if work, isDue, err := s.query.check(v, id, now); err != nil {
			return nil, false, err
		} else if isDue {
			found = append(found, work)
		}
	}
	if len(s.shortlist) > maxShortlist {
		s.shortlist = nil
	}
	s.last, s.agents = last, s.agents+scanAgents
	return found, more, nil
}

// checkNext checks the next agents on the search's shortlist. It removes an agent from the
// shortlist if none of its work becomes due before the shortlist expires.
func (s *search[T, Q]) checkNext(v view, now time.Time) (found []T, err error) {
	n := min(len(s.left), scanAgents)
	for _, id := range s.left[:n] {
		work, isDue, err := s.query.check(v, id, now)
		isListed := isDue
		if err == nil && !isDue {
			_, isListed, err = s.query.check(v, id, s.until)
		}
		switch {
		case err != nil:
			return nil, err
		case isDue:
			found = append(found, work)
		case !isListed:
			delete(s.shortlist, id)
		}
	}
	s.left = s.left[n:]
	return found, nil
}

// pruneQuery finds the versions that retention does not keep.
type pruneQuery struct{}

func (pruneQuery) scan(v view, after hawser.AgentID, now time.Time) ([]history.Prunable, hawser.AgentID, bool, error) {
	return v.PruneScan(after, scanAgents, now)
}

func (pruneQuery) check(v view, id hawser.AgentID, now time.Time) (history.Prunable, bool, error) {
	p, err := v.Prunable(id, now)
	if errors.Is(err, hawser.ErrNotFound) {
		return p, false, nil
	}
	return p, p.Versions > 0, err
}

func (pruneQuery) agent(p history.Prunable) hawser.AgentID { return p.Agent }

// expiryQuery finds the agents that have been idle for longer than their policy allows.
type expiryQuery struct{}

func (expiryQuery) scan(v view, after hawser.AgentID, now time.Time) ([]history.Expire, hawser.AgentID, bool, error) {
	return v.Expired(after, scanAgents, now)
}

func (expiryQuery) check(v view, id hawser.AgentID, now time.Time) (history.Expire, bool, error) {
	return v.Expiry(id, now)
}

func (expiryQuery) agent(e history.Expire) hawser.AgentID { return e.Agent }
