// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package readindex

import (
	"context"
	"errors"
	"time"
)

// Answer is a voter's description of itself.
type Answer struct {
	// Node is the responder's ID. An answer from a node other than the one polled is ignored.
	Node string
	// Term is the voter's current term.
	Term uint64
	// Wall is the voter's wall clock time.
	Wall time.Time
}

// Machine is the part of the state machine that reads wait for.
type Machine interface {
	// Wait returns once the machine has applied index, or when ctx ends.
	Wait(ctx context.Context, index uint64) error
}

const (
	// roundTimeout is the timeout of a round and of each request in it.
	roundTimeout = 500 * time.Millisecond
	// hedgeDelay is the time that a round waits for the first voters before it polls the rest.
	hedgeDelay = 5 * time.Millisecond
	// leaderTimeout is the timeout of one ReadIndexAtLeader call.
	leaderTimeout = 2 * time.Second
	// idleRoundInterval is the interval at which a leader runs a round even without readers.
	idleRoundInterval = time.Second
	// maxWaiting is the max number of callers that wait for one round.
	maxWaiting = 65536
)

// Config configures an [Indexer]. All functions except OnAnswer are required. They are called from
// several goroutines, and those without a context must return quickly.
type Config struct {
	// Self is the node's own id.
	Self string
	// Term returns the node's current Raft term.
	Term func() uint64
	// ReadyTerm returns the term in which the node is the serving leader, or 0.
	ReadyTerm func() uint64
	// CommitIndex returns Raft's commit index.
	CommitIndex func() uint64
	// Voters returns the IDs of the voters of the latest configuration, whether or not it is
	// committed.
	Voters func() []string
	// Ask polls one voter, and sends it the term in which this node leads. It must return promptly
	// once ctx is done.
	Ask func(ctx context.Context, voter string, term uint64) (Answer, error)
	// ReadIndexAtLeader asks the leader for its LeaderIndex. It returns soon
	// after ctx ends, and with an error of [hawser.CodeUnavailable] when no
	// leader is known.
	ReadIndexAtLeader func(ctx context.Context) (uint64, error)
	// Machine is the local state machine.
	Machine Machine
	// OnAnswer receives every answer, including late ones. It may be nil, and must return quickly.
	OnAnswer func(voter string, a Answer)
}

func (c *Config) check() error {
	switch {
	case c.Self == "":
		return errors.New("read: config: Self is empty")
	case c.Term == nil, c.ReadyTerm == nil, c.CommitIndex == nil, c.Voters == nil, c.Ask == nil,
		c.ReadIndexAtLeader == nil, c.Machine == nil:
		return errors.New("read: config: a required function or the Machine is nil")
	}
	return nil
}
