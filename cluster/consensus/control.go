// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import "github.com/hashicorp/raft"

// control reports leadership and configuration, all on this one goroutine.
func (r *Replica) control() {
	var seen reportedState
	for {
		select {
		case <-r.closing:
			r.report(&seen, Leadership{})
			return
		case <-r.wake:
			r.report(&seen, r.leadership())
		}
	}
}

// reportedState is the last state that the replica's owner was told.
type reportedState struct {
	leadership    Leadership
	configuration uint64
}

// leadership samples raft. Leader and term belong together: raft leaves the
// state Leader before it changes its term.
func (r *Replica) leadership() Leadership {
	instance := r.raft.Load()
	for {
		term := instance.CurrentTerm()
		leader := r.isLeading()
		if instance.CurrentTerm() == term {
			return Leadership{Term: term, Leader: leader}
		}
	}
}

// report tells what changed. A leadership that was lost and won again between
// two samples is told as lost and won: its term is another.
func (r *Replica) report(seen *reportedState, now Leadership) {
	was := seen.leadership
	if now != was && r.cfg.OnLeadership != nil {
		if was.Leader {
			r.cfg.OnLeadership(Leadership{Term: was.Term})
		}
		if now.Leader {
			r.cfg.OnLeadership(now)
		}
	}
	if now.Leader && now.Term != was.Term {
		r.trans.peers.reset()
	}
	seen.leadership = now
	if conf := r.Configuration(); conf.Index != seen.configuration {
		seen.configuration = conf.Index
		if r.cfg.OnConfiguration != nil {
			r.cfg.OnConfiguration(conf)
		}
	}
}

// isLeading reports whether raft leads and the replica takes part.
func (r *Replica) isLeading() bool {
	instance := r.raft.Load()
	return instance != nil && instance.State() == raft.Leader && r.failStop.Err() == nil
}
