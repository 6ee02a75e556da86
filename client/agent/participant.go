// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/graft"
	"github.com/hawserdb/hawser/client/internal/stepping"
	"github.com/hawserdb/hawser/client/internal/unknown"
	"github.com/hawserdb/hawser/client/internal/watchdog"
	"github.com/hawserdb/hawser/internal/config"
)

// Participant defines how the agent takes part in transactions. Before each step, the agent votes in
// all transactions that are queued. It also votes while a step waits in [Turn.Wait] or
// [Turn.Message]. No step runs between a yes vote and the decision, and steps see the changes of a
// committed transaction. A transaction that times out while it waits for a step is aborted with that
// reason. As with [client.Participant], each function may be called more than once. Key external work
// by the agent ([client.AgentOf]), the id and the attempt ([client.AttemptOf]).
//
// Without Commit and Rollback, the votes stay in the leader's memory until the decision. Prepare may then get a
// state that never commits, and runs again if its vote is withdrawn, so it should only change the state. With
// Commit or Rollback, each vote is stored, and Prepare gets only committed states.
//
// A waiting step may have unsaved changes. Prepare is then called twice, and both calls must accept
// the transaction. The first call gets the saved state and produces the next version. The second
// gets the step's state and produces the state with which the step resumes.
//
// If a vote would misplace a field that this build does not know ([SchemaError]), and another process
// waits for the agent, the agent calls Rollback, releases its claim, and waits again. It does so once
// per transaction.
//
// Under [Serve], all agents share these functions. Commit and Rollback often run in another process than
// Prepare, and a panic in any of them counts as an error. After a failed Prepare, Rollback can precede
// the decision, and the transaction may still commit. Rollback must therefore undo only its own agent's work.
type Participant[S any] struct {
	// Prepare returns the state that the agent will have if the transaction commits, or nil for no
	// change. It receives a copy of the state, which it may modify. Return [client.VoteNo] to vote
	// no. After any other error, Prepare is retried until the deadline. The agent also votes no if
	// Config.Check rejects the next version.
	Prepare func(ctx context.Context, state *S, req client.TxnRequest) (next *S, err error)
	// Commit and Rollback are called with the decision. Either may be nil. After an error they are
	// retried. Until they succeed, no step runs, and the agent is unhealthy. Without both, a vote
	// needs no acknowledgement, and [client.Client.TxnOf] finds its commit only in the transaction log.
	Commit   func(ctx context.Context, id hawser.TxnID, version uint64) error
	Rollback func(ctx context.Context, id hawser.TxnID) error
}

// participate casts stored votes until the ownership ends.
func (t *ownership[S]) participate(ctx context.Context, voter stepping.Voter, prepare func(context.Context, client.TxnRequest) ([]byte, error)) error {
	defer t.tracker.callbacks.Reset()
	ctx = stepping.WithVoter(ctx, t.claim.Agent().ID(), voter)
	return t.claim.Participate(ctx, client.Participant{
		Prepare: prepare, Commit: t.commit, Rollback: t.rollback,
		Schema: t.cfg.Schema, ContentType: t.cfg.Codec.ContentType(),
	})
}

// snapshot holds the state of one version, encoded with the schema of this process.
type snapshot struct {
	version uint64
	state   []byte // nil if unknown
}

// staged holds the changes to apply if a transaction commits. A nil field means no change.
type staged[S any] struct {
	saved []byte // the encoded state that becomes the agent's next version
	state *S     // the state from which the agent's steps continue
	// unknown holds the unknown fields of state.
	unknown *unknown.Fields
	// encoded is the encoding of state.
	encoded []byte
	// origins relates the parts of state to those of the waiting step's state. It is nil between steps.
	origins *graft.Origins
	// hasUnsaved is set if the waiting step has unsaved changes, so that state may differ from saved.
	hasUnsaved bool
}

// prepare waits until the step ends or starts to wait, then calls Participant.Prepare and stages
// the result. The vote excludes the changes of an unfinished step, because a vote cannot carry the
// step's messages. If the vote included those changes, the messages would be lost or sent twice
// when the step is repeated.
func (t *ownership[S]) prepare(ctx context.Context, req client.TxnRequest) (next []byte, err error) {
	if err := t.acquireInTime(ctx); err != nil {
		return nil, err
	}
	changes, err := t.stage(ctx, req)
	if err != nil {
		mayHaveVoted := t.staged != nil
		if !mayHaveVoted && isUnreadable(t.cfg.Name, err) && t.stepAside(ctx, req.ID, err) {
			return nil, err // the round keeps the lock, so that no further step begins
		}
		if !mayHaveVoted && !errors.Is(err, client.VoteNo("")) {
			t.endRound() // steps run while Prepare is retried
		}
		return nil, err
	}
	t.staged = &changes
	return changes.saved, nil
}

// stage returns the changes of a transaction.
func (t *ownership[S]) stage(ctx context.Context, req client.TxnRequest) (none staged[S], err error) {
	if err := t.saveFinished(ctx); err != nil {
		return none, err
	}
	if err := t.checkHead(req.Head); err != nil {
		return none, err
	}
	saved, unsaved, err := t.bases(ctx)
	if err != nil {
		return none, err
	}
	relation := isUnrelated
	if t.stepWaiting && unsaved == nil {
		relation = isHeld
	}
	changes, err := t.changeSaved(ctx, saved, req, relation)
	if err != nil {
		return none, err
	}
	next := changes.saved
	if unsaved != nil {
		if changes, err = t.change(ctx, unsaved, req, isHeld); err != nil {
			return none, t.withdraw(ctx, req.ID, err)
		}
	}
	changes.saved = next
	changes.hasUnsaved = unsaved != nil
	return changes, nil
}

// changeSaved is like change for a state that is or will be saved. It also checks the next version.
func (t *ownership[S]) changeSaved(ctx context.Context, data []byte, req client.TxnRequest, r relation) (staged[S], error) {
	changes, err := t.change(ctx, data, req, r)
	changes.saved = changes.encoded
	return changes, t.checkChange(ctx, req.ID, changes.saved, err)
}

// checkChange returns the error of a change that has failed with err, or whose next version is not acceptable.
func (t *ownership[S]) checkChange(ctx context.Context, id hawser.TxnID, next []byte, err error) error {
	if refusal, ok := errors.AsType[refusedStateError](err); ok {
		return t.withdraw(ctx, id, client.VoteNo(config.RedactError(refusal.Error())))
	}
	if err != nil {
		return err
	}
	return t.withdraw(ctx, id, t.checkVote(id, next))
}

// checkVote returns a no vote if Config.Check rejects the state that a yes vote would store. The next
// owner would otherwise roll that version back, and undo the commit for this agent only.
func (t *ownership[S]) checkVote(id hawser.TxnID, data []byte) error {
	if t.cfg.Check == nil || data == nil {
		return nil
	}
	defer t.awaitCPU(len(data)).Leave()
	defer t.tracker.callbacks.Begin(watchdog.InTxn("Check", id.ID))()
	state, err := t.decodeCopy(data)
	if err != nil {
		return client.VoteNo("its next state does not decode: " + config.RedactError(err.Error()))
	}
	if err := t.cfg.Check(state); err != nil {
		return client.VoteNo("the check rejects its next state: " + config.RedactError(err.Error()))
	}
	return nil
}

// decodeCopy returns a state that shares no memory with data.
func (t *ownership[S]) decodeCopy(data []byte) (*S, error) {
	if t.cfg.Codec == JSON && t.parts.hasTree() {
		d, err := decodeState[S](JSON, t.parts, bytes.Clone(data))
		return d.state, err
	}
	state := new(S)
	return state, t.cfg.Codec.Decode(bytes.Clone(data), state)
}

// bases returns the states to which a transaction must be applied. saved is the state of the newest
// version. unsaved is the state of the waiting step, and is set only if it differs from saved.
func (t *ownership[S]) bases(ctx context.Context) (saved, unsaved []byte, err error) {
	saved, err = t.savedState(ctx)
	if err != nil {
		return nil, nil, err
	}
	if !t.stepWaiting {
		return saved, nil, nil
	}
	unsaved, err = t.encode(t.state, t.unknown)
	if err != nil {
		return nil, nil, err
	}
	if bytes.Equal(saved, unsaved) {
		return saved, nil, nil
	}
	return saved, unsaved, t.saveFirst(ctx) // create a first version, so that the agent survives the death of this process
}

// savedState returns the state from which the agent would resume after a crash.
func (t *ownership[S]) savedState(ctx context.Context) ([]byte, error) {
	t.mu.Lock()
	kept := t.kept
	t.mu.Unlock()
	head := t.claim.Agent().Head()
	switch {
	case head == kept.version && kept.state != nil:
		return kept.state, nil
	case head == 0:
		return t.encode(t.cfg.New(), nil)
	}
	cp, err := t.claim.Restore(ctx, client.AtVersion(head))
	if err != nil {
		return nil, err
	}
	defer t.awaitCPU(len(cp.State)).Leave()
	d, err := decode(t.cfg, t.parts, head, cp.Version.Schema, cp.State)
	if err != nil {
		return nil, err
	}
	return t.encodeNow(d.state, d.unknown)
}

// keep caches the state of a version, so that the next transaction need not restore it. The client's
// cache holds the same bytes after a save or a commit.
func (t *ownership[S]) keep(version uint64, state []byte) {
	if t.cfg.Participant.Prepare == nil {
		state = nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.kept = snapshot{version, state}
}

// relation describes how the state to which a transaction is applied relates to a waiting step.
type relation uint8

const (
	isUnrelated relation = iota
	isHeld               // it is the step's state
	willBeHeld           // the step gets it if the open votes commit
)

// change returns the result of applying a transaction to a state. The result is zero for no change.
func (t *ownership[S]) change(ctx context.Context, data []byte, req client.TxnRequest, r relation) (staged[S], error) {
	before, origins, err := t.copyForPrepare(data, req.ID, r)
	if err != nil {
		return staged[S]{}, err
	}
	next, err := t.changeCopy(ctx, before, len(data), req)
	if next.state != nil {
		next.origins = origins
	}
	return next, err
}

// changeCopy applies a transaction to a state of the given encoded size, which no other code uses.
func (t *ownership[S]) changeCopy(ctx context.Context, before decoded[S], size int, req client.TxnRequest) (next staged[S], err error) {
	next.state, err = t.callPrepare(ctx, before.state, req)
	if err != nil {
		return staged[S]{}, err
	}
	if next.state == nil {
		return staged[S]{}, nil
	}
	defer t.awaitCPU(size).Leave()
	defer t.watchPrepare(req.ID)()
	next.encoded, next.unknown, err = t.encodeForNext(next.state, before.unknown)
	if err != nil {
		return staged[S]{}, err
	}
	return next, nil
}

// copyForPrepare decodes data, and traces the origins of its parts in a waiting step's state.
func (t *ownership[S]) copyForPrepare(data []byte, id hawser.TxnID, r relation) (decoded[S], *graft.Origins, error) {
	defer t.awaitCPU(len(data)).Leave()
	defer t.watchPrepare(id)()
	before, err := decodeState[S](t.cfg.Codec, t.parts, bytes.Clone(data)) // a codec may keep the bytes
	if err != nil || r == isUnrelated {
		return before, nil, err
	}
	base, err := t.decodeCopy(data)
	if err != nil {
		return before, nil, err
	}
	if r == willBeHeld {
		return before, graft.Trace(base, base, before.state), nil
	}
	return before, graft.Trace(t.state, base, before.state), nil
}

func (t *ownership[S]) callPrepare(ctx context.Context, state *S, req client.TxnRequest) (*S, error) {
	defer t.watchPrepare(req.ID)()
	return t.cfg.Participant.Prepare(ctx, state, req)
}

// watchPrepare makes the agent unhealthy if end is not called in time.
func (t *ownership[S]) watchPrepare(id hawser.TxnID) (end func()) {
	return t.tracker.callbacks.Begin(watchdog.InTxn("Prepare", id.ID))
}

// withdraw returns cause, which prevents a yes vote although Prepare has accepted the transaction for
// the saved state. If cause is a no vote, withdraw first calls Rollback to undo Prepare's external work,
// because an agent that votes no is never notified of the decision.
func (t *ownership[S]) withdraw(ctx context.Context, id hawser.TxnID, cause error) error {
	if rollback := t.cfg.Participant.Rollback; rollback != nil && errors.Is(cause, client.VoteNo("")) {
		defer t.tracker.callbacks.Begin(watchdog.InTxn("Rollback", id.ID))()
		if err := rollback(ctx, id); err != nil {
			return fmt.Errorf("in Rollback before a no vote: %w", err)
		}
	}
	return cause
}

// voteReserveDivisor determines the time that a busy agent reserves for sending a no vote: the
// transaction's remaining time divided by this value.
const voteReserveDivisor = 20

// acquireInTime waits for the state lock until shortly before the transaction's deadline. If a step
// still holds the lock then, acquireInTime returns a no vote, so that the initiator learns what the
// transaction waited for.
func (t *ownership[S]) acquireInTime(ctx context.Context) error {
	waitCtx := ctx
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		waitCtx, cancel = context.WithDeadline(ctx, deadline.Add(-time.Until(deadline)/voteReserveDivisor))
		defer cancel()
	}
	if t.served != nil {
		defer t.voteWait.begin()()
	}
	err := t.lock.acquire(waitCtx, t.leaving, votesHolder)
	isInStep := t.lock.heldBy(stepHolder) || t.lock.heldBy(withheldHolder)
	if waitCtx.Err() != nil && err != nil && ctx.Err() == nil && isInStep {
		return client.VoteNo(t.tracker.busy())
	}
	return err
}

// checkHead ends the ownership if the agent has a version that this process has not seen, such as
// one that a previous owner voted for. The state in this process is then outdated.
func (t *ownership[S]) checkHead(version uint64) error {
	if version <= t.claim.Agent().Head() {
		return nil
	}
	err := hawser.Errorf(hawser.CodeConflict, "participate", t.cfg.Name, "the agent has a newer version, %d, which must be restored first", version)
	t.quit(err)
	return err
}

// commit handles the commit of a transaction whose vote was not quiet. If a previous owner voted, this
// process has already restored the committed state.
func (t *ownership[S]) commit(ctx context.Context, id hawser.TxnID, version uint64) error {
	if err := t.checkHead(version); err != nil {
		return err
	}
	if err := t.lock.acquire(ctx, t.leaving, votesHolder); err != nil {
		return err
	}
	if id.ID == t.round.first.ID {
		if err := t.applyStaged(version); err != nil {
			return err
		}
	}
	commit := t.cfg.Participant.Commit
	if commit == nil {
		return nil
	}
	return t.tracker.callbacks.Attempt(watchdog.InTxn("Commit", id.ID), func() error { return commit(ctx, id, version) })
}

// applyStaged applies the changes of the last stored vote, whose transaction has committed.
func (t *ownership[S]) applyStaged(version uint64) error {
	changes := t.staged
	t.staged = nil
	if changes == nil {
		return nil
	}
	return t.apply(changes, t.round.first.ID, version)
}

// apply applies the changes of the committed transaction txn. It ends the ownership if it fails.
func (t *ownership[S]) apply(changes *staged[S], txn string, version uint64) error {
	if changes.saved != nil {
		t.keep(version, changes.saved)
	}
	if changes.state == nil {
		return nil
	}
	if changes.origins != nil {
		if err := t.keepUnchanged(changes, txn); err != nil {
			t.quit(err)
			return err
		}
		t.overlap.Commit(txn, t.state, changes.state)
	}
	t.state = changes.state
	t.unknown = changes.unknown
	return nil
}

func (t *ownership[S]) rollback(ctx context.Context, id hawser.TxnID) error {
	rollback := t.cfg.Participant.Rollback
	if rollback == nil {
		return nil
	}
	return t.tracker.callbacks.Attempt(watchdog.InTxn("Rollback", id.ID), func() error { return rollback(ctx, id) })
}
