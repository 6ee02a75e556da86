// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	hawser "github.com/hawserdb/hawser"
)

// Claim: a follower that campaigns wins immediately, long before raft's election timeout, even if
// the leader is alive.
func TestCampaign_WinsAtOnce(t *testing.T) {
	g := newGroup(t, 3, func(c *Config) { c.Timeouts.Heartbeat, c.Timeouts.Lease = time.Minute, time.Minute })
	first := g.leader() // the bootstrapping node did not wait for the timeout either
	if first != g.members["n1"] {
		t.Fatalf("%s leads, not the founder", first.id)
	}
	g.propose(first, 3, 10)
	g.same(first)
	second := g.members["n2"]
	term := second.replica.Term()
	if err := second.replica.Campaign(t.Context(), term); err != nil {
		t.Fatal(err)
	}
	if l := g.leader("n1"); l != second {
		t.Fatalf("%s leads", l.id)
	}
	g.propose(second, 3, 10)
	g.same(second)
	s := second.replica.Standing()
	lastTerm, lastIndex := second.replica.LastEntry()
	if s.Leader != "n2" || !s.Leads || s.Candidate || s.Term <= term || lastIndex != second.replica.LastIndex() || lastTerm != s.Term {
		t.Errorf("standing %+v", s)
	}
	if s := g.members["n3"].replica.Standing(); s.Leader != "n2" || s.Leads || time.Since(s.Contact) > 10*time.Second {
		t.Errorf("standing of a follower %+v", s)
	}
}

// Claim: Campaign fails on a leader, a standby, a non-member, a node in another term and a stopped
// node. The leader and the term do not change.
func TestCampaign_Refuses(t *testing.T) {
	g := newGroup(t, 3, nil)
	leader := g.leader()
	g.propose(leader, 1, 10)
	standby := g.start("n4")
	if err := leader.replica.AddStandby(t.Context(), "n4"); err != nil {
		t.Fatal(err)
	}
	g.same(leader)
	follower, term := g.follower(leader), leader.replica.Term()
	stranger := g.start("n5")
	for name, c := range map[string]struct {
		m    *member
		term uint64
	}{
		"leader": {leader, term}, "standby": {standby, term}, "stranger": {stranger, stranger.replica.Term()},
		"earlier term": {follower, term - 1}, "later term": {follower, term + 1},
	} {
		if err := c.m.replica.Campaign(t.Context(), c.term); !errors.Is(err, hawser.ErrRefused) {
			t.Errorf("%s: %v, want refused", name, err)
		}
	}
	_ = follower.replica.failStop.fail(errors.New("on purpose"))
	if err := follower.replica.Campaign(t.Context(), term); !errors.Is(err, hawser.ErrUnavailable) {
		t.Errorf("stopped: %v", err)
	}
	if !leader.replica.IsLeader() || leader.replica.Term() != term {
		t.Errorf("leads %v, term %d, want %d", leader.replica.IsLeader(), leader.replica.Term(), term)
	}
}

// Claim: a campaign that raft does not accept in time is never delivered, so it cannot depose a
// later leader.
func TestCampaign_NeverComesLate(t *testing.T) {
	trans := &transport{consumer: make(chan raft.RPC), stopping: make(chan struct{})}
	r := &Replica{trans: trans}
	begin := time.Now()
	err := r.sendToSelf(t.Context(), nil)
	if took := time.Since(begin); err == nil || took < campaignTimeout || took > 10*campaignTimeout {
		t.Fatalf("%v after %v", err, took)
	}
	select {
	case rpc := <-trans.consumer:
		t.Fatalf("raft got %v after all", rpc.Command)
	default:
	}
}
