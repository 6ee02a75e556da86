// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
)

const (
	// passInterval is the time from the end of one full pass to the start of the next. firstPass is
	// the delay before the first pass.
	passInterval = 24 * time.Hour
	firstPass    = 10 * time.Minute
	// passPauseFactor is the pause during the periodic verification of all versions, as a multiple
	// of the time worked. It allows 3% of a core.
	passPauseFactor = 30
	// passVersions and walkAgents limit the versions and the agents that the scrubber's background
	// scans visit while they hold one view of the state machine.
	passVersions = 64
	walkAgents   = 100
	// passAgents is the max number of agents in one step of the verification of all versions.
	passAgents = 32
	// recentTime is the max age, in cluster time, of the versions that the scrubber queues for
	// verification when it scans for saves that it has missed. Older versions were already verified
	// before this node restarted, or by other nodes.
	recentTime = 3 * time.Minute
)

// walk is the state of an iteration over all agents.
type walk struct {
	running bool
	ended   time.Time
	// after is the last agent whose verification is complete. number is the version at which to
	// resume verifying the next agent, or 0 to start at its first version.
	after  hawser.AgentID
	number uint64
	// agents counts the agents up to after. skip is the number of further agents that were verified
	// before a restart.
	agents, skip uint64
	// began is the cluster's time at the start of the scan over all agents. It is needed because a
	// scan over a million agents takes longer than recentTime.
	began time.Time
}

func (w *walk) begin()            { *w = walk{running: true, ended: w.ended} }
func (w *walk) end(now time.Time) { *w = walk{ended: now} }

// isRecent reports whether a version was created shortly before the scan over all agents began.
// Later versions are queued for verification when they are applied.
func (w *walk) isRecent(created time.Time) bool {
	return created.After(w.began.Add(-recentTime)) && !created.After(w.began)
}

// queueRecent queues the heads of agents that saved recently. It covers the saves that OnApplied
// missed: those before the start, and those dropped when the queue was full.
func (s *Scrubber) queueRecent() {
	w := &s.recent
	room := s.queue.capacityLeft()
	if room == 0 {
		return
	}
	now := time.Now()
	err := s.view(func(v View) error {
		if w.began.IsZero() {
			w.began = v.Info().Time
		}
		ids, err := v.AgentsAfter(w.after, min(walkAgents, room))
		for _, id := range ids {
			a, err := v.Agent(id)
			if err != nil {
				return err
			}
			if a.Version != nil && w.isRecent(a.Version.CreatedAt) {
				s.queue.add(id, a.Version.Number, now)
			}
			w.after = id
		}
		if err == nil && len(ids) == 0 {
			w.end(now)
		}
		return err
	})
	if err != nil {
		w.end(now)
		s.handleError("scan for new versions", err)
	}
}

// passStep verifies the next versions, as one step of the periodic verification of all versions. A
// step covers as many agents as fit into stepTime, because pausing after a small agent would take
// longer than verifying it.
func (s *Scrubber) passStep(ctx context.Context, now time.Time) (done work) {
	w := &s.pass
	if !w.running {
		s.beginPass(now)
	}
	if w.skip == 0 && now.Sub(s.storedAt) >= positionInterval {
		s.storePosition(position{w.agents, w.number}, now)
	}
	err := s.view(func(v View) error {
		if w.skip > 0 {
			return w.skipVerified(v)
		}
		ids, err := v.AgentsAfter(w.after, passAgents)
		if err != nil {
			return err
		}
		if len(ids) == 0 {
			w.end(now)
			s.storePosition(position{}, now)
			s.cfg.Logger.Info("all stored versions were verified", "suspects", s.suspects.len())
		}
		for _, id := range ids {
			if err := s.passAgent(ctx, v, id, &done); err != nil || w.number != 0 || time.Since(now) >= stepTime {
				return err
			}
		}
		return nil
	})
	if err != nil {
		w.end(now)
		s.handleError("verify all versions", err)
	}
	return done
}

// passAgent verifies the next versions of one agent, and adds the cost of that work to done.
func (s *Scrubber) passAgent(ctx context.Context, v View, id hawser.AgentID, done *work) error {
	w := &s.pass
	seen, last := 0, uint64(0)
	next, waited, err := s.cfg.Gate.Verify(ctx, v, id, w.number, 0, func(found history.Verdict) bool {
		done.bytes += found.Bytes
		s.found(found)
		seen, last = seen+1, found.Version.Number
		return seen < passVersions
	})
	done.waited += waited
	switch {
	case err != nil:
	case next != 0:
		w.number = next
	case seen == passVersions:
		w.number = last + 1
	default:
		w.after, w.number = id, 0
		w.agents++
	}
	return err
}
