// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"bytes"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/telemetry/logging"
)

var abc = raft.Configuration{Servers: []raft.Server{{ID: "A", Address: "A"}, {ID: "B", Address: "B"}, {ID: "C", Address: "C"}}}

// script drives member A by hand, as leader C and as the older leader B.
type script struct {
	t    testing.TB
	from raft.Transport
}

func header(id string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: 3, ID: []byte(id), Addr: []byte(id)}
}

// stale leaves B's uncommitted entries [2, to] of term 2 on A.
func (s *script) stale(to uint64) {
	s.t.Helper()
	var logs []*raft.Log
	for i := uint64(2); i <= to; i++ {
		logs = append(logs, sealed(raft.Log{Index: i, Term: 2, Type: raft.LogCommand, Data: []byte("stale")}))
	}
	req := &raft.AppendEntriesRequest{RPCHeader: header("B"), Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, Entries: logs}
	var resp raft.AppendEntriesResponse
	if err := s.from.AppendEntries("A", "A", req, &resp); err != nil || !resp.Success {
		s.t.Fatalf("stale entries: %v, success %v", err, resp.Success)
	}
}

// install sends C's snapshot to A.
func (s *script) install(meta *raft.SnapshotMeta, data []byte) error {
	req := &raft.InstallSnapshotRequest{
		RPCHeader: header("C"), SnapshotVersion: meta.Version, Term: 3, LastLogIndex: meta.Index, LastLogTerm: meta.Term,
		Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex, Size: int64(len(data)),
	}
	var resp raft.InstallSnapshotResponse
	if err := s.from.InstallSnapshot("A", "A", req, &resp, bytes.NewReader(data)); err != nil {
		return err
	}
	if !resp.Success {
		return errors.New("not installed")
	}
	return nil
}

// next sends C's entry index, which follows one of term 3, and commits it.
func (s *script) next(index uint64) bool {
	entry := sealed(raft.Log{Index: index, Term: 3, Type: raft.LogCommand, Data: command(s.t, "a", index, 10)})
	req := &raft.AppendEntriesRequest{
		RPCHeader: header("C"), Term: 3, PrevLogEntry: index - 1, PrevLogTerm: 3, Entries: []*raft.Log{entry}, LeaderCommitIndex: index,
	}
	var resp raft.AppendEntriesResponse
	return s.from.AppendEntries("A", "A", req, &resp) == nil && resp.Success
}

// passive configures a replica that never starts an election.
func passive(c *Config) {
	c.Timeouts.Heartbeat, c.Timeouts.Lease = time.Minute, time.Minute
}

// This reproduces raft#697 on raft's own stores: a follower with uncommitted entries at or after
// the snapshot's index keeps rejecting the entries after the snapshot.
// TestAdopt_SurvivesAKillAtEveryStep shows that a Replica accepts them.
func TestReplica_SnapshotLivelockOfPlainRaft(t *testing.T) {
	for name, to := range map[string]uint64{"stale past it": 9, "stale up to it": 5} {
		t.Run(name, func(t *testing.T) {
			h := newHub()
			a := newPlainTransport(t, h, "A")
			conf := raft.DefaultConfig()
			conf.HeartbeatTimeout, conf.ElectionTimeout = time.Minute, time.Minute
			conf.LocalID, conf.Logger = "A", logging.HCLog(testLogger(t).Handler())
			store, snaps := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
			if err := raft.BootstrapCluster(conf, store, store, snaps, a, abc); err != nil {
				t.Fatal(err)
			}
			r, err := raft.NewRaft(conf, &listFSM{}, store, store, snaps, a)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Shutdown()
			s := &script{t, newPlainTransport(t, h, "C")}
			s.stale(to)
			for range 4 {
				if err := s.install(&raft.SnapshotMeta{Version: 1, Index: 5, Term: 3, Configuration: abc, ConfigurationIndex: 1}, []byte("S5")); err != nil {
					t.Fatal(err)
				}
				if s.next(6) {
					t.Fatal("plain raft follows after a snapshot: its trap is gone")
				}
			}
		})
	}
}

// A crash between swapping the state and emptying the log looks like corruption. With the intent
// file the replica starts, and without it the directory is quarantined.
func TestReplica_CrashBetweenSwapAndReset(t *testing.T) {
	for _, kind := range logKinds {
		for name, intent := range map[string]bool{"with the intent": true, "without": false} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				g := newGroup(t, 0, func(c *Config) { passive(c); c.LogStore = kind })
				a := g.start("A")
				if err := a.replica.Bootstrap([]string{"A", "B", "C"}); err != nil {
					t.Fatal(err)
				}
				s := &script{t, newPlainTransport(t, g.hub, "C")}
				s.stale(9)
				dir, meta := checkpointDir(t, g.base, 5, 3)
				// Perform the steps of Adopt manually, up to the crash.
				if err := a.replica.stable.SetUint64([]byte(keyTerm), 3); err != nil {
					t.Fatal(err)
				}
				if intent {
					if err := writeIntent(disk.OS, a.dir, entryID{5, 3}); err != nil {
						t.Fatal(err)
					}
				}
				if err := a.machine.Swap(dir, meta); err != nil {
					t.Fatal(err)
				}
				g.stop("A")
				_, err := g.open("A")
				if intent {
					if err != nil {
						t.Fatal(err)
					}
					if exists(disk.OS, intentPath(a.dir)) {
						t.Error("the intent stayed")
					}
					eventually(t, "A follows", func() bool { return s.next(6) })
					return
				}
				if he, ok := errors.AsType[*halt.Error](err); !ok || he.Reason != halt.Damaged || !exists(disk.OS, filepath.Join(a.dir, QuarantineFile)) {
					t.Errorf("%v", err)
				}
			})
		}
	}
}
