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
)

// Participant is the agent's part in transactions, between its steps and while a step waits
// ([Turn.Wait], [Turn.Message]): from its yes to the decision no step goes on, and steps see what
// a committed one has made of the state. A transaction whose time runs out while it waits for a
// step is aborted, with that as the reason. Its functions may be called again for one
// transaction, as those of [client.Participant].
//
// A step that waits may have changed the state without saving it. Prepare is then called twice,
// and both calls must agree to the transaction: with the saved state, which gives the next
// version, and with the state of the step, which gives what the step goes on with.
type Participant[S any] struct {
	// Prepare returns what the state becomes if the transaction commits; nil leaves it
	// as it is. The state that it gets is a copy, to be changed at will. [client.VoteNo]
	// votes no; after any other error it is called again until the deadline.
	Prepare func(ctx context.Context, state *S, req client.TxnRequest) (next *S, err error)
	// Commit and Rollback are told of the decision; nil is nothing to do.
	Commit   func(ctx context.Context, id hawser.TxnID, version uint64) error
	Rollback func(ctx context.Context, id hawser.TxnID) error
}

// participate takes part in transactions until the ownership ends.
func (t *tenure[S]) participate(ctx context.Context) error {
	return t.claim.Participate(ctx, client.Participant{
		Prepare: t.prepare, Commit: t.commit, Rollback: t.rollback,
		Schema: t.cfg.Schema, ContentType: t.cfg.Codec.ContentType(),
	})
}

// snapshot is the state of a version, encoded in the schema of this process.
type snapshot struct {
	version uint64
	state   []byte // nil if it is not known
}

// staged is what a transaction makes of the agent if it commits. A nil field stays as it is.
type staged[S any] struct {
	saved []byte // the next version
	state *S     // what steps go on with
}

// prepare waits until the step is over, or waits itself, and has the state changed. The vote
// holds nothing of a step that is not over: its messages, which a vote cannot carry, would be
// lost or sent twice if the step were done again.
func (t *tenure[S]) prepare(ctx context.Context, req client.TxnRequest) (next []byte, err error) {
	holder := holderOf(req.ID)
	if err := t.takeInTime(ctx, holder); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			t.turns.give(holder)
		}
	}()
	t.staged = staged[S]{}
	if err := t.saveFinished(ctx); err != nil {
		return nil, err
	}
	if err := t.checkHead(req.ID, req.Head); err != nil {
		return nil, err
	}
	saved, unsaved, err := t.bases(ctx)
	if err != nil {
		return nil, err
	}
	state, err := t.change(ctx, saved, req)
	if err == nil && state != nil {
		next, err = t.encode(state)
	}
	if err == nil && unsaved != nil {
		state, err = t.changeUnsaved(ctx, unsaved, req)
	}
	if err != nil {
		return nil, err
	}
	t.staged = staged[S]{next, state}
	return next, nil
}

// bases returns the state of the newest version, and that of the step that waits if it differs.
func (t *tenure[S]) bases(ctx context.Context) (saved, unsaved []byte, err error) {
	if saved, err = t.savedState(ctx); err != nil || !t.isAside {
		return saved, nil, err
	}
	if unsaved, err = t.encode(t.state); err != nil || bytes.Equal(saved, unsaved) {
		return saved, nil, err
	}
	return saved, unsaved, t.saveFirst(ctx) // a step that has begun its work leaves an agent behind
}

// savedState returns the state with which the agent would go on after a crash.
func (t *tenure[S]) savedState(ctx context.Context) ([]byte, error) {
	t.mu.Lock()
	kept := t.kept
	t.mu.Unlock()
	head := t.claim.Agent().Head()
	switch {
	case head == kept.version && kept.state != nil:
		return kept.state, nil
	case head == 0:
		return t.encode(t.cfg.New())
	}
	cp, err := t.claim.Restore(ctx, client.AtVersion(head))
	if err != nil {
		return nil, err
	}
	state, err := decode(t.cfg, head, cp.Version.Schema, cp.State)
	if err != nil {
		return nil, err
	}
	return t.encode(state)
}

// keep notes the state of a version, so that the next transaction need not restore it.
func (t *tenure[S]) keep(version uint64, state []byte) {
	if t.cfg.Participant.Prepare == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.kept = snapshot{version, state}
}

// change returns what a transaction makes of a state, nil if it stays as it is.
func (t *tenure[S]) change(ctx context.Context, data []byte, req client.TxnRequest) (*S, error) {
	state := new(S)
	if err := t.cfg.Codec.Decode(bytes.Clone(data), state); err != nil { // a codec may keep the bytes
		return nil, err
	}
	return t.cfg.Participant.Prepare(ctx, state, req)
}

// changeUnsaved is change after Prepare has agreed for the saved state. A no undoes what that
// call has prepared elsewhere: an agent that votes no is not told of the decision.
func (t *tenure[S]) changeUnsaved(ctx context.Context, data []byte, req client.TxnRequest) (*S, error) {
	state, err := t.change(ctx, data, req)
	if rollback := t.cfg.Participant.Rollback; rollback != nil && errors.Is(err, client.VoteNo("")) {
		if err := rollback(ctx, req.ID); err != nil {
			return nil, err
		}
	}
	return state, err
}

// lastMoment is the part of a transaction's time that is left when an agent that works says so.
const lastMoment = 20

// takeInTime waits for the step as long as the transaction can. Then the agent votes no, and
// whoever began the transaction learns what it has waited for.
func (t *tenure[S]) takeInTime(ctx context.Context, holder string) error {
	patience := ctx
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		patience, cancel = context.WithDeadline(ctx, deadline.Add(-time.Until(deadline)/lastMoment))
		defer cancel()
	}
	err := t.turns.take(patience, nil, holder)
	if err != nil && ctx.Err() == nil && t.turns.has(stepper) {
		return client.VoteNo(t.vitals.busy())
	}
	return err
}

// checkHead ends the tenure if the agent has a version that this process does not know, such as
// one for which an owner before has voted: what was done here is based on another state.
func (t *tenure[S]) checkHead(id hawser.TxnID, version uint64) error {
	if version <= t.claim.Agent().Head() {
		return nil
	}
	err := &hawser.Error{Code: hawser.CodeConflict, Op: "participate", Key: id.String(), Msg: fmt.Sprintf("the agent has version %d, which is to be restored first", version)}
	t.quit(err)
	return err
}

// commit has the state be what the transaction has made of it.
func (t *tenure[S]) commit(ctx context.Context, id hawser.TxnID, version uint64) error {
	if err := t.checkHead(id, version); err != nil {
		return err
	}
	holder := holderOf(id)
	if !t.turns.has(holder) { // an owner before has voted, and its state was restored
		if err := t.turns.take(ctx, nil, holder); err != nil {
			return err
		}
		t.staged = staged[S]{}
	}
	if t.staged.saved != nil {
		t.keep(version, t.staged.saved)
	}
	if t.staged.state != nil {
		t.state = t.staged.state
	}
	if commit := t.cfg.Participant.Commit; commit != nil {
		if err := commit(ctx, id, version); err != nil {
			return err
		}
	}
	t.staged = staged[S]{}
	t.turns.give(holder)
	return nil
}

func (t *tenure[S]) rollback(ctx context.Context, id hawser.TxnID) error {
	if rollback := t.cfg.Participant.Rollback; rollback != nil {
		if err := rollback(ctx, id); err != nil {
			return err
		}
	}
	t.turns.give(holderOf(id))
	return nil
}

func holderOf(id hawser.TxnID) string { return "transaction " + id.String() }
