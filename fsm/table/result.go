// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/halt"
)

// Result is the outcome of one command. It is the same on every replica.
type Result struct {
	// Err refuses the command, nil when it was executed: a
	// *hawser.Error or *hawser.ConflictError.
	Err error
	// Version was made by a save, rollback or fork, or by the first attempt of a
	// repeat, and is described as it is now; Pin and MarkBad have changed it.
	Version hawser.Version
	// Chain sums up how that version is stored, or what a vote has staged; zero
	// when it is gone.
	Chain record.Chain
	// Place is where the content of a new version is stored; zero for a repeat.
	Place Place
	// Number in the agent's chain was given to the save or delete.
	Number uint64
	// Pruned is how many versions a Prune removed.
	Pruned uint64
	// Repeated is set when an earlier attempt had executed the command.
	Repeated bool
	// Revision is the one that the command made; of a repeat the one that the
	// first attempt made, else the machine's.
	Revision hawser.Revision
	// Time is the machine's clock when the command was executed or refused.
	Time time.Time
	// Grant answers an Acquire.
	Grant *Grant
	// Claims are held by the lease of a ClaimFree, of the agents that it names.
	Claims []Claimed
	// Released is set when a lease, hold or place in a queue was there and has ended,
	// More when EndLease is to be repeated.
	Released, More bool
	// Silent is for how long at least the holder of a lease gave no sign of life, if an EndLease has
	// ended it for that.
	Silent time.Duration
	// Txn is how the transaction stands after a command that concerns one, nil
	// when there is none.
	Txn *hawser.TxnInfo
	// Message was sent by a SendMessage, or by its first attempt. Labels and payload
	// are left out.
	Message *hawser.Message
	// Cut was made by a MakeCut; Rollback reports on a RollbackCut.
	Cut      *hawser.Cut
	Rollback *hawser.RollbackReport
	// Saves are the results of the parts of a SaveAll, in their order.
	Saves []Result
	// Effect is how the effect stands after a command that concerns one, with its
	// result; Begun is set when the caller of a BeginEffect may run it.
	Effect *hawser.Effect
	Begun  bool
	// Events of the command, in order, 1,000 at most; a repeat has none. They must not be modified.
	Events []hawser.Event
}

// Result is that of a command that was executed and has nothing to tell.
func (tx *Tx) Result() Result {
	return Result{Revision: hawser.Revision(tx.State.Revision), Time: Unix(tx.State.Time)}
}

// Refuse is the result of a command that was refused.
func (tx *Tx) Refuse(err error) (Result, error) {
	res := tx.Result()
	res.Err = err
	return res, nil
}

// Conflict is a refusal because a's head is not the one expected.
func (tx *Tx) Conflict(a *Agent, expected *uint64) (Result, error) {
	e := &hawser.ConflictError{Agent: a.ID, Expected: expected}
	head, err := tx.HeadOf(a)
	if err != nil {
		return Result{}, err
	}
	if head != nil {
		e.Head = *head
	}
	return tx.Refuse(e)
}

// WrongGeneration refuses a request about a version that is of another generation.
func WrongGeneration(op string, id hawser.AgentID, asked, have uint64) error {
	return &hawser.Error{
		Code: hawser.CodeWrongGeneration, Op: op, Key: id.String(),
		Msg: fmt.Sprintf("the request is of generation %d, the cluster of %d; restore the head, then decide", asked, have),
	}
}

// NotFound refuses a request about an agent that is not there.
func NotFound(op string, id hawser.AgentID, msg string) error {
	return &hawser.Error{Code: hawser.CodeNotFound, Op: op, Key: id.String(), Msg: msg}
}

// Invalid refuses what no node proposes.
func Invalid(op, msg string) error {
	return &hawser.Error{Code: hawser.CodeInvalid, Op: op, Msg: msg}
}

// Grant answers a lease that asks for a resource.
type Grant struct {
	// Granted is set when the lease holds the resource, and waits no more.
	Granted bool
	// Token is the fence.
	Token uint64
	// Head is the head of the agent, nil when it has no version, and Seen the
	// newest number of its chain.
	Head *hawser.Version
	Seen uint64
	// Position is how many are before it in the queue, 100 for more than that.
	Position int
}

// Claimed is an agent that a lease holds.
type Claimed struct {
	Agent hawser.AgentID
	Grant
}

// RefuseOr refuses, or stops the replica.
func (tx *Tx) RefuseOr(refusal, err error) (Result, error) {
	if err != nil {
		return Result{}, err
	}
	return tx.Refuse(refusal)
}

// Token makes a fencing token of the number of a claim or lock.
func (tx *Tx) Token(number uint64) uint64 {
	return hawser.NewToken(hawser.Generation(tx.State.Generation), number)
}

// Damaged stops the node: a stored value is not what was written.
func Damaged(where string, err error) error {
	return &halt.Error{Reason: halt.Damaged, Where: where, Err: err}
}

// ErrImporting refuses what has to wait until an archive was restored.
func ErrImporting() error {
	return &hawser.Error{Code: hawser.CodeUnavailable, Op: "cluster", Msg: "an archive is being restored into it"}
}

// DamagedOr is err, or [DamagedKey] for something that must be there.
func DamagedOr(err error, what string, id hawser.AgentID, number uint64) error {
	if err != nil {
		return err
	}
	return DamagedKey(what, id, number)
}

// OrDamaged is for what was possible when it was planned: if it is refused, the
// state is not what it says.
func OrDamaged(err error, where string) error {
	if err != nil {
		return err
	}
	return Damaged(where, ErrMalformed)
}

// OtherGeneration refuses a request about something that ends with a generation.
func OtherGeneration(op, key string, asked, have uint64) error {
	return &hawser.Error{
		Code: hawser.CodeWrongGeneration, Op: op, Key: key,
		Msg: fmt.Sprintf("the request is of generation %d, the cluster of %d; what was held is lost: begin anew", asked, have),
	}
}
