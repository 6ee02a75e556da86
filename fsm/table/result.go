// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/halt"
)

// Result is the outcome of one command. It is the same on every replica.
type Result struct {
	// Err is the reason why the command was rejected, or nil if it was executed. It is a
	// *hawser.Error or a *hawser.ConflictError.
	Err error
	// Version is the current description of the version that a save, rollback or fork created, or
	// that a Pin or MarkBad changed. For a retry, it is the version that the first attempt created.
	Version hawser.Version
	// Chain summarizes the delta chain that stores Version, or a vote's staged state. It is zero if
	// the version was removed.
	Chain record.Chain
	// Place is the location of the new version's keyframe or delta. It is zero for a retry.
	Place Place
	// Number is the version number that the save or delete was assigned.
	Number uint64
	// Pruned is the number of versions that a Prune removed.
	Pruned uint64
	// Repeated is set when an earlier attempt had executed the command.
	Repeated bool
	// Revision is the revision that the command created or, for a retry, that the first attempt
	// created. Otherwise it is the machine's current revision.
	Revision hawser.Revision
	// Time is the machine's clock when the command was executed or refused.
	Time time.Time
	// Grant is the result of an Acquire.
	Grant *Grant
	// Claims lists the agents that a ClaimFree requested and that its lease now holds.
	Claims []Claimed
	// Due lists the claims that a queue.Claim command granted.
	Due []DueClaim
	// Admitted is set if the limit allows a queue.Admit. Wait is the time until the rate allows the
	// start that the command has asked for, or the time left for the answer to a question.
	Admitted bool
	Wait     time.Duration
	// Scheduled lists the prefixes, with their namespaces, of the queues in which the command made
	// an agent due, now or at a later time.
	Scheduled []hawser.AgentID
	// Released is set if the command ended an existing lease, hold or queue position. More is set
	// if the command has work left and must be repeated, as an EndLease may.
	Released, More bool
	// Silent is set if an EndLease command ended a lease because it expired. It is then a lower
	// bound on the time since the holder last renewed the lease.
	Silent time.Duration
	// Txn is the state of the command's transaction after the command, or nil.
	Txn *hawser.TxnInfo
	// Message is the message that a SendMessage or its first attempt sent, without labels and
	// payload.
	Message *hawser.Message
	// Cut is the result of a MakeCut, and Rollback is the result of a RollbackCut.
	Cut      *hawser.Cut
	Rollback *hawser.RollbackReport
	// Saves are the results of the parts of a SaveAll, in their order.
	Saves []Result
	// Effect is the state of the command's effect after the command, with its result. Begun is set
	// if the caller of a BeginEffect may run the effect; stream.Append also sets it.
	Effect *hawser.Effect
	Begun  bool
	// Output holds the events that a stream.Append added to an output stream, in their stored form.
	// It must not be modified.
	Output []byte
	// Events lists the command's events in order, at most 1,000. A retry has none. They must not be
	// modified.
	Events []hawser.Event
}

// Result returns a successful result with only the revision and time set.
func (tx *Tx) Result() Result {
	return Result{Revision: hawser.Revision(tx.State.Revision), Time: Unix(tx.State.Time)}
}

// Refuse returns a result that rejects the command with err.
func (tx *Tx) Refuse(err error) (Result, error) {
	res := tx.Result()
	res.Err = err
	return res, nil
}

// Conflict rejects the command because the head of a is not the expected one.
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

// WrongGeneration returns the error for a request that refers to a version of another generation.
func WrongGeneration(op string, id hawser.AgentID, asked, have uint64) error {
	return hawser.Errorf(hawser.CodeWrongGeneration, op, id.String(),
		"the request is for generation %d, but the cluster is at generation %d; restore the newest version, then decide what to save", asked, have)
}

// NotFound returns the error for a request about an agent that does not exist.
func NotFound(op string, id hawser.AgentID, msg string) error {
	return &hawser.Error{Code: hawser.CodeNotFound, Op: op, Key: id.String(), Msg: msg}
}

// Invalid returns the error for a malformed command, which no correct node proposes.
func Invalid(op, msg string) error {
	return &hawser.Error{Code: hawser.CodeInvalid, Op: op, Msg: msg}
}

// Grant is the response to a lease's request for a resource.
type Grant struct {
	// Granted is set if the lease holds the resource, rather than waiting for it.
	Granted bool
	// Token is the fencing token.
	Token uint64
	// Head is the agent's head version, or nil if it has none. Seen is the highest version number
	// that the agent has used.
	Head *hawser.Version
	Seen uint64
	// BaseEpoch is [AgentRecord.BaseEpoch].
	BaseEpoch uint64
	// Position is the number of waiters ahead of the lease in the queue, capped at 100.
	Position int
}

// Claimed is an agent that a lease holds.
type Claimed struct {
	Agent hawser.AgentID
	Grant
}

// DueClaim is a claim on an agent that was due.
type DueClaim struct {
	Claimed
	Lease  hawser.LeaseID
	Topic  string
	Reason hawser.DueReason
	// Failures counts the postponements and expired claims since the agent's last save.
	Failures uint64
	// Repeated is set if the claim was already granted to an earlier attempt of the same request.
	Repeated bool
	// Admission reports whether the claim counts under the agent's limit.
	Admission hawser.Admission
}

// RefuseOr returns err, which stops the replica, if it is not nil. Otherwise it rejects the command
// with refusal.
func (tx *Tx) RefuseOr(refusal, err error) (Result, error) {
	if err != nil {
		return Result{}, err
	}
	return tx.Refuse(refusal)
}

// Token returns the fencing token of a grant. number is the agent's epoch for a claim, and the
// grant number for a lock.
func (tx *Tx) Token(number uint64) uint64 {
	return hawser.NewToken(hawser.Generation(tx.State.Generation), number)
}

// Damaged returns an error that stops the node because a stored value is corrupt.
func Damaged(where string, err error) error {
	return &halt.Error{Reason: halt.Damaged, Where: where, Err: err}
}

// ErrImporting returns the error for operations that must wait until a restore has finished.
func ErrImporting() error {
	return &hawser.Error{Code: hawser.CodeUnavailable, Op: "cluster", Msg: "an archive is being restored into this cluster"}
}

// DamagedOr returns err if it is not nil, and otherwise [DamagedKey] for a required record that is
// missing.
func DamagedOr(err error, what string, id hawser.AgentID, number uint64) error {
	if err != nil {
		return err
	}
	return DamagedKey(what, id, number)
}

// OrDamaged returns err if it is not nil, and otherwise a corruption error. Use it when a step
// fails that was validated earlier, because such a failure shows that the state is inconsistent.
func OrDamaged(err error, where string) error {
	if err != nil {
		return err
	}
	return Damaged(where, ErrMalformed)
}

// OtherGeneration returns the error for a request about something, such as a lease, that ended with
// an earlier generation.
func OtherGeneration(op, key string, asked, have uint64) error {
	return hawser.Errorf(hawser.CodeWrongGeneration, op, key, "the request is for generation %d, but the cluster is at generation %d; leases, claims and sessions of other generations are lost, so start again", asked, have)
}
