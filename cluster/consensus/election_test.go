// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	hawser "github.com/hawserdb/hawser"
)

// Claim: a follower that campaigns wins immediately, long before raft's election timeout, even if
// the leader is alive.
func TestCampaign_WinsAtOnce(t *testing.T) {
	g := newGroup(t, 3, func(c *Config) { c.Timeouts.Heartbeat, c.Timeouts.Lease = time.Minute, time.Minute })
	first := g.leader() // after a bootstrap, the first election also starts without a timeout
	if first != g.members["n1"] {
		t.Fatalf("%s leads, not the founder", first.id)
	}
	g.propose(first, 3, 10)
	g.same(first)
	second := g.members["n2"]
	term, campaigned := second.replica.Term(), time.Now()
	if err := second.replica.Campaign(t.Context(), term); err != nil {
		t.Fatal(err)
	}
	if l := g.leader("n1"); l != second {
		t.Fatalf("%s leads", l.id)
	}
	g.propose(second, 3, 10)
	g.same(second)
	s := second.replica.ElectionState()
	lastTerm, lastIndex := second.replica.LastEntry()
	if s.Leader != "n2" || !s.Leads || s.Candidate || s.Term <= term || lastIndex != second.replica.LastIndex() || lastTerm != s.Term {
		t.Errorf("standing %+v", s)
	}
	if s := g.members["n3"].replica.ElectionState(); s.Leader != "n2" || s.Leads || s.Contact.Before(campaigned) {
		t.Errorf("standing of a follower %+v", s)
	}
}

// Claim: Campaign fails on a leader, a standby, a non-member, a node in another term and a stopped
// node. The leader and the term do not change.
func TestCampaign_Refuses(t *testing.T) {
	g := newGroup(t, 3, passive)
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
	synctest.Test(t, func(t *testing.T) {
		trans := &transport{consumer: make(chan raft.RPC), stopping: make(chan struct{})}
		r := &Replica{trans: trans}
		begin := time.Now()
		err := r.sendToSelf(t.Context(), nil)
		if took := time.Since(begin); err == nil || took != campaignTimeout {
			t.Fatalf("%v after %v", err, took)
		}
		synctest.Wait()
		select {
		case rpc := <-trans.consumer:
			t.Fatalf("raft got %v after all", rpc.Command)
		default:
		}
	})
}

// A voter that is fetching a checkpoint accepts no entries. Repeated transfers to it fail
// harmlessly: writes continue in this term, and when the same replica is the leader again.
func TestReplica_TransferToAVoterThatFetches(t *testing.T) {
	g := newGroup(t, 3, smallRetention)
	a := g.leader()
	b := g.follower(a)
	g.stop(b.id)
	g.propose(a, 40, 1000)
	if err := a.replica.Snapshot(); err != nil {
		t.Fatal(err)
	}
	g.start(b.id)
	for range 3 {
		if err := a.replica.Transfer(t.Context(), b.id); !errors.Is(err, hawser.ErrUnavailable) {
			t.Fatalf("transfer to %s, which fetches its state: %v, want ErrUnavailable", b.id, err)
		}
		g.propose(a, 1, 10)
	}
	if err := a.replica.Transfer(t.Context(), ""); err != nil {
		t.Fatalf("transfer to whoever follows best: %v", err)
	}
	c := g.leader(a.id)
	if c == b {
		t.Fatalf("%s leads, which fetches its state", b.id)
	}
	g.same(c) // c has the complete log
	eventually(t, a.id+" leads again", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_ = g.leader().replica.Transfer(ctx, a.id)
		return a.replica.IsLeader()
	})
	g.propose(a, 3, 10)
	g.same(a)
}

// stalledStreams is a stream layer that stops reading while its field still is set. It simulates a
// paused process.
type stalledStreams struct {
	raft.StreamLayer
	still *atomic.Bool
}

func (s stalledStreams) Accept() (net.Conn, error) {
	c, err := s.StreamLayer.Accept()
	return stalledConn{c, s.still}, err
}

type stalledConn struct {
	net.Conn
	still *atomic.Bool
}

func (c stalledConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	for c.still.Load() {
		time.Sleep(time.Millisecond)
	}
	return n, err
}

// Claim: a transfer to a stalled voter fails, and writes continue: during the stall, after the
// voter finally reads the TimeoutNow request, and when the same replica is the leader again.
func TestReplica_TransferToStalledVoter(t *testing.T) {
	still := map[string]*atomic.Bool{"n1": {}, "n2": {}, "n3": {}}
	g := newGroup(t, 3, func(c *Config) { c.Streams = stalledStreams{c.Streams, still[c.ID]} })
	a := g.leader()
	b := g.follower(a)
	g.propose(a, 3, 10)
	g.same(a)
	still[b.id].Store(true)
	defer still[b.id].Store(false) // a stalled replica cannot be closed
	for range 2 {
		if err := a.replica.Transfer(t.Context(), b.id); !errors.Is(err, hawser.ErrUnavailable) {
			t.Fatalf("transfer to %s, which stands still: %v, want ErrUnavailable", b.id, err)
		}
		g.propose(a, 1, 10)
	}
	still[b.id].Store(false)
	eventually(t, "a save is applied while "+a.id+" leads again", func() bool {
		if !a.replica.IsLeader() {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			_ = g.leader().replica.Transfer(ctx, a.id)
			return false
		}
		g.seq++
		before := a.count()
		if a.replica.Propose(command(t, "a", g.seq, 10)) != nil {
			return false
		}
		for end := time.Now().Add(5 * time.Second); a.replica.IsLeader() && a.count() == before && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}
		return a.count() > before
	})
	g.same(a)
}

// One voter was down while another voter was replaced, so it does not know the new voter. When the
// leader fails, the returning voter and the new voter form the surviving quorum.
func TestReplica_VotesForAVoterThatItNeverHeardOf(t *testing.T) {
	g := newGroup(t, 3, nil)
	leader := g.leader()
	away := g.follower(leader)
	var replaced string
	for id, m := range g.members {
		if m != leader && m != away {
			replaced = id
		}
	}
	g.stop(away.id)
	g.start("n4")
	change := func(what string, f func() error) {
		t.Helper()
		eventually(t, what, func() bool { return f() == nil })
	}
	change("n4 is added", func() error { return leader.replica.AddStandby(t.Context(), "n4") })
	change("n4 votes", func() error { return leader.replica.Promote(t.Context(), "n4", 0) })
	change(replaced+" is removed", func() error { return leader.replica.Remove(t.Context(), replaced, 0) })
	g.stop(replaced)
	g.propose(leader, 3, 10)
	eventually(t, "n4 has the log", func() bool { return g.members["n4"].replica.LastIndex() == leader.replica.LastIndex() })
	g.stop(leader.id)
	g.start(away.id)
	next := g.leader()
	if next.id != "n4" {
		t.Fatalf("%s leads, whose log is old", next.id)
	}
	g.propose(next, 3, 10)
	g.same(next)
}
