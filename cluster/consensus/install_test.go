// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/telemetry/logging"
	"github.com/hawserdb/hawser/internal/testutil"
)

// checkpointDir returns a checkpoint, on the group's file system, of a machine
// that applied entries 1..index of a term.
func checkpointDir(t testing.TB, base string, index, term uint64) (string, fsm.Meta) {
	t.Helper()
	m, err := fsm.Open(filepath.Join(base, "other"), fsm.Options{Keys: testKeys})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = m.Close(); _ = os.RemoveAll(filepath.Join(base, "other")) }()
	apply := []fsm.Entry{{Index: 1, Term: 1, Kind: fsm.EntryConfiguration, Data: raft.EncodeConfiguration(abc)}}
	for i := uint64(2); i <= index; i++ {
		apply = append(apply, fsm.Entry{Index: i, Term: term, Kind: fsm.EntryCommand, Data: command(t, "a", i, 100)})
	}
	if _, err := m.Apply(apply); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(base, "checkpoint")
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	meta, err := m.Checkpoint(dir)
	if err != nil {
		t.Fatal(err)
	}
	return dir, meta
}

// adopting prepares a stopped member A for a checkpoint install. A's log has entry 1 and the
// uncommitted entries 2 to stale of term 2. The returned function calls InstallCheckpoint on A's
// directory, and aborts the install after the step named by cut.
func adopting(t *testing.T, kind string, stale uint64) (g *group, adopt func(dir string, meta fsm.Meta, cut string) error) {
	t.Helper()
	g = newGroup(t, 0, func(c *Config) { passive(c); c.LogStore = kind })
	a := g.start("A")
	if stale > 0 {
		if err := a.replica.Bootstrap([]string{"A", "B", "C"}); err != nil {
			t.Fatal(err)
		}
		s := &script{t, newPlainTransport(t, g.hub, "C")}
		s.stale(stale)
	}
	g.stop("A")
	return g, func(dir string, meta fsm.Meta, cut string) error {
		m, err := fsm.Open(filepath.Join(a.dir, "state"), fsm.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = m.Discard() }()
		return InstallCheckpoint(Config{
			ID: "A", Dir: a.dir, LogStore: kind, Machine: m, Logger: testLogger(t), Retention: Retention{SegmentBytes: 1 << 20},
			afterStep: func(step string) error {
				if step == cut {
					return errCut
				}
				return nil
			},
		}, dir, meta)
	}
}

var errCut = errors.New("killed here")

// A replica installs a fetched checkpoint and follows the leader from there, whether its log is
// new, conflicts with the checkpoint or ends before it. After a kill at any step, the directory
// opens with the old or the new state, and a retry installs the checkpoint.
func TestAdopt_SurvivesAKillAtEveryStep(t *testing.T) {
	testutil.Medium(t)
	for _, kind := range logKinds {
		for name, stale := range map[string]uint64{"new": 0, "log before it": 3, "log up to it": 5, "log past it, of another term": 9} {
			for _, cut := range []string{"", "term", "intent", "swap", "reset"} {
				t.Run(kind+"/"+name+"/"+cut, func(t *testing.T) {
					g, adopt := adopting(t, kind, stale)
					dir, meta := checkpointDir(t, g.base, 5, 3)
					if err := adopt(dir, meta, cut); (err != nil) != (cut != "") || cut != "" && !errors.Is(err, errCut) {
						t.Fatalf("adopt: %v", err)
					}
					a := g.start("A")
					applied, _ := a.machine.Applied()
					if done := cut == "" || cut == "swap" || cut == "reset"; done != (applied == 5) {
						t.Fatalf("applied %d", applied)
					}
					if applied != 5 {
						g.stop("A")
						if err := adopt(dir, meta, ""); err != nil {
							t.Fatalf("adopt again: %v", err)
						}
						a = g.start("A")
					}
					if exists(disk.OS, intentPath(a.dir)) {
						t.Error("the intent stayed")
					}
					s := &script{t, newPlainTransport(t, g.hub, "C")}
					eventually(t, "A follows", func() bool { return s.next(6) })
					eventually(t, "A applies", func() bool { i, _ := a.machine.Applied(); return i == 6 })
				})
			}
		}
	}
}

// InstallCheckpoint rejects a checkpoint that is older than the state or would drop possibly
// acknowledged entries, and changes nothing.
func TestAdopt_Refuses(t *testing.T) {
	g, adopt := adopting(t, LogWAL, 9)
	dir, meta := checkpointDir(t, g.base, 5, 2) // the log contains entry 5 of term 2, and later entries too
	if err := adopt(dir, meta, ""); !errors.Is(err, ErrNotNeeded) {
		t.Errorf("log goes on: %v", err)
	}
	dir, meta = checkpointDir(t, g.base, 12, 3)
	if err := adopt(dir, meta, ""); err != nil {
		t.Fatal(err)
	}
	dir, meta = checkpointDir(t, g.base, 11, 3)
	if err := adopt(dir, meta, ""); !errors.Is(err, ErrNotNeeded) {
		t.Errorf("backward: %v", err)
	}
	if i, _ := g.start("A").machine.Applied(); i != 12 {
		t.Errorf("applied %d", i)
	}
}

// A leader offers a snapshot without sending its data, and repeats the offer while the member is
// fetching a checkpoint. The transport returns no error to raft, because raft would back off. It
// does not record any response as replication progress.
func TestTransport_OffersItsState(t *testing.T) {
	for name, c := range map[string]struct {
		adopted bool
		took    time.Duration
	}{"the member fetches": {false, 300 * time.Millisecond}, "the member has fetched": {true, 0}} {
		t.Run(name, func(t *testing.T) {
			h := newHub()
			newTestTransport(t, h, "A", &fakeReceiver{term: 3, applied: 8, adopted: c.adopted}) // no raft runs behind this transport, so the transport itself must answer
			from := newTestTransport(t, h, "B", &fakeReceiver{})
			from.offerTimeout = 300 * time.Millisecond
			req := &raft.InstallSnapshotRequest{
				ProtocolVersion: 3, SnapshotVersion: 1, Term: 3, LastLogIndex: 9, LastLogTerm: 3, Size: 5,
			}
			var resp raft.InstallSnapshotResponse
			begin, data := time.Now(), strings.NewReader("state")
			err := from.InstallSnapshot("A", "A", req, &resp, data)
			if err != nil || !resp.Success || data.Len() != 5 || time.Since(begin) < c.took {
				t.Errorf("%v, success %v, %d bytes left after %v", err, resp.Success, data.Len(), time.Since(begin))
			}
			if got := from.peers.all()["A"].Match; got != 0 {
				t.Errorf("match is %d: the log that is needed may be cut", got)
			}
		})
	}
}

// A replica reports that it obtained a checkpoint in another way, and the leader resumes
// replication from the end of the replica's log.
func TestReplica_LeaderResumesAfterSkippedInstall(t *testing.T) {
	var asked atomic.Bool
	g := newGroup(t, 3, func(c *Config) {
		smallRetention(c)
		if c.ID == "n3" {
			c.OnOffer = func() bool { asked.Store(true); return true }
		}
	})
	leader := g.leader()
	if leader.id == "n3" {
		if err := leader.replica.Transfer(t.Context(), "n1"); err != nil {
			t.Fatal(err)
		}
		leader = g.leader("n3")
	}
	away := g.members["n3"]
	g.propose(leader, 1, 10)
	g.stop("n3")
	g.propose(leader, 50, 1<<10)
	if err := leader.replica.Snapshot(); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(g.base, "fetched")
	meta, err := leader.machine.Checkpoint(dir)
	if err != nil {
		t.Fatal(err)
	}
	if first, _ := leader.replica.LogRange(); first < 10 || first > meta.Index {
		t.Fatalf("the log begins at %d, the checkpoint is at %d", first, meta.Index)
	}
	g.propose(leader, 5, 10) // so that the leader offers a different checkpoint
	m, err := fsm.Open(filepath.Join(away.dir, "state"), fsm.Options{})
	if err != nil {
		t.Fatal(err)
	}
	err = InstallCheckpoint(Config{ID: "n3", Dir: away.dir, Machine: m, Logger: testLogger(t), Retention: Retention{SegmentBytes: 1 << 20}}, dir, meta)
	if err := errors.Join(err, m.Close()); err != nil {
		t.Fatal(err)
	}
	g.start("n3")
	g.same(leader)
	if !asked.Load() {
		t.Error("the leader did not offer its state")
	}
}

// A leader may send its log from the first entry to a replica that has just installed a checkpoint.
// The replica stores only the entries after the checkpoint. A log that ended before the checkpoint
// would reject later entries, and be treated as corrupt at the next start.
func TestReplica_StoresNoEntryThatItsCheckpointHas(t *testing.T) {
	g := newGroup(t, 3, nil)
	leader := g.leader()
	away := g.follower(leader)
	g.stop(away.id)
	g.propose(leader, 50, 10)
	dir := filepath.Join(g.base, "fetched")
	meta, err := leader.machine.Checkpoint(dir)
	if err != nil {
		t.Fatal(err)
	}
	g.propose(leader, 5, 10)
	m, err := fsm.Open(filepath.Join(away.dir, "state"), fsm.Options{})
	if err != nil {
		t.Fatal(err)
	}
	err = InstallCheckpoint(Config{ID: away.id, Dir: away.dir, Machine: m, Logger: testLogger(t), Retention: Retention{SegmentBytes: 1 << 20}}, dir, meta)
	if err := errors.Join(err, m.Close()); err != nil {
		t.Fatal(err)
	}
	away = g.start(away.id)
	g.same(leader)
	if first, _ := away.replica.logs.bounds(); first != meta.Index+1 {
		t.Errorf("the log begins at %d, after a checkpoint at %d", first, meta.Index)
	}
}

// A follower keeps its log from the entry that a member has asked it to retain, and truncates the
// log when that request expires.
func TestReplica_HoldKeepsTheLog(t *testing.T) {
	g := newGroup(t, 3, func(c *Config) { smallRetention(c); c.Retention.KeepBehindBytes = 1 << 30 })
	leader := g.leader()
	g.propose(leader, 20, 1<<10)
	g.same(leader)
	f := g.follower(leader)
	f.replica.Hold("new", 10)
	g.propose(leader, 20, 1<<10)
	g.same(leader)
	if err := f.replica.Snapshot(); err != nil {
		t.Fatal(err)
	}
	if first, _ := f.replica.LogRange(); first > 10 {
		t.Errorf("the log begins at %d, entry 10 was held", first)
	}
	f.replica.holds.set("new", hold{})
	g.propose(leader, 1, 10)
	g.same(leader)
	if err := f.replica.Snapshot(); err != nil {
		t.Fatal(err)
	}
	if first, _ := f.replica.LogRange(); first <= 10 {
		t.Errorf("the log begins at %d, nothing is held", first)
	}
}

// A member's request to retain the log keeps the entries from a given index on, until the request
// expires. Among several requests, the lowest index applies.
func TestHolds(t *testing.T) {
	var h holds
	now := time.Now()
	h.set("a", hold{7, now.Add(time.Second)})
	h.set("b", hold{5, now})
	if got := h.lowest(now); got != 5 {
		t.Errorf("lowest %d", got)
	}
	if got := h.lowest(now.Add(time.Millisecond)); got != 7 {
		t.Errorf("lowest %d after one expired", got)
	}
	h.set("a", hold{9, now.Add(time.Second)})
	if got := h.lowest(now.Add(time.Millisecond)); got != 9 {
		t.Errorf("lowest %d after one was replaced", got)
	}
	if got := h.lowest(now.Add(time.Minute)); got != ^uint64(0) {
		t.Errorf("lowest %d of none", got)
	}
}

var abc = raft.Configuration{Servers: []raft.Server{{ID: "A", Address: "A"}, {ID: "B", Address: "B"}, {ID: "C", Address: "C"}}}

// script sends hand-written RPCs to member A. It plays both the current leader C and the previous
// leader B.
type script struct {
	t    testing.TB
	from raft.Transport
}

func header(id string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: 3, ID: []byte(id), Addr: []byte(id)}
}

// stale makes member A store uncommitted entries, which the previous leader B sends in term 2. The
// first entry has index 2, and the argument is the index of the last.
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

// next makes node C send and commit an entry at the given index. The preceding entry must have term
// 3.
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

// A crash after a checkpoint has replaced the state, but before the log is emptied, looks like
// corruption. The replica starts if a file marks the installation as in progress. Without that
// file, the directory is quarantined.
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
				// Perform the steps of InstallCheckpoint manually, up to the crash.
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
