// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	hawser "github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

// Three replicas elect a leader, replicate entries and survive the loss of that leader. A replica
// that returns replays the entries that it missed, and all digests are then equal.
func TestReplica_ElectReplicateFailOverReplay(t *testing.T) {
	for _, kind := range logKinds {
		t.Run(kind, func(t *testing.T) {
			g := newGroup(t, 3, func(c *Config) { c.LogStore = kind })
			first := g.leader()
			g.propose(first, 20, 1000)
			g.same(first)
			g.stop(first.id)
			second := g.leader(first.id)
			g.propose(second, 20, 1000)
			g.start(first.id)
			g.propose(g.leader(), 5, 10)
			g.same(g.leader())
			if second.results == 0 || len(second.leadership) == 0 || len(second.conf.Voters()) != 3 {
				t.Errorf("results %d, leadership %v, configuration %+v", second.results, second.leadership, second.conf)
			}
		})
	}
}

// Claim: after a kill and restart, a node has everything that it had applied, even without a
// leader. Stale reads therefore do not go backward.
func TestReplica_HasWhatWasCommittedWithoutALeader(t *testing.T) {
	for _, kind := range logKinds {
		t.Run(kind, func(t *testing.T) {
			g := newGroup(t, 3, func(c *Config) { c.LogStore = kind })
			leader := g.leader()
			g.propose(leader, 100, 100)
			g.same(leader)
			killed := g.follower(leader)
			before, _ := killed.machine.Applied()
			if durable, err := killed.machine.Durable(); err != nil || durable.Index >= before {
				t.Fatalf("the machine flushed entry %d of %d, %v: this test needs a log to replay", durable.Index, before, err)
			}
			results := killed.count()
			g.kill(killed.id)
			for id := range g.members {
				g.stop(id)
			}
			g.start(killed.id)
			if now, _ := killed.machine.Applied(); now != before {
				t.Errorf("it had applied entry %d, and has %d", before, now)
			}
			if told := killed.count() - results; told < 100 {
				t.Errorf("the node was told of %d commands", told)
			}
			for id := range g.members {
				if id != killed.id {
					g.start(id)
				}
			}
			g.propose(g.leader(), 5, 100)
			g.same(g.leader())
		})
	}
}

// A partitioned leader with unreplicated entries rejoins without divergence.
func TestReplica_CutOffLeaderRejoins(t *testing.T) {
	g := newGroup(t, 3, nil)
	old := g.leader()
	g.propose(old, 5, 100)
	g.hub.isolate(old.id, true)
	for i := range uint64(20) { // until its leader lease ends, the isolated leader accepts entries that it can never commit
		_ = old.replica.Propose(command(t, "lost", 1<<40+i, 100))
	}
	next := g.leader(old.id)
	g.propose(next, 20, 100)
	eventually(t, "the old leader steps down", func() bool { return !old.replica.IsLeader() })
	g.hub.isolate(old.id, false)
	eventually(t, "the old leader follows", func() bool { return old.replica.Leader() != "" && !old.replica.IsLeader() })
	g.propose(g.leader(), 5, 100)
	g.same(g.leader())
	for id, m := range g.members {
		if err := m.halted(); err != nil {
			t.Errorf("%s: %v", id, err)
		}
	}
}

// smallRetention keeps very little log, so that a member that is briefly down needs a snapshot.
func smallRetention(c *Config) {
	c.Retention = Retention{SegmentBytes: 1 << 20, KeepBytes: 1, KeepBehindBytes: 1, CacheBytes: 1 << 20, SnapshotEvery: time.Hour, SnapshotBytes: 1 << 40}
}

// A follower that is far behind fetches the state and continues from it, even if it has
// unreplicated entries. A new member does the same.
func TestReplica_FarBehindFollowerFetchesTheState(t *testing.T) {
	g := newGroup(t, 3, smallRetention)
	leader := g.leader()
	g.propose(leader, 5, 100)
	behind := g.follower(leader)
	g.stop(behind.id)
	for range 10 {
		g.propose(leader, 3, 1000)
	}
	g.same(leader)
	if err := leader.replica.Snapshot(); err != nil {
		t.Fatal(err)
	}
	if s := leader.replica.Stats(); s.FirstIndex < 30 {
		t.Fatalf("the log begins at %d", s.FirstIndex)
	}
	g.start(behind.id)
	g.fetch(behind, leader)
	g.propose(leader, 3, 100)
	g.same(leader)
	// The follower's log now begins after the snapshot. The follower must be able to restart with
	// that log.
	g.stop(behind.id)
	g.start(behind.id)
	g.propose(g.leader(), 3, 100)
	g.same(g.leader())

	leader = g.leader()
	if err := leader.replica.Snapshot(); err != nil {
		t.Fatal(err)
	}
	g.start("n4")
	if err := leader.replica.AddStandby(t.Context(), "n4"); err != nil {
		t.Fatal(err)
	}
	g.fetch(g.members["n4"], leader)
	g.same(leader)
}

// While a follower is down, the leader keeps the log entries that the follower lacks, up to
// KeepBehindBytes, even though the normal retention is small.
func TestReplica_KeepsLogForLaggingFollower(t *testing.T) {
	g := newGroup(t, 3, func(c *Config) { smallRetention(c); c.Retention.KeepBehindBytes = 1 << 30 })
	leader := g.leader()
	g.propose(leader, 5, 100)
	g.same(leader)
	behind := g.follower(leader)
	g.stop(behind.id)
	g.propose(leader, 30, 1000)
	if err := leader.replica.Snapshot(); err != nil {
		t.Fatal(err)
	}
	first := leader.replica.Stats().FirstIndex
	if match := leader.replica.Stats().Peers[behind.id].Match; first > match {
		t.Fatalf("log begins at %d, the follower has %d", first, match)
	}
	g.start(behind.id)
	g.propose(leader, 1, 10)
	g.same(leader)
	if behind.offered.Load() {
		t.Error("the leader offered its state")
	}
	if err := leader.replica.Snapshot(); err != nil {
		t.Fatal(err)
	}
	if now := leader.replica.Stats().FirstIndex; now <= first {
		t.Errorf("log still begins at %d", now)
	}
}

// A new leader keeps its log for a standby that has not answered yet, but only for maxStandbySilence.
func TestReplica_KeepsNoLogForSilentStandby(t *testing.T) {
	g := newGroup(t, 1, func(c *Config) { smallRetention(c); c.Retention.KeepBehindBytes = 1 << 30 })
	leader := g.leader()
	r := leader.replica
	if err := r.AddStandby(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the leader counts the silence", func() bool { return r.trans.peers.silence("n2", r.Term()) > 0 })
	firstIndexAfter := func(leading time.Duration) uint64 {
		g.propose(leader, 30, 1000)
		r.trans.peers.reset(r.Term(), time.Now().Add(-leading))
		if err := r.Snapshot(); err != nil {
			t.Fatal(err)
		}
		return r.Stats().FirstIndex
	}
	if first := firstIndexAfter(0); first >= 10 {
		t.Errorf("after the election, the log begins at %d, want less than 10", first)
	}
	if first := firstIndexAfter(2 * maxStandbySilence); first < 10 {
		t.Errorf("later, the log begins at %d, want at least 10", first)
	}
}

// Members join as standbys, are promoted conditionally, and leave. A leader is removed after it
// transfers the leadership.
func TestReplica_Membership(t *testing.T) {
	g := newGroup(t, 3, nil)
	ctx := t.Context()
	leader := g.leader()
	g.propose(leader, 3, 10)
	g.start("n4")
	if err := leader.replica.AddStandby(ctx, "n4"); err != nil {
		t.Fatal(err)
	}
	conf := leader.replica.Configuration()
	if i := slices.Index(conf.Servers, Server{ID: "n4"}); i < 0 || conf.Index == 0 {
		t.Fatalf("%+v", conf)
	}
	if err := leader.replica.Promote(ctx, "n4", conf.Index-1); !errors.Is(err, hawser.ErrRefused) {
		t.Errorf("promotion with an old index: %v", err)
	}
	if err := leader.replica.Promote(ctx, "n4", conf.Index); err != nil {
		t.Fatal(err)
	}
	if err := leader.replica.Promote(ctx, "n9", 0); !errors.Is(err, hawser.ErrNotFound) {
		t.Errorf("promotion of a stranger: %v", err)
	}
	if err := leader.replica.Remove(ctx, leader.id, 0); !errors.Is(err, hawser.ErrRefused) {
		t.Errorf("the leader removes itself: %v", err)
	}
	if err := g.follower(leader).replica.Remove(ctx, "n4", 0); !errors.Is(err, hawser.ErrNotLeader) {
		t.Errorf("a follower removes: %v", err)
	}
	if err := leader.replica.Transfer(ctx, "n9"); !errors.Is(err, hawser.ErrRefused) {
		t.Errorf("transfer to a stranger: %v", err)
	}
	if err := leader.replica.Transfer(ctx, "n4"); err != nil {
		t.Fatal(err)
	}
	next := g.leader(leader.id)
	eventually(t, "the new leader can change members", func() bool {
		return next.replica.Remove(ctx, leader.id, 0) == nil || !slices.ContainsFunc(next.replica.Configuration().Servers, func(s Server) bool { return s.ID == leader.id })
	})
	g.stop(leader.id)
	g.propose(next, 3, 10)
	g.same(next)
	eventually(t, "all are told of the configuration", func() bool {
		for _, m := range g.members {
			m.mu.Lock()
			n := len(m.conf.Servers)
			m.mu.Unlock()
			if m.replica != nil && n != 3 {
				return false
			}
		}
		return true
	})
}

// Bootstrap fails if it is repeated or if the voters exclude the replica itself.
func TestReplica_BootstrapsOnce(t *testing.T) {
	g := newGroup(t, 0, nil)
	m := g.start("n1")
	if m.replica.HasState() {
		t.Error("a new replica has state")
	}
	if err := m.replica.Bootstrap([]string{"n2"}); !errors.Is(err, hawser.ErrRefused) {
		t.Errorf("without oneself: %v", err)
	}
	if err := m.replica.Bootstrap([]string{"n1"}); err != nil {
		t.Fatal(err)
	}
	g.propose(g.leader(), 1, 10)
	if err := m.replica.Bootstrap([]string{"n1"}); !errors.Is(err, hawser.ErrRefused) {
		t.Errorf("again: %v", err)
	}
	if err := m.replica.Remove(t.Context(), "n1", 0); !errors.Is(err, hawser.ErrRefused) {
		t.Errorf("the last voter: %v", err)
	}
	g.stop("n1")
	if m = g.start("n1"); !m.replica.HasState() {
		t.Error("an old replica has no state")
	}
}

// A leadership that is lost and regained between two samples is reported as a loss and a win, each
// with its own term.
func TestReplica_ReportsEveryTerm(t *testing.T) {
	var got []Leadership
	r := &Replica{cfg: Config{OnLeadership: func(l Leadership) { got = append(got, l) }}, trans: &transport{}, logs: &logStore{}}
	var seen reportedState
	for _, l := range []Leadership{{1, false}, {2, true}, {2, true}, {4, true}, {4, false}, {5, false}, {6, true}, {}} {
		r.report(&seen, l)
	}
	want := []Leadership{{2, true}, {2, false}, {4, true}, {4, false}, {6, true}, {6, false}}
	if !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// hangFS blocks all fsyncs once hang is set, until the channel release is closed.
type hangFS struct {
	hang    atomic.Bool
	release chan struct{}
}

func (h *hangFS) hook(call string, _ int) error {
	if call == "sync" && h.hang.Load() {
		<-h.release
	}
	return nil
}

// A leader whose disk hangs (raft#503) does not block the cluster. It halts, the others elect a
// leader, and its Propose and Close return in bounded time.
func TestReplica_HungDisk(t *testing.T) {
	defer runtime.GC() // two collections empty the pools, whose compressors belong to the bubble
	defer runtime.GC()
	simnet.Test(t, func(t *testing.T, loopback *simnet.Host) {
		const hangTimeout, closeTimeout = 300 * time.Millisecond, 500 * time.Millisecond
		disks := map[string]*hangFS{}
		g := newGroupOn(t, loopback, 3, func(c *Config) {
			h := &hangFS{release: make(chan struct{})}
			disks[c.ID], c.FS = h, hooked(h.hook)
			c.Timeouts.Hang, c.Timeouts.Close = hangTimeout, closeTimeout
			c.Retention.SnapshotEvery = time.Hour // a truncation would wait for the hung write's mutex, and stop virtual time
		})
		leader := g.leader()
		g.propose(leader, 2, 10)
		disks[leader.id].hang.Store(true)
		for i := range uint64(40) { // more entries than raft's queue holds
			start := time.Now()
			err := leader.replica.Propose(command(t, "x", 1<<40+i, 10))
			if d := time.Since(start); d > proposeTimeout {
				t.Errorf("Propose took %v", d)
			}
			if err != nil {
				break
			}
		}
		eventually(t, "the halt", func() bool { return leader.halted() != nil })
		if he, ok := errors.AsType[*halt.Error](leader.halted()); !ok || he.Reason != halt.Hung {
			t.Errorf("halted with %v", leader.halted())
		}
		if leader.replica.IsLeader() {
			t.Error("it still leads")
		}
		g.propose(g.leader(leader.id), 3, 10)
		start := time.Now()
		if err := leader.replica.Close(t.Context()); err == nil || time.Since(start) > closeTimeout {
			t.Errorf("close: %v after %v", err, time.Since(start))
		}
		// The process would exit now. Close what the replica has left open, so that its goroutines end.
		close(disks[leader.id].release)
		time.Sleep(time.Minute)
		_ = errors.Join(leader.replica.closeStores(), leader.machine.Close()) // a halted store may fail
		leader.replica = nil
	})
}

// A leader whose fsync fails is not re-elected repeatedly (raft#614). It halts once and stops
// participating.
func TestReplica_FailedDisk(t *testing.T) {
	disks := map[string]*failingFS{}
	g := newGroup(t, 3, func(c *Config) {
		s := &failingFS{}
		disks[c.ID], c.FS = s, hooked(s.hook)
	})
	leader := g.leader()
	g.propose(leader, 2, 10)
	disks[leader.id].sick.Store(true)
	_ = leader.replica.Propose(command(t, "x", 1<<40, 10))
	eventually(t, "the halt", func() bool { return leader.halted() != nil })
	disks[leader.id].sick.Store(false)
	next := g.leader(leader.id)
	g.propose(next, 3, 10)
	if err := leader.replica.Propose(nil); !errors.Is(err, hawser.ErrUnavailable) {
		t.Errorf("propose: %v", err)
	}
	leader.mu.Lock()
	defer leader.mu.Unlock()
	if len(leader.halts) != 1 || leader.replica.Stats().Failure == nil {
		t.Errorf("halts: %v", leader.halts)
	}
}

// A follower rejects proposals. Propose also returns an error if raft rejects the entry at once, as
// it does after a shutdown.
func TestReplica_ProposeErrors(t *testing.T) {
	g := newGroup(t, 3, nil)
	leader := g.leader()
	if err := g.follower(leader).replica.Propose([]byte("x")); !errors.Is(err, hawser.ErrNotLeader) {
		t.Errorf("on a follower: %v", err)
	}
	instance := leader.replica.raft.Load()
	if err := await(t.Context(), nil, instance.Shutdown); err != nil {
		t.Fatal(err)
	}
	if err := leader.replica.Propose([]byte("x")); err == nil {
		t.Error("taken by a raft that was shut down")
	}
}
