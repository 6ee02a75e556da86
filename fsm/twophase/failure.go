// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/txn"
)

// ReportFailure records the last error of a participant that cannot prepare, so that a timeout can name
// it. It is not a vote.
type ReportFailure struct {
	ID     hawser.TxnID
	Agent  hawser.AgentID
	Reason string
	// Fence, Generation and Attempt are as in [VoteTxn].
	Fence, Generation, Attempt uint64
}

// Fields implements [table.Record].
func (r *ReportFailure) Fields(f *table.Fields) {
	f.Txn(&r.ID)
	f.Agent(&r.Agent)
	f.String(&r.Reason)
	f.Uint(&r.Fence, &r.Generation, &r.Attempt)
}

// Traits implements fsm.Treated.
func (r *ReportFailure) Traits() table.Traits { return table.Traits{Joins: &r.ID} }

// Apply records the error. It checks, in this order: fields, generation, that the transaction exists,
// deadline, and fence.
func (r *ReportFailure) Apply(tx *table.Tx) (table.Result, error) {
	const op = "report failure"
	c := Of(tx)
	if !table.ValidAgent(r.Agent) {
		return c.Refuse(table.Invalid(op, "invalid agent name"))
	}
	t, refusal, err := c.knownTxn(op, r.ID, r.Generation, r.Attempt)
	if err != nil || refusal != nil {
		return c.resultOrRefusal(t, refusal, err)
	}
	a, err := c.Agent(r.Agent)
	if err != nil {
		return table.Result{}, err
	}
	if _, refusal, err = c.Authorise(op, a, claim.Authority{Fence: r.Fence}); err == nil && refusal == nil {
		refusal, err = c.Step(t, txn.Failure{Agent: r.Agent, Reason: r.Reason})
	}
	return c.resultOrRefusal(t, refusal, err)
}
