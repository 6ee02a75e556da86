// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/step"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/abortreason"
	"github.com/hawserdb/hawser/txn"
)

// reasonReplaced is the reason with which a repeat aborts the undecided transaction of an earlier attempt.
const reasonReplaced = "a repeat of its step has begun it again"

// StepCall is the place of a transaction in an agent's step. Together with the participants and their
// payloads, it identifies the transaction in every repeat of that step.
type StepCall struct {
	Agent hawser.AgentID
	// Fence is the token of the claim under which the step runs.
	Fence uint64
	// After is the newest version of the agent that the step knows.
	After uint64
	Scope table.StepScope
	// Occurrence counts the equal transactions that precede this one in its scope.
	Occurrence uint64
}

// Fields implements [table.Record].
func (s *StepCall) Fields(f *table.Fields) {
	f.Agent(&s.Agent)
	f.Uint(&s.Fence, &s.After)
	f.Raw(s.Scope[:])
	f.Uint(&s.Occurrence)
}

// Origin returns the step of a request that has one.
func (b *BeginTxn) Origin() table.TxnStep {
	request := table.Encode(nil, &BeginTxn{Participants: b.sortedParticipants()})
	call := sha256.Sum256(binary.AppendUvarint(request, b.Step.Occurrence))
	_, epoch := hawser.SplitToken(b.Step.Fence)
	return table.TxnStep{Agent: b.Step.Agent, Epoch: epoch, Key: table.StepKey{Scope: b.Step.Scope, Call: [16]byte(call[:])}}
}

// answerStep answers a step's request that must not begin a transaction. It checks, in this order: the
// fence, that the step has not been saved, an earlier commit, an undecided attempt, and the limit.
func (b *BeginTxn) answerStep(c Txns, from table.TxnStep) (res table.Result, isAnswered bool, err error) {
	refuse := func(refusal, err error) (table.Result, bool, error) {
		res, err := c.RefuseOr(refusal, err)
		return res, true, err
	}
	a, err := c.Agent(from.Agent)
	if err != nil {
		return refuse(nil, err)
	}
	if refusal, err := b.checkStep(c, a); err != nil || refusal != nil {
		return refuse(refusal, err)
	}
	earlier, err := c.Steps.Find(a, from.Key)
	switch {
	case err != nil:
		return refuse(nil, err)
	case earlier == nil && a.Steps.Count >= step.MaxEntries:
		return refuse(hawser.Errorf(hawser.CodeTooLarge, opBegin, b.ID.String(),
			"the step of agent %q has reached its limit of %d transactions; save the step before the next one", a.ID, step.MaxEntries), nil)
	case earlier == nil:
		return res, false, nil
	case earlier.State == hawser.TxnCommitted:
		info := txnInfo(earlier)
		info.Repeated = true
		res = c.Result()
		res.Txn = &info
		res.Repeated = true
		return res, true, nil
	case earlier.Step.Epoch == from.Epoch && b.Deadline <= earlier.Deadline:
		// This may be a delayed request, which must not replace the attempt that its owner awaits.
		return refuse(hawser.Errorf(hawser.CodeOverloaded, opBegin, b.ID.String(),
			"the step's equal transaction %s is still undecided; retry in a moment", earlier.ID.ID), nil)
	}
	return res, false, nil
}

// checkStep refuses a request whose step is no longer running.
func (b *BeginTxn) checkStep(c Txns, a *table.Agent) (refusal, err error) {
	if _, refusal, err := c.Authorise(opBegin, a, claim.Authority{Fence: b.Step.Fence}); err != nil || refusal != nil {
		return refusal, err
	}
	if a.Live == 0 {
		return table.NotFound(opBegin, a.ID, "the agent of the step has no version; save it before its first transaction"), nil
	}
	if hasEnded, err := c.Steps.HasEnded(a, b.Step.Scope, b.Step.After); err != nil || !hasEnded {
		return nil, err
	}
	res, err := c.Conflict(a, &b.Step.After)
	return res.Err, err
}

// abortEarlier aborts the undecided attempt that a step's new transaction replaces, if there is one.
func (c Txns) abortEarlier(from table.TxnStep) error {
	a, err := c.Agent(from.Agent)
	if err != nil {
		return err
	}
	earlier, err := c.Steps.Find(a, from.Key)
	if err != nil || earlier == nil {
		return err
	}
	t, err := c.Txn(earlier.ID)
	if err != nil || t == nil || t.State.Decided() {
		return table.DamagedOr(err, "transaction of a step", a.ID, 0)
	}
	_, err = c.Step(t, txn.Decide{Reason: reasonReplaced})
	return err
}

// addToStep adds a transaction that has just begun, or that has committed without a record, to the entries of its step, if it has one.
func (c Txns) addToStep(from table.TxnStep, t *table.Txn) error {
	if from.IsZero() {
		return nil
	}
	a, err := c.Agent(from.Agent)
	if err != nil {
		return err
	}
	c.Steps.Add(a, from.Key, &t.TxnRecord)
	return nil
}

// stepOf returns the agent whose step has begun t, and reports whether that agent still has the entry of t.
func (c Txns) stepOf(t *table.Txn) (a *table.Agent, hasEntry bool, err error) {
	if a, err = c.Agent(t.Step.Agent); err != nil {
		return nil, false, err
	}
	entry, err := c.Steps.Find(a, t.Step.Key)
	return a, entry != nil && entry.BegunRev == t.BegunRev, err
}

// abortIfAbandoned aborts an undecided transaction that neither its owner nor a repeat of its step awaits.
func (c Txns) abortIfAbandoned(t *table.Txn) error {
	if t.Step.IsZero() {
		return nil
	}
	a, hasEntry, err := c.stepOf(t)
	if err != nil || hasEntry || a.Epoch == t.Step.Epoch {
		return err
	}
	_, err = c.Step(t, txn.Decide{Reason: abortreason.Abandoned})
	return err
}

// reportToStep keeps a new commit with the step that has begun it, or removes an abort from that step.
func (c Txns) reportToStep(t *table.Txn) error {
	if t.Step.IsZero() {
		return nil
	}
	a, hasEntry, err := c.stepOf(t)
	key := t.Step.Key
	t.Step = table.TxnStep{}
	if err != nil || !hasEntry {
		return err
	}
	if t.State != hawser.TxnCommitted {
		c.Steps.Remove(a, key)
		return nil
	}
	commit := t.TxnRecord
	commit.Participants = slices.Clone(commit.Participants)
	for i := range commit.Participants { // as in the log, because the entry outlives the acknowledgements
		commit.Participants[i].Acknowledged = true
	}
	c.Steps.Replace(a, key, &commit)
	return nil
}
