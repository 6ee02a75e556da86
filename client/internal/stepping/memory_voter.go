// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stepping

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser"
)

// ErrStoredVotes reports that the cluster's feature level has only stored votes.
var ErrStoredVotes = errors.New("the cluster does not support votes in memory")

// MemoryVoter prepares the votes that the leader keeps in its memory. One goroutine calls the methods for each
// agent.
type MemoryVoter interface {
	// Prepare applies a transaction. Its context ends if the vote is no longer needed. After any error but a
	// no vote, the leader asks again later.
	Prepare(ctx context.Context, ask Ask) (Prepared, error)
	// Format returns the schema and the content type of the voter's states.
	Format() (schema, contentType string)
}

// Owner is the [MemoryVoter] of a claimed agent. Its Prepare keeps the agent's steps from running until
// EndRound is called.
type Owner interface {
	MemoryVoter
	// EndRound is called when no vote is open.
	EndRound()
	// HasWaitingStep reports whether a step waits for EndRound.
	HasWaitingStep() bool
	// CheckHead returns an error if the agent's state lacks the version that a transaction has created.
	CheckHead(version uint64) error
}

// Ask is the request for a vote.
type Ask struct {
	// Request has the fields of client.TxnRequest.
	Request struct {
		ID       hawser.TxnID
		Payload  []byte
		Deadline time.Time
		Prepared hawser.PreparedID
		Head     uint64
		Attempt  uint64
		Agent    string
	}
	// Ahead is the state that the agent's open votes would leave. It is nil if they change nothing, and must not
	// be modified.
	Ahead []byte
	// Load returns the state to which an agent without a claim applies the transaction, and its version. It is
	// nil for an [Owner]. The state must not be modified.
	Load func() (hawser.Version, []byte, error)
	// Failures counts the agent's earlier failures in this transaction.
	Failures int
	// IsInherited is as in [Queue].
	IsInherited bool
}

// Prepared is a yes vote.
type Prepared struct {
	// State is the next state, or nil for no change. It is never modified.
	State []byte
	// IsLast forbids another vote before the decision.
	IsLast bool
	// Took is the time that the agent has worked on the vote. It is also used with a no vote.
	Took time.Duration
	// Commit, if not nil, is called if the transaction commits. An error ends the voter.
	Commit func(version uint64) error
}
