// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"cmp"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/txn"
)

// maxSweep limits the transactions in one [SweepTxns]. maxSwept limits the total number of
// participants in the transactions that one SweepTxns aborts, because each participant causes up to
// two events. Both are frozen at [table.Level1].
const (
	maxSweep = 256
	maxSwept = 256
)

// DecideTxn commits or aborts a manual transaction for its initiator, or aborts any undecided
// transaction with a reason.
type DecideTxn struct {
	ID     hawser.TxnID
	Commit bool
	// Reason explains an abort.
	Reason     string
	Generation uint64
	// Attempt is as in [VoteTxn].
	Attempt uint64
}

// AcknowledgeTxn reports that a participant has carried out the decision. Result.Released is false
// if that was already recorded.
type AcknowledgeTxn struct {
	ID    hawser.TxnID
	Agent hawser.AgentID
	// Committed is the decision that the participant acted on: true for a commit, and false for an
	// abort.
	Committed bool
	// Fence is the fencing token of the caller's claim, or 0 if the caller has no claim.
	Fence      uint64
	Generation uint64
	// Attempt is as in [VoteTxn].
	Attempt uint64
	// IfUnowned, used instead of Fence, requires that the agent has no owner. It needs [table.Level11].
	IfUnowned bool
}

// ResolveTxn acknowledges the decision on behalf of a participant that has no owner.
type ResolveTxn struct {
	ID         hawser.TxnID
	Agent      hawser.AgentID
	Reason     string
	Generation uint64
}

// ForgetTxn removes a transaction that was kept for an operator to review.
type ForgetTxn struct {
	ID         hawser.TxnID
	Generation uint64
}

// SweepTxns handles transactions that are past their deadline: it aborts the undecided transactions
// and removes the finished transactions. From [table.Level10] on, it also checks the transactions whose
// ReviewAt has passed. Result.Pruned counts all three kinds. Result.More is set if the command did not
// process all of IDs.
type SweepTxns struct {
	IDs []hawser.TxnID
}

// Fields implements [table.Record].
func (d *DecideTxn) Fields(f *table.Fields) {
	f.Txn(&d.ID)
	flagAndAttempt(f, &d.Commit, &d.Attempt)
	f.String(&d.Reason)
	f.Uint(&d.Generation)
}

// Traits implements fsm.Treated.
func (d *DecideTxn) Traits() table.Traits { return table.Traits{Decides: &d.ID} }

// FieldLevel returns the feature level of the newest field that is set.
func (d *DecideTxn) FieldLevel() uint32 { return level7If(d.Attempt != 0) }

// Fields implements [table.Record].
func (a *AcknowledgeTxn) Fields(f *table.Fields) {
	f.Txn(&a.ID)
	f.Agent(&a.Agent)
	hasAttempt := a.Attempt != 0
	table.Flags(f, &a.Committed, &hasAttempt, &a.IfUnowned)
	optionalAttempt(f, hasAttempt, &a.Attempt)
	f.Uint(&a.Fence, &a.Generation)
}

// Traits implements fsm.Treated.
func (a *AcknowledgeTxn) Traits() table.Traits { return table.Traits{Joins: &a.ID} }

// FieldLevel returns the feature level of the newest field that is set.
func (a *AcknowledgeTxn) FieldLevel() uint32 {
	if a.IfUnowned {
		return table.Level11
	}
	return level7If(a.Attempt != 0)
}

// Fields implements [table.Record].
func (q *ResolveTxn) Fields(f *table.Fields) {
	f.Txn(&q.ID)
	f.Agent(&q.Agent)
	f.String(&q.Reason)
	f.Uint(&q.Generation)
}

// Traits implements fsm.Treated.
func (q *ResolveTxn) Traits() table.Traits { return table.Traits{Joins: &q.ID} }

// Note implements [audit.Noted].
func (q *ResolveTxn) Note() *audit.Note {
	return &audit.Note{Action: "resolve transaction", Subject: q.Agent, Detail: audit.WithReason(q.ID.ID, q.Reason)}
}

// Fields implements [table.Record].
func (q *ForgetTxn) Fields(f *table.Fields) {
	f.Txn(&q.ID)
	f.Uint(&q.Generation)
}

// Traits implements fsm.Treated.
func (q *ForgetTxn) Traits() table.Traits { return table.Traits{Decides: &q.ID} }

// Fields implements [table.Record].
func (s *SweepTxns) Fields(f *table.Fields) {
	for i := range table.Items(f, 2, &s.IDs) {
		f.Txn(&s.IDs[i])
	}
}

// knownTxn returns an existing transaction, or a refusal. It first aborts an undecided transaction
// that is past its deadline, or that its step has abandoned.
func (c Txns) knownTxn(op string, id hawser.TxnID, generation, attempt uint64) (t *table.Txn, refusal, err error) {
	if !validTxn(id) {
		return nil, table.Invalid(op, "invalid transaction id"), nil
	}
	if generation != 0 && generation != c.State.Generation {
		return nil, table.OtherGeneration(op, id.String(), generation, c.State.Generation), nil
	}
	t, err = c.Txn(id)
	switch {
	case err != nil:
		return nil, nil, err
	case t == nil || !isAttempt(&t.TxnRecord, attempt):
		return nil, unknownTxn(op, id), nil
	}
	if !t.State.Decided() && c.State.Time >= t.Deadline {
		_, err = c.Step(t, txn.Expire{})
		return t, nil, err
	}
	return t, nil, c.abortIfAbandoned(t)
}

// Apply decides the transaction. It checks, in this order: fields, generation, that the transaction
// exists, deadline, and that it was not decided differently.
func (d *DecideTxn) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	t, refusal, err := c.knownTxn("decide", d.ID, d.Generation, d.Attempt)
	if hawser.ReasonOf(refusal) == hawser.ReasonUnknownTxn {
		return c.decideLogged(d, refusal)
	}
	if err == nil && refusal == nil {
		refusal, err = c.Step(t, txn.Decide{Commit: d.Commit, Reason: d.Reason})
	}
	return c.resultOrRefusal(t, refusal, err)
}

// resultOrRefusal returns the result of a command about t, which may be nil, with an optional refusal.
func (c Txns) resultOrRefusal(t *table.Txn, refusal, err error) (table.Result, error) {
	switch {
	case err != nil:
		return table.Result{}, err
	case t == nil:
		return c.Refuse(refusal)
	}
	return c.refuseTxn(t, refusal, nil)
}

// Apply records the acknowledgement. It checks, in this order: fields, generation, that the
// transaction exists, deadline, retry, fence, and that the transaction is decided.
func (a *AcknowledgeTxn) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if !table.ValidAgent(a.Agent) {
		return c.Refuse(table.Invalid("acknowledge", "invalid agent name"))
	}
	t, refusal, err := c.knownTxn("acknowledge", a.ID, a.Generation, a.Attempt)
	if err != nil || refusal != nil {
		return c.resultOrRefusal(t, refusal, err)
	}
	if i := t.Participant(a.Agent); i >= 0 && t.Participants[i].Acknowledged {
		return c.resultOrRefusal(t, nil, nil)
	}
	owner, err := c.Agent(a.Agent)
	if err != nil {
		return table.Result{}, err
	}
	if _, refusal, err = c.Authorise("acknowledge", owner, claim.Authority{Fence: a.Fence, IfUnowned: a.IfUnowned}); err != nil || refusal != nil {
		return c.resultOrRefusal(t, refusal, err)
	}
	if refusal, err = c.Step(t, txn.Acknowledge{Agent: a.Agent, Committed: a.Committed}); err != nil || refusal != nil {
		return c.resultOrRefusal(t, refusal, err)
	}
	res := c.txnResult(t)
	res.Released = true
	return res, c.openDecision(a.Agent, t, -1)
}

// Apply acknowledges on behalf of the participant. It checks, in this order: fields, generation,
// that the transaction exists, deadline, retry, that the agent has no owner, and that the
// transaction is decided.
func (q *ResolveTxn) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if !table.ValidAgent(q.Agent) {
		return c.Refuse(table.Invalid("resolve", "invalid agent name"))
	}
	t, refusal, err := c.knownTxn("resolve", q.ID, q.Generation, 0)
	if err != nil || refusal != nil {
		return c.resultOrRefusal(t, refusal, err)
	}
	if i := t.Participant(q.Agent); i >= 0 && t.Participants[i].Acknowledged {
		return c.resultOrRefusal(t, nil, nil)
	}
	a, err := c.Agent(q.Agent)
	if err != nil {
		return table.Result{}, err
	}
	live, err := c.Owner(a)
	if err != nil {
		return table.Result{}, err
	}
	if live != nil {
		return c.resultOrRefusal(t, hawser.Errorf(hawser.CodeRefused, "resolve", q.ID.String(),
			"%q owns agent %q and can acknowledge the decision itself; end its claim first", live.Instance, q.Agent), nil)
	}
	if refusal, err = c.Step(t, txn.Resolve{Agent: q.Agent, Reason: q.Reason}); err != nil || refusal != nil {
		return c.resultOrRefusal(t, refusal, err)
	}
	c.Emit(hawser.Event{Kind: hawser.EventTxnResolved, Name: q.Agent, Txn: t.ID.ID, Reason: q.Reason})
	res := c.txnResult(t)
	res.Released = true
	return res, c.openDecision(q.Agent, t, -1)
}

// Apply removes the transaction. It checks, in this order: fields, generation, that the transaction
// exists, and that it is done and past its deadline.
func (q *ForgetTxn) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	t, refusal, err := c.knownTxn("forget", q.ID, q.Generation, 0)
	if err != nil || refusal != nil {
		return c.resultOrRefusal(t, refusal, err)
	}
	switch {
	case !t.Done():
		refusal = hawser.Errorf(hawser.CodeRefused, "forget", q.ID.String(), "the transaction is %s but not finished", t.State)
	case c.State.Time < t.Deadline:
		refusal = hawser.Errorf(hawser.CodeRefused, "forget", q.ID.String(),
			"the request that began the transaction can still be retried until %s", table.Unix(t.Deadline).Format("15:04:05Z"))
	}
	if refusal != nil {
		return c.resultOrRefusal(t, refusal, nil)
	}
	c.Revise()
	res := c.txnResult(t)
	res.Revision = hawser.Revision(c.State.Revision)
	return res, c.remove(t)
}

// Apply handles the listed transactions that are due, and ignores the others.
func (s *SweepTxns) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if len(s.IDs) > maxSweep {
		return c.Refuse(table.Invalid("sweep", fmt.Sprintf("more than %d transactions", maxSweep)))
	}
	for _, id := range s.IDs {
		if !validTxn(id) {
			return c.Refuse(table.Invalid("sweep", "invalid transaction id"))
		}
	}
	var pruned uint64
	more, left := false, maxSwept
	for _, id := range s.IDs {
		t, err := c.Txn(id)
		if err != nil {
			return table.Result{}, err
		}
		if t == nil || c.State.Time < cmp.Or(t.ReviewAt, t.Deadline) {
			continue
		}
		if more = left < len(t.Participants); more {
			break
		}
		switch {
		case c.State.Time < t.Deadline:
			left -= len(t.Participants)
			if err := c.reviewDue(t); err != nil {
				return table.Result{}, err
			}
		case !t.State.Decided():
			left -= len(t.Participants)
			if _, err := c.Step(t, txn.Expire{}); err != nil {
				return table.Result{}, err
			}
		case t.Done() && !t.Kept():
			if err := c.remove(t); err != nil {
				return table.Result{}, err
			}
		default:
			continue
		}
		pruned++
	}
	res := c.Result()
	res.Pruned, res.More = pruned, more
	return res, nil
}
