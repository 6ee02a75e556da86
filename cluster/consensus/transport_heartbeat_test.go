// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

// Claim: the transport answers a heartbeat only if it has the replica's term, and only during a store
// operation, even one that begins after the heartbeat has arrived. Method: no raft takes the heartbeat.
func TestTransport_AnswersHeartbeatsDuringStalls(t *testing.T) {
	for name, c := range map[string]struct {
		term            uint64
		isStalled, want bool
	}{
		"the disk stalls": {term: 5, isStalled: true, want: true},
		"raft hangs":      {term: 5},
		"a newer term":    {term: 6, isStalled: true},
		"an older term":   {term: 4, isStalled: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tr := &transport{
					receiver: &fakeReceiver{term: 5}, heartbeatWait: time.Millisecond, stopping: make(chan struct{}),
					failStop: newFailStop(disk.OS, "", time.Minute, testLogger(t), func(error) {}),
				}
				defer close(tr.stopping)
				answers := make(chan raft.RPCResponse, 1)
				go tr.receiveHeartbeat(raft.RPC{Command: &raft.AppendEntriesRequest{Term: c.term}, RespChan: answers})
				time.Sleep(time.Second)
				if c.isStalled {
					_ = tr.failStop.do(halt.Log, "", "append", func() error { time.Sleep(time.Second); return nil })
				}
				if got := len(answers) == 1; got != c.want {
					t.Errorf("the heartbeat was answered: %v, want %v", got, c.want)
				}
			})
		})
	}
}

// Claim: while the disks of both followers stall, the leader keeps its term, commits nothing, and finds no
// successor.
func TestReplica_LeadsThroughStalledFollowers(t *testing.T) {
	defer runtime.GC() // two collections empty the pools, whose compressors belong to the bubble
	defer runtime.GC()
	simnet.Test(t, func(t *testing.T, loopback *simnet.Host) {
		var spared atomic.Value
		release := make(chan struct{})
		g := newGroupOn(t, loopback, 3, func(c *Config) {
			c.FS = hooked(func(call string, _ int) error {
				if id := spared.Load(); call == "sync" && id != nil && id != c.ID {
					<-release
				}
				return nil
			})
		})
		leader := g.leader()
		g.propose(leader, 1, 100)
		g.same(leader)
		r := leader.replica
		term, committed := r.Term(), r.CommitIndex()
		spared.Store(leader.id)
		if err := r.Propose(command(t, "stalled", 1, 100)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(fast.Heartbeat / 10)
		if to, err := r.Successor(t.Context(), "", nil); !errors.Is(err, hawser.ErrUnavailable) {
			t.Errorf("the successor is %q with error %v, want ErrUnavailable", to, err)
		}
		time.Sleep(7 * time.Second)
		if got := r.CommitIndex(); got != committed {
			t.Errorf("the commit index is %d, want %d", got, committed)
		}
		close(release)
		if !r.IsLeader() || r.Term() != term {
			t.Fatalf("the leader of term %d is now a %s in term %d", term, r.Stats().State, r.Term())
		}
		eventually(t, "the entry is applied", func() bool { return leader.count() == 2 })
		g.same(leader)
	})
}
