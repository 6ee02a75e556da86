// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"crypto/sha256"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/txn"
)

// BeginTxn begins a transaction and adds it to the queue of every participant. It is idempotent. A
// different transaction with the same ID is rejected with hawser.ErrRequestMismatch.
type BeginTxn struct {
	ID           hawser.TxnID
	Participants []TxnTask
	// Manual disables the automatic commit when all participants have voted yes. The initiator then
	// decides with [DecideTxn].
	Manual bool
	// Deadline is machine time in Unix nanoseconds. It is fixed at the first attempt, so that a
	// retry after the deadline is rejected.
	Deadline   int64
	Generation uint64
}

// TxnTask names a participant and the payload that the transaction sends to it.
type TxnTask struct {
	Agent   hawser.AgentID
	Payload []byte
}

// Fields implements [table.Record]. A negative deadline has simply passed, and does not make the
// entry malformed.
func (b *BeginTxn) Fields(f *table.Fields) {
	f.Txn(&b.ID)
	f.Bool(&b.Manual)
	f.Int(&b.Deadline)
	f.Uint(&b.Generation)
	for i := range table.Items(f, 3, &b.Participants) {
		f.Agent(&b.Participants[i].Agent)
		f.Bytes(&b.Participants[i].Payload)
	}
}

// Traits implements fsm.Treated.
func (b *BeginTxn) Traits() table.Traits {
	t := table.Traits{Grows: true}
	for _, p := range b.Participants {
		t.Bytes += len(p.Payload)
	}
	return t
}

func (b *BeginTxn) check() error {
	if !validTxn(b.ID) {
		return table.Invalid("begin transaction", "invalid transaction id")
	}
	size := 0
	for _, p := range b.Participants {
		if !table.ValidAgent(p.Agent) {
			return hawser.Errorf(hawser.CodeInvalid, "begin transaction", b.ID.String(), "invalid participant name")
		}
		size += len(p.Payload)
	}
	if size > maxTxnPayload {
		return hawser.Errorf(hawser.CodeTooLarge, "begin transaction", b.ID.String(), "the payloads have %d bytes, the limit is %d", size, maxTxnPayload)
	}
	return nil
}

// digest returns a hash that distinguishes a retry from a different transaction with the same ID.
func (b *BeginTxn) digest() hawser.Hash {
	return sha256.Sum256(table.Encode(nil, &BeginTxn{ID: b.ID, Participants: b.Participants, Manual: b.Manual, Deadline: b.Deadline}))
}

// Apply begins a transaction. It checks, in this order: fields, generation, retry, deadline, that
// the participants exist, and limits.
func (b *BeginTxn) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if err := b.check(); err != nil {
		return c.Refuse(err)
	}
	if g := b.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.OtherGeneration("begin transaction", b.ID.String(), g, c.State.Generation))
	}
	digest := b.digest()
	t, err := c.Txn(b.ID)
	switch {
	case err != nil:
		return table.Result{}, err
	case t != nil && t.Digest != digest:
		return c.Refuse(hawser.Errorf(hawser.CodeRequestMismatch, "begin transaction", b.ID.String(),
			"a transaction with this id has different participants, payloads or deadline"))
	case t != nil:
		if _, err := c.Step(t, txn.Expire{}); err != nil {
			return table.Result{}, err
		}
		res := c.txnResult(t)
		res.Repeated = true
		return res, nil
	}
	agents := make([]hawser.AgentID, len(b.Participants))
	for i, p := range b.Participants {
		agents[i] = p.Agent
	}
	begun, refusal := txn.Begin(b.ID, agents, b.Manual, b.Deadline, c.State.Time)
	if refusal != nil {
		return c.Refuse(refusal)
	}
	if refusal, err = c.checkParticipants(b); err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	return c.begun(b, begun, digest)
}

// checkParticipants refuses a transaction if an agent cannot take part.
func (c Txns) checkParticipants(b *BeginTxn) (refusal, err error) {
	tally, err := c.counters(b.ID.Namespace)
	if err != nil {
		return nil, err
	}
	if tally.open >= maxOpenTxns {
		return hawser.Errorf(hawser.CodeOverloaded, "begin transaction", b.ID.String(), "the namespace has reached its limit of %d unfinished transactions", tally.open), nil
	}
	for _, p := range b.Participants {
		a, err := c.Agent(p.Agent)
		if err != nil {
			return nil, err
		}
		switch {
		case a.Live == 0 && !a.Busy:
			return table.NotFound("begin transaction", p.Agent, "there is no such agent, so it cannot be a participant"), nil
		case a.Queued >= maxQueued:
			return hawser.Errorf(hawser.CodeOverloaded, "begin transaction", b.ID.String(), "%d transactions are already queued for agent %q", a.Queued, p.Agent), nil
		}
	}
	return nil, nil
}

func (c Txns) begun(b *BeginTxn, begun txn.Txn, digest hawser.Hash) (table.Result, error) {
	c.Revise()
	t, err := table.Txns.Get(c.Tx, b.ID)
	if err != nil {
		return table.Result{}, err
	}
	t.TxnRecord, t.Changed = table.TxnRecord{Txn: begun, Digest: digest, BegunRev: c.State.Revision, Versions: make([]uint64, len(begun.Participants))}, true
	for i, p := range b.Participants {
		a, err := c.Agent(p.Agent)
		if err != nil {
			return table.Result{}, err
		}
		if a.Queued == 0 {
			a.Turn = t.BegunRev
		}
		a.Queued, a.Changed = a.Queued+1, true
		c.PutListed(queueKey(p.Agent, t.BegunRev), []byte(b.ID.ID))
		if len(p.Payload) > 0 {
			c.Key = payloadKey(c.Key[:0], b.ID, uint32(i))
			c.Set(c.Key, p.Payload)
		}
		c.Emit(hawser.Event{Kind: hawser.EventTxnBegun, Name: p.Agent, Txn: b.ID.ID})
	}
	c.PutListed(dueKey(t.Deadline, t.ID), []byte{table.StoredFormat})
	return c.txnResult(t), c.addToCounters(b.ID.Namespace, 1, 0)
}

// txnResult returns a result that describes transaction t.
func (c Txns) txnResult(t *table.Txn) table.Result {
	res := c.Result()
	info := txnInfo(&t.TxnRecord)
	res.Txn = &info
	return res
}
