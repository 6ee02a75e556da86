// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Participant has the functions by which an agent takes part in transactions.
// Its functions are called one at a time. Each may be called again for the same
// transaction, by this process or by the next owner of the agent, until it
// succeeds: they are idempotent by the transaction's id. Errors after which one is
// called again go to Config.Logger, as warnings: the agent's next transaction waits
// for it.
type Participant struct {
	// Prepare does the agent's part as far as it can still be undone, and
	// returns what its state becomes if the transaction commits; nil leaves the
	// state as it is. [VoteNo] votes no; after any other error it is called
	// again until the deadline. Its context ends when the transaction is
	// decided without it. It is required.
	Prepare func(ctx context.Context, req TxnRequest) (next []byte, err error)
	// Commit makes it last: the transaction is committed, and the state is the
	// version, 0 if it stayed as it was. An error has it called again. nil means
	// that there is nothing to do.
	Commit func(ctx context.Context, id hawser.TxnID, version uint64) error
	// Rollback undoes it: the transaction is aborted. It may be called without a
	// Prepare before. nil means that there is nothing to do.
	Rollback func(ctx context.Context, id hawser.TxnID) error
	// Schema and ContentType are recorded with the versions that transactions make, as
	// by the options [Schema] and [ContentType] with those that are saved.
	Schema, ContentType string
}

// TxnRequest asks an agent to take part in a transaction.
type TxnRequest struct {
	ID hawser.TxnID
	// Payload is from the initiator.
	Payload []byte
	// Deadline is on the cluster's clock; Prepare's context ends then.
	Deadline time.Time
	// Prepared is the name under which to prepare in a resource that does
	// two-phase commit itself; see [hawser.PreparedID].
	Prepared hawser.PreparedID
	// Head is the agent's newest version, 0 for none, on which the next state is
	// to be based. If it moves before the vote, Prepare is called again.
	Head uint64
}

// voteNoError is an error that votes no.
type voteNoError struct{ reason string }

func (v *voteNoError) Error() string { return "votes no: " + v.reason }

// Is makes all errors of [VoteNo] match each other.
func (*voteNoError) Is(target error) bool {
	_, ok := target.(*voteNoError)
	return ok
}

// VoteNo is the error by which a Prepare aborts a transaction for good. The
// reason, at most hawser.MaxReason bytes, is told to all who ask.
func VoteNo(reason string) error { return &voteNoError{reason} }

// Participate takes part in the agent's transactions until ctx or the claim
// ends; then it returns why. What it had not finished the agent's next owner
// goes on with: a yes binds the agent, not the process.
//
// A state that a transaction made is the handle's head from then on, as if it
// had saved it. From the yes to the decision other writes to the agent are
// refused with *hawser.TxnLockedError.
func (c *Claim) Participate(ctx context.Context, p Participant) error {
	return c.Do(ctx, func(ctx context.Context) error {
		err := c.agent.participate(ctx, p, c.grant.GetToken())
		if lost := c.Err(); lost != nil {
			return lost
		}
		return err
	})
}

// Participate is [Claim.Participate] for an agent that nobody claims. Only one
// process may do it.
func (a *Agent) Participate(ctx context.Context, p Participant) error {
	return a.participate(ctx, p, 0)
}

func (a *Agent) participate(ctx context.Context, p Participant, fence uint64) error {
	if a.err != nil {
		return a.err
	}
	if p.Prepare == nil {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "participate", Key: a.id.String(), Msg: "it needs a Prepare"}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	w := &attendant{agent: a, fence: fence, participant: p, news: newMailbox()}
	done := make(chan struct{})
	go func() {
		defer close(done)
		cancel(w.listen(ctx))
	}()
	err := w.attend(ctx)
	cancel(err)
	<-done
	return err
}

// attendant takes part in an agent's transactions. listen and attend run in a
// goroutine each.
type attendant struct {
	agent       *Agent
	fence       uint64
	participant Participant
	news        *mailbox

	// What follows is attend's own.

	// voted is the last transaction that was voted in, and staged what came with a yes,
	// nil for none.
	voted  txnKey
	staged *stagedState
	// finished are decisions that were acknowledged and may still be told of.
	finished map[txnKey]bool
}

// txnKey tells a transaction from another one that has its id once it is forgotten.
type txnKey struct {
	id    string
	begun int64 // ns of the cluster's clock
}

func keyOf(t hawser.TxnInfo) txnKey { return txnKey{t.ID.ID, t.BegunAt.UnixNano()} }

// stagedState is the state that a vote has staged.
type stagedState struct {
	txn string
	// asked is the revision of the news that asked for the vote: it was the
	// transaction's turn then.
	asked uint64
	state []byte
	at    versionAt // but for the number
	// answered: the chain of at is known.
	answered bool
}

// listen has the news told until ctx ends, or for good.
func (w *attendant) listen(ctx context.Context) error {
	req := &hawserv1.ParticipateRequest{Agent: wire.AgentToProto(w.agent.id)}
	cl := w.agent.client.read("participate", w.agent.id.String(), readOptions{})
	for m, err := range resume(ctx, cl, hawserv1.NewTransactionsClient(cl).Participate, req) {
		if err != nil {
			return err
		}
		w.news.put(m)
	}
	return nil
}

// attend does what the news asks for until ctx ends, or it cannot go on.
func (w *attendant) attend(ctx context.Context) error {
	w.finished = make(map[txnKey]bool)
	for {
		m, err := w.news.next(ctx)
		if err != nil {
			return err
		}
		if err := w.adopt(ctx, m); err != nil {
			return err
		}
		for _, t := range m.GetOpen() {
			if err := w.finish(ctx, wire.TxnFromProto(t), m.GetHeader().GetGeneration()); err != nil {
				return err
			}
		}
		w.tidy(m)
		if err := w.vote(ctx, m); err != nil {
			return err
		}
	}
}

// adopt moves the handle to a version that a transaction made of what this
// process has staged, or forgets that when it came to nothing.
func (w *attendant) adopt(ctx context.Context, m *hawserv1.ParticipateResponse) error {
	if w.staged == nil {
		return nil
	}
	v := wire.VersionFromProto(m.GetHead())
	if v.Txn != w.staged.txn || v.SHA256 != w.staged.at.sha {
		if m.GetTurn().GetId().GetId() != w.staged.txn && m.GetHeader().GetRevision() >= w.staged.asked {
			w.staged = nil
		}
		return nil
	}
	if err := w.agent.take(ctx, "participate"); err != nil {
		return err
	}
	w.agent.adopt(v, w.staged.at.generation)
	w.agent.give()
	at := w.staged.at
	at.number = v.Number
	if w.staged.answered {
		w.agent.client.cache.keep(at, w.staged.state)
	}
	w.staged = nil
	return nil
}

// tidy forgets decisions that the news no longer lists.
func (w *attendant) tidy(m *hawserv1.ParticipateResponse) {
	told := make(map[txnKey]bool, len(m.GetOpen()))
	for _, t := range m.GetOpen() {
		told[txnKey{t.GetId().GetId(), t.GetBegunAt().AsTime().UnixNano()}] = true
	}
	maps.DeleteFunc(w.finished, func(t txnKey, _ bool) bool { return !told[t] })
}

// finish does what a decision says, and acknowledges it.
func (w *attendant) finish(ctx context.Context, t hawser.TxnInfo, generation uint64) error {
	if w.finished[keyOf(t)] {
		return nil
	}
	if err := w.insist(ctx, t.ID, func() error { return w.act(ctx, t) }); err != nil {
		return err
	}
	req := &hawserv1.AcknowledgeRequest{
		Id: wire.TxnIDToProto(t.ID), Agent: wire.AgentToProto(w.agent.id), Committed: t.State == hawser.TxnCommitted, Fence: w.fence,
		Generation: generation,
	}
	err := insist(ctx, isPassing, func() error {
		_, err := hawserv1.NewTransactionsClient(w.agent.client.change("acknowledge", t.ID.String())).Acknowledge(ctx, req)
		return err
	})
	if err != nil && !errors.Is(err, hawser.ErrNotFound) { // somebody has resolved it, and it is over
		return err
	}
	w.finished[keyOf(t)] = true
	return nil
}

func (w *attendant) act(ctx context.Context, t hawser.TxnInfo) error {
	if t.State == hawser.TxnAborted {
		return w.rollback(ctx, t.ID)
	}
	if w.participant.Commit == nil {
		return nil
	}
	version := uint64(0)
	for _, p := range t.Participants {
		if p.Agent == w.agent.id {
			version = p.Version
		}
	}
	return w.participant.Commit(ctx, t.ID, version)
}

func (w *attendant) rollback(ctx context.Context, id hawser.TxnID) error {
	if w.participant.Rollback == nil {
		return nil
	}
	return w.participant.Rollback(ctx, id)
}

// vote votes in the transaction whose turn it is, unless the agent has.
func (w *attendant) vote(ctx context.Context, m *hawserv1.ParticipateResponse) error {
	t := wire.TxnFromProto(m.GetTurn())
	if m.GetTurn() == nil || t.State.Decided() || keyOf(t) == w.voted {
		return nil
	}
	if w.bound(t) {
		return nil
	}
	left := t.DeadlineAt.Sub(m.GetHeader().GetMachineTime().AsTime())
	voting, end := context.WithTimeout(ctx, max(left, 0))
	defer end()
	preparing, cancel := context.WithCancel(voting)
	defer cancel()
	defer w.news.watch(t.ID.ID, cancel)()
	b := &ballot{
		w: w, id: t.ID, generation: hawser.Generation(m.GetHeader().GetGeneration()), asked: m.GetHeader().GetRevision(),
		req: TxnRequest{ID: t.ID, Payload: m.GetPayload(), Deadline: t.DeadlineAt, Prepared: w.prepared(m, t.ID), Head: m.GetHead().GetNumber()},
	}
	cast, err := b.cast(preparing, voting)
	switch {
	case cast:
		w.voted = keyOf(t)
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil && preparing.Err() == nil && !over(err):
		return err
	}
	w.voted = keyOf(t)
	return w.settle(ctx, t.ID, b.generation)
}

// settle is for a transaction in which no vote is known to be taken: it was
// decided without this agent, or is about to be, and what was prepared is undone;
// or the answer to the vote did not come in time, or an owner before has voted.
// Then the yes counts, and the decision is told like any other: what was promised
// must not be undone.
func (w *attendant) settle(ctx context.Context, id hawser.TxnID, generation hawser.Generation) error {
	aborted := false
	err := insist(ctx, isPassing, func() error {
		t, err := w.agent.client.showTxn(ctx, id.ID, &hawserv1.ShowTransactionRequest{Past: true, Read: &hawserv1.ReadOptions{
			Consistency: hawserv1.Consistency_CONSISTENCY_LINEARIZABLE, Generation: uint64(generation), // a node that is behind may not have it yet
		}})
		switch {
		case errors.Is(err, hawser.ErrNotFound) || err == nil && t.State == hawser.TxnAborted:
			aborted = true
			return nil
		case err == nil && t.State == hawser.TxnPending && !w.bound(t):
			return &hawser.Error{Code: hawser.CodeUnavailable, Op: "settle", Key: id.String(), Msg: "it is not decided"}
		}
		return err
	})
	if err != nil || !aborted {
		return err
	}
	return w.insist(ctx, id, func() error { return w.rollback(ctx, id) })
}

// bound reports whether the agent has voted.
func (w *attendant) bound(t hawser.TxnInfo) bool {
	return slices.ContainsFunc(t.Participants, func(p hawser.TxnParticipant) bool {
		return p.Agent == w.agent.id && p.Vote != hawser.VoteNone
	})
}

func (w *attendant) prepared(m *hawserv1.ParticipateResponse, id hawser.TxnID) hawser.PreparedID {
	var cluster [16]byte
	copy(cluster[:], m.GetHeader().GetClusterId())
	_, epoch := hawser.SplitToken(w.fence)
	return hawser.NewPreparedID(cluster, hawser.Generation(m.GetHeader().GetGeneration()), id, w.agent.id, epoch)
}

// over is for the answers to a vote that comes too late.
func over(err error) bool {
	return errors.Is(err, hawser.ErrRefused) || errors.Is(err, hawser.ErrNotFound) || errors.Is(err, hawser.ErrRequestMismatch)
}

// insist calls f, which has the participant do something for a transaction, until
// it succeeds, or ctx ends.
func (w *attendant) insist(ctx context.Context, id hawser.TxnID, f func() error) error {
	failures := 0
	return insist(ctx, func(err error) bool {
		failures++
		w.complain(id, failures, err)
		return true
	}, f)
}

// complain logs that the participant has failed so many times in a row: the first
// time, the second, the fourth, and so on.
func (w *attendant) complain(id hawser.TxnID, failures int, err error) {
	if failures&(failures-1) != 0 {
		return
	}
	w.agent.client.cfg.Logger.Warn("participant failed and is called again; its agent's transactions wait",
		"agent", w.agent.id.String(), "txn", id.ID, "failures", failures, "error", err)
}
