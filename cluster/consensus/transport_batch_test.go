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

// uniformLog is a receiver whose log has entries of one term and size, up to the index last.
type uniformLog struct {
	fakeReceiver
	last, entryTerm uint64
	size            int
}

func (l *uniformLog) Entry(index uint64) *raft.Log {
	if index > l.last {
		return nil
	}
	return &raft.Log{Index: index, Term: l.entryTerm, Data: make([]byte, l.size-entryOverhead)}
}

// Claim: an extended request has consecutive, committed entries, and stays within every limit.
func TestTransport_BoundsExtendedBatches(t *testing.T) {
	const previous = 100
	for name, c := range map[string]struct {
		log       uniformLog
		committed uint64
		batchTime time.Duration
		want      int
	}{
		"small entries": {uniformLog{last: 900, size: 200}, 900, time.Hour, maxBatchEntries},
		"large entries": {uniformLog{last: 900, size: maxBatchBytes / 32}, 900, time.Hour, 32},
		"slow link":     {uniformLog{last: 900, size: initialRate / 128}, 900, time.Second / 2, 64},
		"uncommitted":   {uniformLog{last: 900, size: 200}, previous + 20, time.Hour, 20},
		"missing entry": {uniformLog{last: previous + 30, size: 200}, 900, time.Hour, 30},
		"later leader":  {uniformLog{last: 900, size: 200, entryTerm: 4}, 900, time.Hour, raftBatchEntries},
	} {
		args := raft.AppendEntriesRequest{Term: 3, PrevLogEntry: previous, LeaderCommitIndex: c.committed}
		for i := range uint64(raftBatchEntries) {
			args.Entries = append(args.Entries, c.log.Entry(previous+1+i))
		}
		tr := &transport{streams: &streams{}, receiver: &c.log, batchTime: c.batchTime}
		tr.extendBatch("n2", &args)
		if n := len(args.Entries); n != c.want || args.Entries[n-1].Index != previous+uint64(n) {
			t.Errorf("%s: %d entries up to index %d, want %d entries", name, n, args.Entries[n-1].Index, c.want)
		}
	}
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
