// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// The values of [Config.LogStore].
const (
	// LogWAL is hashicorp/raft-wal, the default.
	LogWAL = "wal"
	// LogBoltDB is hashicorp/raft-boltdb, which is older and slower.
	LogBoltDB = "boltdb"
)

// Machine is the state machine that a replica drives. *fsm.Machine implements it.
type Machine interface {
	Apply(entries []fsm.Entry) ([]fsm.Applied, error)
	Applied() (index, term uint64)
	Meta() (fsm.Meta, error)
	Durable() (fsm.Meta, error)
	Flush() error
	Checkpoint(dir string) (fsm.Meta, error)
	Swap(dir string, meta fsm.Meta) error
}

// Leadership reports that this replica won or lost the leadership.
type Leadership struct {
	// Term is the term that was won or lost.
	Term uint64
	// Leader is true if this replica won the term.
	Leader bool
}

// Config configures a replica. ID, Dir, Machine, Streams, Logger and Halt are required.
type Config struct {
	// ID is both the replica's raft.ServerID and its raft.ServerAddress.
	ID string
	// Dir is the node's data directory. The replica owns the files listed in
	// the package comment.
	Dir string
	// FS is the file system that contains Dir. Nil means the operating system's.
	FS disk.FS
	// LogStore is LogWAL (default) or LogBoltDB. It cannot change for an existing directory.
	LogStore string
	// Machine applies the committed entries. The replica does not close it.
	Machine Machine
	// Streams carries raft's connections; its addresses are ServerIDs. The
	// replica closes it.
	Streams raft.StreamLayer
	// Keys encrypt the log. If Keys is nil, the log is not encrypted.
	Keys   *encryption.Keys
	Logger *slog.Logger
	// Halt is called with the fatal error that stopped the replica.
	Halt halt.Func
	// OnApplied receives the results of each applied batch, in order. It runs on raft's goroutine
	// and must not block. May be nil.
	OnApplied func([]fsm.Applied)
	// OnAppend receives the duration of each log append, including the sync. It must return
	// quickly. May be nil.
	OnAppend func(took time.Duration)
	// OnSwapped is called by [InstallCheckpoint] after the state machine's state is replaced. May be nil.
	OnSwapped func()
	// OnLeadership receives every leadership change, in order, on a single goroutine. It must
	// return quickly. May be nil.
	OnLeadership func(Leadership)
	// OnConfiguration receives the latest configuration after a change, on the same goroutine as
	// OnLeadership. May be nil.
	OnConfiguration func(Configuration)
	// OnElectionChange is called when the result of [Replica.ElectionState] may have a new term,
	// leader or role, on the same goroutine as OnLeadership. It must not block. May be nil.
	OnElectionChange func()
	// CheckReplayed is called before raft starts, once the entries that are known to be committed are applied.
	// unapplied yields the rest of the log. An error fails Open. It may be nil.
	CheckReplayed func(unapplied iter.Seq[fsm.Entry]) error
	// CheckHealthy returns an error if the state machine's state must not be sent to another
	// replica. If CheckHealthy is nil, the state may always be sent.
	CheckHealthy func() error
	// OnOffer is called while the leader's log no longer contains the entries that this replica
	// needs. The replica's owner should then fetch a checkpoint and call [InstallCheckpoint].
	// OnOffer returns true once the checkpoint is installed. Only that result makes the leader
	// resume replication from the end of this replica's log. OnOffer may be called concurrently and
	// must return quickly. May be nil.
	OnOffer func() (adopted bool)
	// SpareBytes returns the free disk space beyond the node's reserve, which may be negative. While that
	// space is short, the log keeps less than Retention allows. May be nil.
	SpareBytes func() int64
	// Zero fields of Timeouts take their defaults.
	Timeouts Timeouts
	// Zero fields of Retention take their defaults.
	Retention Retention

	// afterStep is a test hook that runs after each durable step of an install. An error aborts the
	// install.
	afterStep func(step string) error
}

// Timeouts holds a replica's timeouts. The defaults are conservative, so that an fsync that stalls
// for a second causes no election. For faster failover, the owner detects a dead leader and starts
// the election early.
type Timeouts struct {
	// Heartbeat is the time that a follower waits to hear from a leader. It is also the election
	// timeout. The default is 1.5 s.
	Heartbeat time.Duration
	// Lease is the time after which a leader without contact with a quorum steps down. The default
	// is 1.2 s.
	Lease time.Duration
	// Commit is raft's commit timeout. If no write follows a commit, a follower learns of the commit
	// within twice this time. The default is 10 ms.
	Commit time.Duration
	// RPC is the timeout of a dial or a call between replicas. The default is 5 s.
	RPC time.Duration
	// Hang is the write timeout. The node stops if a write takes this long and no other disk write
	// completes meanwhile. The default is 10 s.
	Hang time.Duration
	// Stall is the timeout for a connection between replicas that makes no progress. The default is
	// 30 s.
	Stall time.Duration
	// Close limits the wait for raft to stop. The default is 5 s.
	Close time.Duration
}

// Retention controls how much of the log is kept and how often raft may truncate it.
type Retention struct {
	// SnapshotBytes and SnapshotEvery control when the state machine is flushed so that the log can
	// be truncated: after SnapshotBytes of new log (default 64 MiB) or after SnapshotEvery (default
	// 10 s), whichever comes first.
	SnapshotBytes int64
	SnapshotEvery time.Duration
	// KeepBytes is the amount of recent log that is kept if the disk has space. The default is 1 GiB.
	KeepBytes int64
	// KeepBehindBytes is the maximum amount of log kept for a lagging member. The default is 8 GiB.
	KeepBehindBytes int64
	// CacheBytes is the size of the in-memory cache of recent entries. The default is 16 MiB.
	CacheBytes int64
	// SegmentBytes is the size of a WAL segment file. The default is 64 MiB.
	SegmentBytes int64
	// CheckEvery is the interval at which the replica checks whether a snapshot is due. The default
	// is 1 s.
	CheckEvery time.Duration
}

func orDefault[T int64 | time.Duration](v *T, def T) {
	if *v == 0 {
		*v = def
	}
}

func (c Config) withDefaults() Config {
	c.FS = disk.OrOS(c.FS)
	if c.LogStore == "" {
		c.LogStore = LogWAL
	}
	t, r := &c.Timeouts, &c.Retention
	orDefault(&t.Heartbeat, 1500*time.Millisecond)
	orDefault(&t.Lease, min(1200*time.Millisecond, t.Heartbeat))
	orDefault(&t.Commit, 10*time.Millisecond)
	orDefault(&t.RPC, 5*time.Second)
	orDefault(&t.Hang, 10*time.Second)
	orDefault(&t.Stall, 30*time.Second)
	orDefault(&t.Close, 5*time.Second)
	orDefault(&r.SnapshotBytes, 64<<20)
	orDefault(&r.SnapshotEvery, 10*time.Second)
	orDefault(&r.KeepBytes, 1<<30)
	orDefault(&r.KeepBehindBytes, 8<<30)
	orDefault(&r.CacheBytes, 16<<20)
	orDefault(&r.SegmentBytes, 64<<20)
	orDefault(&r.CheckEvery, time.Second)
	return c
}

func (c Config) validate() error {
	var errs []error
	if c.LogStore != LogWAL && c.LogStore != LogBoltDB {
		errs = append(errs, fmt.Errorf("consensus config: LogStore is %q, want %q or %q", c.LogStore, LogWAL, LogBoltDB))
	}
	if c.Timeouts.Lease > c.Timeouts.Heartbeat {
		errs = append(errs, fmt.Errorf("consensus config: Timeouts.Lease %v exceeds Timeouts.Heartbeat %v", c.Timeouts.Lease, c.Timeouts.Heartbeat))
	}
	return errors.Join(append(errs, c.checkKeys())...)
}

// Dialer accepts raft streams from other nodes and opens streams to them by ServerID. It lets other
// packages supply a transport without importing raft.
type Dialer interface {
	net.Listener
	Dial(node string, timeout time.Duration) (net.Conn, error)
}

// StreamsOf adapts a Dialer for use as [Config.Streams].
func StreamsOf(d Dialer) raft.StreamLayer { return streamLayer{d} }

type streamLayer struct{ Dialer }

// Dial implements raft.StreamLayer. Addresses are ServerIDs.
func (s streamLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return s.Dialer.Dial(string(address), timeout)
}
