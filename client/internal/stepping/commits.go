// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stepping

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser"
)

// Voter is a participant that applies every commit to the agent's state in memory before the next
// save. Its methods are called on the goroutine of the participant's callbacks.
type Voter interface {
	// IsQuiet reports whether the prepared vote needs no acknowledgement. The voter then learns the
	// decision from Update, because Commit and Rollback may not be called.
	IsQuiet() bool
	// Update is called after the callbacks of all decided transactions, and before Prepare is called
	// for q.First. An error ends the participation.
	Update(q Queue) error
}

// ErrLeft ends a participation between two callbacks, when no prepared work lacks a vote.
var ErrLeft = errors.New("the participant has left")

// ServedVoter is a [Voter] that holds its agent only briefly. Its callbacks may return [ErrLeft].
type ServedVoter interface {
	// Labels returns the labels that a vote must keep.
	Labels() map[string]string
	// Idle returns the context in which to wait for the next update. It may end with [ErrLeft].
	Idle(ctx context.Context) (context.Context, context.CancelFunc)
	// Retrying is called when a callback has failed, and will be retried under this claim.
	Retrying()
	// RetriesDecision reports whether to retry a failed Commit or Rollback under this claim. Otherwise
	// the participation ends with the error, and the cluster grants the agent again.
	RetriesDecision(failures int) bool
}

// Queue describes an agent's transactions at one revision.
type Queue struct {
	// First is the agent's oldest undecided transaction. It is zero if there is none.
	First Attempt
	// HasVoted is set if this owner or a previous one has voted in First.
	HasVoted bool
	// Now is the cluster time.
	Now time.Time
	// Head is the agent's newest version, and HeadTxn is the id of the transaction that created it, if any.
	Head    uint64
	HeadTxn string
	// HasCommitted is set if Head has the state of the voter's last vote.
	HasCommitted bool
	// IsInherited is set if the claim belongs to "hawser agent run", so that the voter cannot release it.
	IsInherited bool
}

// Attempt identifies a transaction, even if its id is reused.
type Attempt struct {
	ID string
	// Begun is the cluster time in nanoseconds.
	Begun int64
}

type voterKey struct{ agent hawser.AgentID }

// WithVoter returns the context for the agent's participant v.
func WithVoter(ctx context.Context, agent hawser.AgentID, v Voter) context.Context {
	return context.WithValue(ctx, voterKey{agent}, v)
}

// VoterOf returns the agent's voter from [WithVoter], or nil.
func VoterOf(ctx context.Context, agent hawser.AgentID) Voter {
	v, _ := ctx.Value(voterKey{agent}).(Voter)
	return v
}

// AppliesCommits reports whether ctx comes from [WithVoter] for the agent.
func AppliesCommits(ctx context.Context, agent hawser.AgentID) bool {
	return VoterOf(ctx, agent) != nil
}
