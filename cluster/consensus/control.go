// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import "github.com/hashicorp/raft"

// control reports leadership and configuration changes from a single goroutine.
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

// reportedState is the state last reported to the replica's owner.
type reportedState struct {
	leadership    Leadership
	configuration uint64
}

// leadership returns raft's current role and term. The two are consistent, because raft leaves the
// Leader state before it changes its term.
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

// report calls the callbacks for changes since seen. If the leadership was lost and regained
// between two samples, the term differs, and report reports both the loss and the win.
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

// isLeading reports whether raft is the leader and the replica has not failed.
func (r *Replica) isLeading() bool {
	instance := r.raft.Load()
	return instance != nil && instance.State() == raft.Leader && r.failStop.Err() == nil
}
