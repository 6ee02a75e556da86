// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/audit"
)

// Defaults of [Config].
const (
	defaultMaxBatchBytes = maxEntry - entryOverhead
	defaultMaxInFlight   = 2
	defaultFullCommands  = 64
	defaultMaxQueueBytes = 64 << 20
	defaultMaxQueue      = 16384
	defaultMaxBulk       = 64
)

const (
	// applyTimeout bounds how long a batch waits to be applied.
	applyTimeout = 10 * time.Second

	// maxEntry is the largest entry of several commands. Entries of up to that size keep
	// the leader's loop, the followers' fsync and heartbeats even.
	maxEntry = 256 << 10
	// maxCommand is the largest command, which is an entry by itself if it is longer than
	// others: a save may bring a state of 128 KiB, messages of 96 KiB and results of
	// effects of 64 KiB. Longer contents travel in parts.
	maxCommand = 384 << 10
	// fullBytes is the length from which an entry does not wait for more commands.
	fullBytes       = 64 << 10
	maxCommandBytes = maxCommand - entryOverhead
)

// Raft is the part of consensus that a Proposer uses. Term and IsLeader are
// called under a mutex: they must be quick and call nothing of ours.
type Raft interface {
	// Propose hands one entry to raft and keeps data. Nil means handed over,
	// nothing more. An error means that raft did not take it, unless it
	// matches hawser.ErrOutcomeUnknown.
	Propose(data []byte) error
	// Term is the current term.
	Term() uint64
	// IsLeader reports whether the node leads in the current term.
	IsLeader() bool
}

// Machine is the part of the state machine that a Proposer uses.
type Machine interface {
	// Info describes the state after the last applied batch. It must be quick.
	Info() fsm.Info
}

// Leadership says that the node began to lead in Term, or stopped.
type Leadership struct {
	Term   uint64
	Leader bool
}

// Times are those of a command: when it began to wait, and when it was handed to raft.
type Times struct{ Submitted, Proposed time.Time }

// Config configures a [Proposer]. Zero values mean the defaults where there is
// one.
type Config struct {
	Raft    Raft
	Machine Machine
	// Clock makes the stamps. The Proposer is the only one to Reset it.
	Clock *Clock
	// Node is the own id; ClusterID and Generation are those with which the
	// cluster begins, for the first LeaderStart of all.
	Node       string
	ClusterID  func() [16]byte
	Generation func() uint64
	// Sample asks the voters for their wall clocks, which reach the Clock by
	// Observe, and returns once a majority answered. A new leader calls it
	// before its first entry. Nil for none, as with a single voter.
	Sample func(ctx context.Context, term uint64) error
	// StorageFull reports that no majority of the voters has room to grow.
	// Nil for never. It must be quick.
	StorageFull func() bool
	// Held returns why no command except fsm.CheckDigest is taken at the moment, nil if one
	// is. Nil for never. It must be quick.
	Held func() error
	// Note returns what the audit trail says of a command, nil for nothing. It is asked
	// once the cluster has reached [table.Level2]. Nil for never. It must be quick.
	Note func(ctx context.Context, c fsm.Command) *audit.Note
	// Why says why the node stood for election, "" if that is not known. It is asked as Note is. Nil for
	// never.
	Why func() string
	// OnEntry is told of each entry that was applied: how long its first command had
	// waited to be handed to raft, and how long ago that was. Nil for nobody. It must be
	// quick.
	OnEntry func(queued, took time.Duration)
	// OnCommand is told of each command that was applied, in the context of who submitted it.
	// Nil for nobody. It must be quick.
	OnCommand func(ctx context.Context, times Times)
	Logger    *slog.Logger

	// What follows is smaller in tests.

	// maxBatchBytes bounds the commands of one entry; a larger command goes
	// alone. Larger batches delay whoever waits behind them.
	maxBatchBytes int
	// maxInFlight bounds the entries of each lane that are handed over and not
	// applied.
	maxInFlight int
	// fullCommands is with how many an entry goes although another one is under way;
	// with fullBytes it goes, too. Fewer wait for more: an entry costs much more than
	// what is in it.
	fullCommands int
	// maxBulk bounds the commands of the bulk lane that wait or are under way,
	// of 128 KiB each. Further ones are not refused but wait in Submit.
	maxBulk int
	// maxQueueBytes and maxQueue bound what waits to be handed over.
	maxQueueBytes, maxQueue int
}

func (c *Config) check() error {
	switch {
	case c.Raft == nil, c.Machine == nil, c.Clock == nil, c.ClusterID == nil, c.Generation == nil:
		return errors.New("propose: config: Raft, Machine, Clock, ClusterID or Generation is nil")
	case c.Node == "":
		return errors.New("propose: config: Node is empty")
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	orDefault(&c.maxBatchBytes, defaultMaxBatchBytes)
	orDefault(&c.maxInFlight, defaultMaxInFlight)
	orDefault(&c.fullCommands, defaultFullCommands)
	orDefault(&c.maxQueueBytes, defaultMaxQueueBytes)
	orDefault(&c.maxQueue, defaultMaxQueue)
	orDefault(&c.maxBulk, defaultMaxBulk)
	return nil
}

func orDefault(value *int, def int) {
	if *value <= 0 {
		*value = def
	}
}
