// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	hawser "github.com/hawserdb/hawser"
)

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
	g.same(c) // whose log is whole
	eventually(t, a.id+" leads again", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_ = g.leader().replica.Transfer(ctx, a.id)
		return a.replica.IsLeader()
	})
	g.propose(a, 3, 10)
	g.same(a)
}

// stalledStreams reads nothing while still is set, like a stopped process.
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
	defer still[b.id].Store(false) // or it could not be closed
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

// A voter was down while another one was replaced, and does not know the new one. When the leader
// fails, these two form the surviving quorum.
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
