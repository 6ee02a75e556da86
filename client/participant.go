// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/stepping"
	"github.com/hawserdb/hawser/client/internal/watchdog"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Participant holds the callbacks with which an agent takes part in transactions. The client calls
// them one at a time. This process or the agent's next owner may call a callback again, so each
// callback must be idempotent.
//
// Key external work by the agent ([AgentOf]), the id and the attempt ([AttemptOf]), and let Rollback
// free only that key. All participants of a transaction get the same id, and one id can be prepared,
// rolled back, prepared again and committed.
//
// If a callback's error causes a retry, the client logs it to Config.Logger as a warning, because
// the retries block the agent's next transaction. The owner of a claim is also unhealthy while
// Commit or Rollback fails.
type Participant struct {
	// Prepare does the reversible part of the agent's work, and returns the state that the agent
	// gets if the transaction commits. A nil state means no change. Return [VoteNo] to vote no.
	// After any other error, Prepare is retried until the deadline, and the error of the timeout
	// names the last error. Its context is canceled if the transaction is decided without this vote.
	// Prepare is required.
	Prepare func(ctx context.Context, req TxnRequest) (next []byte, err error)
	// Commit finalizes the work after the transaction has committed. version is the agent's new
	// version, or 0 if its state did not change. Commit is retried after an error. It may be nil.
	Commit func(ctx context.Context, id hawser.TxnID, version uint64) error
	// Rollback undoes this agent's work. It is called after an abort, but also before the decision if
	// the agent has not voted yes, and Prepare may then run again for the same attempt. Rollback may be
	// called without a preceding Prepare. It may be nil.
	Rollback func(ctx context.Context, id hawser.TxnID) error
	// Schema and ContentType are recorded with the versions that transactions create, like the
	// options [Schema] and [ContentType] of a save. An empty Schema keeps the agent's schema.
	Schema, ContentType string
	// KeepPosition has no effect.
	//
	// Deprecated: A transaction never moves the handle; see [Claim.Participate].
	KeepPosition bool
}

// TxnRequest asks an agent to take part in a transaction.
type TxnRequest struct {
	ID hawser.TxnID
	// Payload is the data that the initiator sent to this agent.
	Payload []byte
	// Deadline is on the cluster's clock; Prepare's context ends then.
	Deadline time.Time
	// Prepared is the name to use in an external resource that supports two-phase commit; see
	// [hawser.PreparedID].
	Prepared hawser.PreparedID
	// Head is the version on which the next state must be based: the agent's newest, or 0 if it has
	// none. If the head changes before the vote, Prepare is called again.
	Head uint64
	// Attempt distinguishes the transactions with one id; see [AttemptOf].
	Attempt uint64
	// Agent is the name of the agent that votes, without its namespace; see [AgentOf].
	Agent string
}

type (
	agentKey   struct{}
	attemptKey struct{}
)

// AgentOf returns the agent for which a [Participant]'s callback got ctx. It returns the zero value for
// any other context.
func AgentOf(ctx context.Context) hawser.AgentID {
	agent, _ := ctx.Value(agentKey{}).(hawser.AgentID)
	return agent
}

// AttemptOf returns the TxnInfo.Attempt of the transaction for which a [Participant]'s callback got
// ctx. The number is the same in every callback and owner, and higher for a later transaction with the
// same id. It is 0 for any other context.
func AttemptOf(ctx context.Context) uint64 {
	attempt, _ := ctx.Value(attemptKey{}).(uint64)
	return attempt
}

// voteNoError is the error that [VoteNo] returns.
type voteNoError struct{ reason string }

func (v *voteNoError) Error() string { return "votes no: " + v.reason }

// Is makes all errors of [VoteNo] match each other.
func (*voteNoError) Is(target error) bool {
	_, ok := target.(*voteNoError)
	return ok
}

// VoteNo returns the error with which Prepare aborts a transaction. The reason has at most
// hawser.MaxReason bytes, and is visible to every caller that queries the transaction.
func VoteNo(reason string) error { return &voteNoError{reason} }

// Participate takes part in the agent's transactions until ctx or the claim ends, and returns the
// cause. The agent's next owner completes any unfinished transaction, because a yes vote binds the
// agent rather than the process.
//
// A transaction does not move the handle, and neither does a callback that reads its result. A
// save that is based on a version before the transaction therefore fails with a
// *hawser.ConflictError; restore, and try again. A program that keeps its state current in Commit
// stores the callback's version with that state, unless it is 0, and saves with [ExpectVersion].
//
// Between a yes vote and the decision, other writes to the agent fail with *hawser.TxnLockedError.
func (c *Claim) Participate(ctx context.Context, p Participant) error {
	return c.Do(ctx, func(ctx context.Context) error {
		if !stepping.AppliesCommits(ctx, c.agent.id) { // package agent watches the callbacks itself
			var callbacks watchdog.Callbacks
			p = p.watched(&callbacks)
			defer c.reportStalls(ctx, &callbacks)()
		}
		err := c.agent.participate(ctx, p, c.grant.GetToken())
		if lost := c.Err(); lost != nil {
			return lost
		}
		return err
	})
}

// Participate is like [Claim.Participate], for an agent that is not claimed. Only one process may
// call it for an agent.
func (a *Agent) Participate(ctx context.Context, p Participant) error {
	return a.participate(ctx, p, 0)
}

func (a *Agent) participate(ctx context.Context, p Participant, fence uint64) error {
	if a.err != nil {
		return a.err
	}
	if p.Prepare == nil {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "participate", Key: a.id.String(), Msg: "a Prepare function is required"}
	}
	ctx, leave := stepping.Outside(ctx) // a callback is no part of a step, even if a step has started the participant
	defer leave()
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, agentKey{}, a.id))
	defer cancel(nil)
	view := a.newView(ctx)
	ctx = context.WithValue(ctx, viewKey{a}, view)
	a.view.Store(view)
	defer a.view.CompareAndSwap(view, nil)
	w := &participantRunner{agent: a, fence: fence, participant: p, view: view, updates: newMailbox(), voter: stepping.VoterOf(ctx, a.id)}
	w.served, _ = w.voter.(stepping.ServedVoter)
	done := make(chan struct{})
	go func() {
		defer close(done)
		cancel(w.listen(ctx))
	}()
	err := w.run(ctx)
	cancel(err)
	<-done
	return err
}

// participantRunner runs a [Participant] for one agent. It uses one goroutine for
// [participantRunner.listen] and another for [participantRunner.run].
type participantRunner struct {
	agent       *Agent
	fence       uint64
	participant Participant
	view        *participantView
	updates     *mailbox
	voter       stepping.Voter       // nil outside of package agent
	served      stepping.ServedVoter // nil outside of agent.Serve

	// The fields below belong to the goroutine that runs [participantRunner.run].

	// voted is the last transaction in which the agent voted. staged is the state sent with a yes
	// vote, or nil.
	voted  txnKey
	staged *stagedState
	// finished is the set of transactions whose decisions the agent has acknowledged. They stay in
	// the set while updates from the cluster still list them.
	finished map[txnKey]bool
}

// txnKey identifies a transaction uniquely, even if its id is reused.
type txnKey = stepping.Attempt

func keyOf(t hawser.TxnInfo) txnKey { return txnKey{ID: t.ID.ID, Begun: t.BegunAt.UnixNano()} }

func keyOfProto(t *hawserv1.Transaction) txnKey {
	return txnKey{ID: t.GetId().GetId(), Begun: t.GetBegunAt().AsTime().UnixNano()}
}

// stagedState is the state that a vote has staged.
type stagedState struct {
	txn txnKey
	// askedRevision is the revision at which the cluster asked the agent to vote. At that revision,
	// the transaction was first in the agent's queue.
	askedRevision uint64
	state         []byte      // is never modified
	at            versionMeta // describes the staged state; its version number is unknown until the commit
	// answered is true once the cluster has responded to the vote. The delta chain information in
	// at.chain is valid only after that response.
	answered bool
}

// listen passes updates from the cluster to the mailbox, until ctx ends or a permanent error
// occurs.
func (w *participantRunner) listen(ctx context.Context) error {
	req := &hawserv1.ParticipateRequest{Agent: wire.AgentToProto(w.agent.id)}
	cl := w.agent.client.read("participate", w.agent.id.String(), readOptions{})
	for m, err := range resume(ctx, cl, hawserv1.NewTransactionsClient(cl).Participate, req) {
		if err != nil {
			return err
		}
		w.updates.put(m)
	}
	return nil
}

// run processes updates until ctx ends or a permanent error occurs.
func (w *participantRunner) run(ctx context.Context) error {
	w.finished = make(map[txnKey]bool)
	for {
		m, err := w.nextUpdate(ctx)
		if err != nil {
			return err
		}
		hasCommitted, err := w.adopt(ctx, m)
		if err != nil {
			return err
		}
		for _, t := range m.GetOpen() {
			if err := w.finish(ctx, wire.TxnFromProto(t), m.GetHeader().GetGeneration()); err != nil {
				return err
			}
		}
		w.pruneFinished(m)
		if err := w.updateVoter(m, hasCommitted); err != nil {
			return err
		}
		if err := w.vote(ctx, m); err != nil {
			return err
		}
	}
}

func (w *participantRunner) nextUpdate(ctx context.Context) (*hawserv1.ParticipateResponse, error) {
	if w.served == nil {
		return w.updates.next(ctx)
	}
	ctx, cancel := w.served.Idle(ctx)
	defer cancel()
	return w.updates.next(ctx)
}

// updateVoter passes an update to package agent.
func (w *participantRunner) updateVoter(m *hawserv1.ParticipateResponse, hasCommitted bool) error {
	if w.voter == nil {
		return nil
	}
	return w.voter.Update(stepping.Queue{
		First:        keyOfProto(m.GetTurn()),
		HasVoted:     w.hasVoted(wire.TxnFromProto(m.GetTurn())),
		Now:          m.GetHeader().GetMachineTime().AsTime(),
		Head:         m.GetHead().GetNumber(),
		HeadTxn:      m.GetHead().GetTxn(),
		HasCommitted: hasCommitted,
		IsInherited:  w.agent.isInherited && w.fence == w.agent.token,
	})
}

// adopt records and caches the version that a committed transaction created, if that
// version has the state that this participant sent with its vote. If the transaction ended without
// creating such a version, adopt discards that state.
func (w *participantRunner) adopt(ctx context.Context, m *hawserv1.ParticipateResponse) (hasCommitted bool, err error) {
	if w.staged == nil {
		return false, nil
	}
	v := wire.VersionFromProto(m.GetHead())
	isOlder := uint64(v.Revision) <= w.staged.askedRevision // an earlier transaction may have had the same id
	if isOlder || v.Txn != w.staged.txn.ID || v.SHA256 != w.staged.at.sha {
		if keyOfProto(m.GetTurn()) != w.staged.txn && m.GetHeader().GetRevision() >= w.staged.askedRevision {
			w.staged = nil
		}
		return false, nil
	}
	if err := w.agent.lock(ctx, "participate"); err != nil {
		return false, err
	}
	w.view.observe(positionAt(v, w.staged.at.generation))
	w.agent.unlock()
	at := w.staged.at
	at.number = v.Number
	if w.staged.answered {
		w.agent.client.cache.keep(at, w.staged.state, true)
	}
	w.staged = nil
	return true, nil
}

// pruneFinished removes from w.finished the transactions that the cluster's update m no longer
// lists.
func (w *participantRunner) pruneFinished(m *hawserv1.ParticipateResponse) {
	listed := make(map[txnKey]bool, len(m.GetOpen()))
	for _, t := range m.GetOpen() {
		listed[keyOfProto(t)] = true
	}
	maps.DeleteFunc(w.finished, func(t txnKey, _ bool) bool { return !listed[t] })
}

// finish applies the commit or abort of a decided transaction, and acknowledges the decision to the
// cluster.
func (w *participantRunner) finish(ctx context.Context, t hawser.TxnInfo, generation uint64) error {
	if w.finished[keyOf(t)] {
		return nil
	}
	if err := w.retryDecision(ctx, t); err != nil {
		return err
	}
	req := &hawserv1.AcknowledgeRequest{
		Id: wire.TxnIDToProto(t.ID), Agent: wire.AgentToProto(w.agent.id), Committed: t.State == hawser.TxnCommitted, Fence: w.fence,
		Generation: generation, Attempt: t.Attempt,
	}
	err := retry(ctx, isRetryable, func() error {
		_, err := hawserv1.NewTransactionsClient(w.agent.client.change("acknowledge", t.ID.String())).Acknowledge(ctx, req)
		return err
	})
	if err != nil && !errors.Is(err, hawser.ErrNotFound) { // "not found" means that an operator resolved and removed the transaction
		return err
	}
	w.finished[keyOf(t)] = true
	return nil
}

// retryDecision calls applyDecision until it succeeds, ctx ends, or a served agent gives up.
func (w *participantRunner) retryDecision(ctx context.Context, t hawser.TxnInfo) error {
	callback := "Commit"
	if t.State == hawser.TxnAborted {
		callback = "Rollback"
	}
	failures, hasGivenUp := 0, false
	err := retry(ctx, func(err error) bool {
		failures++
		hasGivenUp = w.served != nil && !w.served.RetriesDecision(failures)
		if !hasGivenUp {
			w.noteFailure(callback, t.ID, failures, err)
		}
		return !hasGivenUp
	}, func() error { return w.applyDecision(ctx, t) })
	if hasGivenUp { // package agent logs the error, and later timeouts report it
		return fmt.Errorf("%s: %w", watchdog.InTxn(callback, t.ID.ID), err)
	}
	return err
}

func (w *participantRunner) applyDecision(ctx context.Context, t hawser.TxnInfo) error {
	ctx = context.WithValue(ctx, attemptKey{}, t.Attempt)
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

func (w *participantRunner) rollback(ctx context.Context, id hawser.TxnID) error {
	if w.participant.Rollback == nil {
		return nil
	}
	return w.participant.Rollback(ctx, id)
}

// vote votes in the transaction that is first in the agent's queue, unless the agent has already
// voted.
func (w *participantRunner) vote(ctx context.Context, m *hawserv1.ParticipateResponse) error {
	t := wire.TxnFromProto(m.GetTurn())
	if m.GetTurn() == nil || t.State.Decided() || keyOf(t) == w.voted {
		return nil
	}
	if w.hasVoted(t) {
		return nil
	}
	ctx = context.WithValue(ctx, attemptKey{}, t.Attempt)
	left := t.DeadlineAt.Sub(m.GetHeader().GetMachineTime().AsTime())
	voting, end := context.WithTimeout(ctx, max(left, 0))
	defer end()
	preparing, cancel := context.WithCancel(voting)
	defer cancel()
	defer w.updates.watch(keyOf(t), cancel)()
	b := &ballot{
		w:             w,
		id:            t.ID,
		key:           keyOf(t),
		attempt:       t.Attempt,
		generation:    hawser.Generation(m.GetHeader().GetGeneration()),
		askedRevision: m.GetHeader().GetRevision(),
		headSchema:    m.GetHead().GetSchema(),
		headWake:      wakeOf(m.GetHead().GetLabels()),
		req: TxnRequest{
			ID: t.ID, Payload: m.GetPayload(), Deadline: t.DeadlineAt, Prepared: preparedID(m.GetHeader(), t.ID, w.agent.id, w.fence),
			Head: m.GetHead().GetNumber(), Attempt: t.Attempt, Agent: w.agent.id.Name,
		},
	}
	cast, err := b.cast(preparing, voting)
	switch {
	case cast:
		w.voted = keyOf(t)
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, stepping.ErrLeft), err != nil && preparing.Err() == nil && !isVoteTooLate(err):
		return err
	}
	w.voted = keyOf(t)
	return w.rollbackIfAborted(ctx, t, b.generation)
}

// rollbackIfAborted waits for the outcome of a transaction in which the agent has no confirmed
// vote. It rolls back the prepared work if the transaction was aborted or no longer exists.
//
// The cluster may have accepted a yes vote after all: the response may have been lost, or a
// previous owner may have voted. Such a vote is binding, so rollbackIfAborted keeps the work, and
// the decision arrives as a normal update.
func (w *participantRunner) rollbackIfAborted(ctx context.Context, asked hawser.TxnInfo, generation hawser.Generation) error {
	id, aborted := asked.ID, false
	err := retry(ctx, isRetryable, func() error {
		t, err := w.agent.client.showTxn(ctx, id.ID, &hawserv1.ShowTransactionRequest{Past: true, Read: &hawserv1.ReadOptions{
			Consistency: hawserv1.Consistency_CONSISTENCY_LINEARIZABLE, Generation: uint64(generation), // a lagging node may not have the transaction yet
		}})
		switch {
		case errors.Is(err, hawser.ErrNotFound) || err == nil && (t.State == hawser.TxnAborted || w.isOtherAttempt(t, asked)):
			aborted = true
			return nil
		case err == nil && t.State == hawser.TxnPending && !w.hasVoted(t):
			return &hawser.Error{Code: hawser.CodeUnavailable, Op: "settle", Key: id.String(), Msg: "the transaction is not decided yet"}
		}
		return err
	})
	if err != nil || !aborted {
		return err
	}
	return w.retryRollback(ctx, id)
}

// isOtherAttempt reports whether t only shares its id with the transaction asked, which has therefore
// ended without this agent's vote. It excludes a later attempt in which the agent has voted, because a
// rollback would undo that work.
func (w *participantRunner) isOtherAttempt(t, asked hawser.TxnInfo) bool {
	if t.BegunAt.IsZero() {
		return false
	}
	return t.BegunAt.Before(asked.BegunAt) || t.BegunAt.After(asked.BegunAt) && !w.hasVoted(t)
}

// hasVoted reports whether the cluster has recorded a vote of this agent in the transaction t.
func (w *participantRunner) hasVoted(t hawser.TxnInfo) bool {
	return slices.ContainsFunc(t.Participants, func(p hawser.TxnParticipant) bool {
		return p.Agent == w.agent.id && p.Vote != hawser.VoteNone
	})
}

// preparedID returns the name of an agent's prepared work in the cluster that has sent h.
func preparedID(h *hawserv1.Header, id hawser.TxnID, agent hawser.AgentID, fence uint64) hawser.PreparedID {
	var cluster [16]byte
	copy(cluster[:], h.GetClusterId())
	_, epoch := hawser.SplitToken(fence)
	return hawser.NewPreparedID(cluster, hawser.Generation(h.GetGeneration()), id, agent, epoch)
}

// isVoteTooLate reports whether err means that a vote came too late.
func isVoteTooLate(err error) bool {
	return errors.Is(err, hawser.ErrRefused) || errors.Is(err, hawser.ErrNotFound) || errors.Is(err, hawser.ErrRequestMismatch)
}

// retryRollback calls Rollback until it succeeds or ctx ends.
func (w *participantRunner) retryRollback(ctx context.Context, id hawser.TxnID) error {
	failures := 0
	return retry(ctx, func(err error) bool {
		failures++
		w.noteFailure("Rollback", id, failures, err)
		return true
	}, func() error { return w.rollback(ctx, id) })
}

// noteFailure announces the retry of a callback.
func (w *participantRunner) noteFailure(callback string, id hawser.TxnID, failures int, err error) {
	if w.served != nil {
		w.served.Retrying()
	}
	w.agent.warnOfFailure(callback, id.ID, failures, err)
}

// warnOfFailure logs the 1st, 2nd, 4th, 8th and so on of a callback's consecutive failures.
func (a *Agent) warnOfFailure(callback, txn string, failures int, err error) {
	if failures&(failures-1) != 0 {
		return
	}
	a.client.cfg.Logger.Warn("participant failed and will be retried; its transaction waits until it succeeds",
		"agent", a.id.String(), "txn", txn, "callback", callback, "failures", failures, "error", err)
}

// mailbox holds the latest update on an agent's transactions. Each update replaces the previous
// one. It has one producer and one consumer.
type mailbox struct {
	// full has capacity 1, and signals an unread update.
	full chan struct{}

	mu     sync.Mutex
	update *hawserv1.ParticipateResponse // guarded by mu
	// turn is the transaction that is being prepared, and cancel stops the preparation. Both are
	// guarded by mu.
	turn   txnKey
	cancel context.CancelFunc
}

func newMailbox() *mailbox { return &mailbox{full: make(chan struct{}, 1)} }

// put stores an update. It cancels the preparation of a transaction that is no longer first in the
// agent's queue.
func (m *mailbox) put(update *hawserv1.ParticipateResponse) {
	m.mu.Lock()
	defer m.mu.Unlock()
	last, next := m.update.GetHeader(), update.GetHeader()
	if next.GetGeneration() == last.GetGeneration() && next.GetRevision() < last.GetRevision() {
		return // a lagging node may still list an abort, whose rollback would undo the id's next attempt
	}
	m.update = update
	if m.cancel != nil && keyOfProto(update.GetTurn()) != m.turn {
		m.cancel()
	}
	select {
	case m.full <- struct{}{}:
	default:
	}
}

// next waits for an unread update and returns it.
func (m *mailbox) next(ctx context.Context) (*hawserv1.ParticipateResponse, error) {
	select {
	case <-m.full:
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.update, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// watch calls cancel when txn is no longer first in the agent's queue, unless stop is called first.
func (m *mailbox) watch(txn txnKey, cancel context.CancelFunc) (stop func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.turn, m.cancel = txn, cancel; keyOfProto(m.update.GetTurn()) != txn {
		cancel()
	}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.turn, m.cancel = txnKey{}, nil
	}
}
