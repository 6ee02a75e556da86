// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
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
	a.fetchBase(ctx, &o, len(state))
	req := a.saveRequest(&o)
	req.Vote = &hawserv1.StagedVote{Txn: txn, Quiet: quiet}
	out := a.outgoing(state)
	if err := o.checkHash(a.id, out); err != nil {
		return err
	}
	_, err = a.sendState(ctx, out, req, id, repeat)
	return err
}

// voteID takes the vote's request id from the options or generates one, and reports whether the id
// was sent before.
func (a *Agent) voteID(o *saveOptions) (id hawser.RequestID, repeat bool, err error) {
	if err := o.checkID(hawser.RequestTxn, a.id); err != nil {
		return id, false, err
	}
	if o.id != nil {
		id, repeat = *o.id, !o.first
		o.id = nil
	} else {
		id = hawser.RequestID{Nonce: hawser.NewNonce(), Kind: hawser.RequestTxn, Agent: a.id, Generation: a.client.Generation(), Seen: o.expect}
		if o.condition == conditionVersion {
			id.Expect = &o.expect
		}
	}
	if id.Expect == nil {
		return id, false, &hawser.Error{Code: hawser.CodeInvalid, Op: "vote", Key: a.id.String(), Msg: "it needs the number of the version on which the state is based"}
	}
	o.condition, o.expect = conditionVersion, *id.Expect
	return id, repeat, nil
}
