// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"strconv"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/stepping"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// VoteYes votes yes in the transaction that is first in the agent's queue, and stages the state
// that the agent gets on commit. It is for proxies that forward votes; an agent's own process
// should use [Claim.Participate]. Set quiet if the agent has nothing to do after the decision.
// Otherwise the agent must acknowledge the decision.
//
// The options are those of [Agent.Save]. They must specify the version on which the state is based,
// with [ExpectVersion] or with a request id of kind hawser.RequestTxn that has an expected version.
// VoteYes returns a *hawser.ConflictError if the head is a different version. It does not move the
// handle's position.
func (a *Agent) VoteYes(ctx context.Context, txn string, state []byte, quiet bool, opts ...SaveOption) error {
	var o saveOptions
	for _, opt := range opts {
		opt.applySave(&o)
	}
	if a.err != nil {
		return a.err
	}
	id, repeat, err := a.voteID(&o)
	if err != nil {
		return err
	}
	if err := o.check(a, len(state)); err != nil {
		return err
	}
	ctx, cancel := a.client.budget(ctx, len(state))
	defer cancel()
	if err := a.lock(ctx, "vote"); err != nil {
		return err
	}
	defer a.unlock()
	req := a.saveRequest(&o)
	req.Vote = &hawserv1.StagedVote{Txn: txn, Quiet: quiet, Attempt: o.txnAttempt}
	wire.SetAsk(ctx, req.GetVote())
	out := a.outgoing(ctx, state, &o)
	if err := o.checkHash(a.id, out); err != nil {
		return err
	}
	a.fetchBase(ctx, &o, out)
	_, err = a.sendState(ctx, out, req, id, repeat)
	return err
}

// TxnAttempt restricts [Agent.VoteYes] to the transaction with this TxnInfo.Attempt, so that a late
// vote cannot count for a later transaction with the same id. Other calls ignore it.
func TxnAttempt(attempt uint64) SaveOption {
	return saveOption(func(o *saveOptions) { o.txnAttempt = attempt })
}

// voteID takes the vote's request id from the options or generates one, and reports whether the id
// was sent before.
func (a *Agent) voteID(o *saveOptions) (id hawser.RequestID, repeat bool, err error) {
	if err := o.checkID(hawser.RequestTxn, a.id); err != nil {
		return id, false, err
	}
	if o.id != nil {
		id = *o.id
		repeat = !o.first
		o.id = nil
	} else {
		id = hawser.RequestID{Nonce: hawser.NewNonce(), Kind: hawser.RequestTxn, Agent: a.id, Generation: a.client.Generation(), Seen: o.expect}
		if o.condition == conditionVersion {
			id.Expect = &o.expect
		}
	}
	if id.Expect == nil {
		return id, false, &hawser.Error{Code: hawser.CodeInvalid, Op: "vote", Key: a.id.String(), Msg: "the number of the version on which the state is based is required"}
	}
	o.condition = conditionVersion
	o.expect = *id.Expect
	return id, repeat, nil
}

// ballot is one agent's vote in one transaction.
type ballot struct {
	w          *participantRunner
	id         hawser.TxnID
	key        txnKey
	req        TxnRequest
	generation hawser.Generation
	// askedRevision is the revision at which the cluster asked the agent to vote.
	askedRevision uint64
	// headSchema is the schema of the agent's newest version at that revision.
	headSchema string
	// headWake is that version's wake time, or nil.
	headWake *wakeTime
	// prepared is set once Prepare has succeeded.
	prepared bool
	// attempt is TxnInfo.Attempt.
	attempt uint64
}

// cast calls Prepare and votes, and retries until the cluster accepts a vote. It returns false and
// an error if ctx ends first or no vote is possible.
//
// Once a vote is sent, cast waits for the response even if ctx is canceled. Only the second
// context, named voting, ends that wait. The vote itself often triggers the decision that cancels
// ctx, and that decision can arrive before the response.
func (b *ballot) cast(ctx, voting context.Context) (bool, error) {
	b.req.Head = max(b.req.Head, b.w.agent.Head()) // this process may have saved a newer version since the cluster sent the request to vote
	reporter := failureReporter{ballot: b}
	defer reporter.close()
	for failures, pauses := 0, 0; ctx.Err() == nil; {
		state, err := b.w.participant.Prepare(ctx, b.req)
		if errors.Is(err, stepping.ErrLeft) {
			return false, err
		}
		if no, ok := errors.AsType[*voteNoError](err); ok {
			err = b.voteNo(voting, no.reason)
			return err == nil, err
		}
		if err == nil {
			b.prepared = true
			err = b.voteYes(voting, state)
			if err == nil {
				return true, nil
			}
			conflict, isConflict := errors.AsType[*hawser.ConflictError](err)
			if isConflict && conflict.Head.Number != b.req.Head {
				b.req.Head = conflict.Head.Number
				continue
			}
			if !isConflict && !isRetryableVote(err) {
				return false, err
			}
		} else if ctx.Err() == nil {
			failures++
			b.w.noteFailure("Prepare", b.id, failures, err)
			reporter.report(ctx, err)
		}
		backOff(ctx, pauses, maxWorkBackoff)
		pauses++
	}
	return false, context.Cause(ctx)
}

// isRetryableVote reports whether a vote that failed with err may still be accepted before the deadline.
func isRetryableVote(err error) bool {
	return mayResend(err) || errors.Is(err, hawser.ErrTxnLocked) || errors.Is(err, hawser.ErrOverloaded) || errors.Is(err, hawser.ErrStorageFull)
}

// mayResend reports whether the same vote is sent again after err. If a retry has been rejected as too late,
// the outcome of the earlier attempts stays unknown, and only the decision can reveal it.
func mayResend(err error) bool { return isRetryable(err) && !isVoteTooLate(err) }

// voteNo rolls back any earlier successful Prepare, and then votes no.
func (b *ballot) voteNo(ctx context.Context, reason string) error {
	if b.prepared {
		if err := b.w.retryRollback(ctx, b.id); err != nil {
			return err
		}
	}
	return retry(ctx, mayResend, func() error { return b.send(ctx, false, reasonOf(errors.New(reason))) })
}

// quiet reports whether the participant has neither a Commit nor a Rollback callback, and therefore
// has nothing to do after the decision.
func (b *ballot) quiet() bool {
	if b.w.voter != nil {
		return b.w.voter.IsQuiet()
	}
	return b.w.participant.Commit == nil && b.w.participant.Rollback == nil
}

// voteYes votes yes and stages next as the agent's new state. If next is nil, the state stays
// unchanged.
func (b *ballot) voteYes(ctx context.Context, next []byte) error {
	if next == nil {
		return retry(ctx, mayResend, func() error { return b.send(ctx, true, "") })
	}
	a := b.w.agent
	p := b.w.participant
	o := &saveOptions{fence: b.w.fence, schema: p.Schema, hasSchema: true, contentType: p.ContentType, labels: map[string]string{}}
	at := a.position()
	isAtHead := at.head == b.req.Head || at.seen == b.req.Head
	if b.w.fence != 0 && isAtHead {
		o.labels[labelLastSave] = strconv.FormatUint(at.lastSave(), 10)
	}
	if !stepping.AppliesCommits(ctx, a.id) { // a runner sets the schema and the wake time itself
		o.schema = cmp.Or(o.schema, b.headSchema)
		if b.headWake != nil && !a.isDue {
			maps.Copy(o.labels, b.headWake.labels)
		}
	}
	if b.w.served != nil {
		o.labels = labelOption(b.w.served.Labels()).add(o.labels)
	}
	if err := o.check(a, len(next)); err != nil {
		return err
	}
	if b.w.voter == nil { // package agent never modifies an encoded state
		next = bytes.Clone(next)
	}
	out := a.outgoing(ctx, next, o)
	req := a.saveRequest(o)
	req.Vote = &hawserv1.StagedVote{Txn: b.id.ID, Quiet: b.quiet(), Attempt: b.attempt}
	head := b.req.Head
	id := hawser.RequestID{Nonce: hawser.NewNonce(), Kind: hawser.RequestTxn, Agent: a.id, Generation: b.generation, Seen: head, Expect: &head}
	// Record the staged state before sending the vote, because the transaction's decision may
	// arrive before the response to the vote.
	b.w.staged = &stagedState{
		txn:           b.key,
		askedRevision: b.askedRevision,
		state:         next,
		at:            versionMeta{agent: a.id, generation: b.generation, sha: out.hash, marks: out.marks},
	}
	repeat := false
	var resp *hawserv1.SaveResponse
	err := retry(ctx, mayResend, func() (err error) {
		ctx, cancel := a.client.budget(ctx, len(next))
		defer cancel()
		resp, err = a.sendState(ctx, out, req, id, repeat)
		repeat = true
		return err
	})
	if err != nil {
		return err
	}
	b.w.staged.at.chain = wire.ChainFromProto(resp.GetChain())
	b.w.staged.answered = true
	return nil
}

// send sends a yes or no vote that does not change the agent's state.
func (b *ballot) send(ctx context.Context, yes bool, reason string) error {
	req := &hawserv1.VoteRequest{
		Id: wire.TxnIDToProto(b.id), Agent: wire.AgentToProto(b.w.agent.id), Yes: yes, Reason: reason, Fence: b.w.fence,
		Quiet: yes && b.quiet(), Generation: uint64(b.generation), Attempt: b.attempt,
	}
	_, err := hawserv1.NewTransactionsClient(b.w.agent.client.change("vote", b.id.String())).Vote(ctx, req)
	return err
}
