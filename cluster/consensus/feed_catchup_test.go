// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

// distantStreams delays each response of one peer.
type distantStreams struct {
	raft.StreamLayer
	to    string
	delay time.Duration
}

func (s distantStreams) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	c, err := s.StreamLayer.Dial(to, timeout)
	if err != nil || string(to) != s.to {
		return c, err
	}
	return distantConn{c, s.delay}, nil
}

type distantConn struct {
	net.Conn
	delay time.Duration
}

func (c distantConn) Read(b []byte) (int, error) {
	time.Sleep(c.delay)
	return c.Conn.Read(b)
}

// Claim: a member with a long round trip catches up, although the others commit many entries during
// each of its round trips.
func TestReplica_CatchesUpDuringWrites(t *testing.T) {
	defer runtime.GC() // two collections empty the pools, whose compressors belong to the bubble
	defer runtime.GC()
	simnet.Test(t, func(t *testing.T, loopback *simnet.Host) {
		const roundTrip, perRoundTrip = 40 * time.Millisecond, 40
		g := newGroupOn(t, loopback, 2, func(c *Config) { c.Streams = distantStreams{c.Streams, "n3", roundTrip} })
		leader := g.leader()
		g.propose(leader, 500, 10)
		standby := g.start("n3")
		if err := leader.replica.AddStandby(t.Context(), standby.id); err != nil {
			t.Fatal(err)
		}
		for range 30 {
			g.propose(leader, perRoundTrip, 10)
			time.Sleep(roundTrip)
		}
		if lag := leader.count() - standby.count(); lag > 3*perRoundTrip {
			t.Errorf("the standby is %d entries behind", lag)
		}
		g.same(leader)
	})
}
