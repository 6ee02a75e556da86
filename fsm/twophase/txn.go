// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"encoding/binary"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/txn"
)

// These limits are part of [table.Level1] and must not change.
const (
	maxTxnID      = 64
	maxTxnPayload = 128 << 10
	maxOpenTxns   = 10_000
	maxQueued     = 1_000
	maxVotes      = 1 << 30
)

// Txns provides access to transactions, in a batch with its pending changes or in a view.
type Txns struct{ history.Histories }

// Of returns the transactions that a command or a view reads.
func Of(tx *table.Tx) Txns { return Txns{history.Of(tx)} }

// Step passes one input to the transaction's state machine, and performs the resulting actions. The
// input must not be a vote.
func (c Txns) Step(t *table.Txn, in txn.Input) (refusal, err error) {
	next, actions, refusal, err := c.tryStep(t, in)
	if err != nil {
		return nil, err
	}
	if err := c.applyStep(t, next, actions, nil); err != nil {
		return nil, err
	}
	return refusal, nil
}

// tryStep calls txn.Step. It returns a broken invariant as err, and any other error as refusal.
func (c Txns) tryStep(t *table.Txn, in txn.Input) (next txn.Txn, actions []txn.Action, refusal, err error) {
	next, actions, refusal = txn.Step(t.Txn, in, c.State.Time)
	if _, ok := errors.AsType[*hawser.Error](refusal); refusal != nil && !ok {
		return next, nil, nil, halt.Wrap(halt.Damaged, "transaction", refusal)
	}
	return next, actions, refusal, nil
}

// applyStep stores next as the state of transaction t and performs the actions. If the step is a
// yes vote, vote holds the state that it stages. Otherwise vote is nil.
func (c Txns) applyStep(t *table.Txn, next txn.Txn, actions []txn.Action, vote *table.StagedVote) error {
	changed := len(actions) > 0
	for i := range next.Participants {
		changed = changed || next.Participants[i] != t.Participants[i]
	}
	if !changed {
		return nil
	}
	wasDecided := t.State.Decided()
	c.Revise()
	t.Txn, t.Changed = next, true
	if t.State.Decided() && !wasDecided {
		t.DecidedRev = c.State.Revision
		c.cancelReview(t)
		if err := c.explainTimeout(t); err != nil {
			return err
		}
	}
	for _, action := range actions {
		if err := c.act(t, action, vote); err != nil {
			return err
		}
	}
	// Keep the transaction in the deadline index only while SweepTxns has work to do at its
	// deadline: aborting it if it is undecided, or removing it if it is finished.
	decided, over := t.State.Decided() && !wasDecided, t.Done() && !t.Kept()
	switch {
	case decided && !over:
		c.Drop(dueKey(t.Deadline, t.ID))
	case over && !decided:
		c.PutListed(dueKey(t.Deadline, t.ID), []byte{table.StoredFormat})
	}
	if decided {
		t.InMemory = 0
		return c.recordDecision(t)
	}
	return nil
}

// recordDecision adds a new decision to its step, to the log, and to the lists of the participants that
// must acknowledge it.
func (c Txns) recordDecision(t *table.Txn) error {
	if err := c.reportToStep(t); err != nil {
		return err
	}
	for i := range t.Participants {
		if p := &t.Participants[i]; !p.Acknowledged {
			if err := c.openDecision(p.Agent, t, 1); err != nil {
				return err
			}
		}
	}
	log, err := c.Log(t.ID.Namespace)
	if err != nil {
		return err
	}
	log.Append(t.TxnRecord)
	return nil
}

// openDecision updates the list of transaction decisions that an agent has yet to acknowledge. If
// by is 1, it adds the decision of t to the list. If by is -1, it removes that decision.
func (c Txns) openDecision(id hawser.AgentID, t *table.Txn, by int64) error {
	a, err := c.Agent(id)
	if err != nil {
		return err
	}
	a.Open, a.Changed = a.Open+uint64(by), true
	queue.TouchParticipant(c.Tx, a)
	if key := openKey(id, t.DecidedRev); by > 0 {
		c.PutListed(key, []byte(t.ID.ID))
	} else {
		c.Drop(key)
	}
	return nil
}

func (c Txns) act(t *table.Txn, action txn.Action, vote *table.StagedVote) error {
	switch action.Kind {
	case txn.Lock:
		return c.lock(t, action.Agent, vote)
	case txn.Publish:
		return c.publish(t, action.Agent)
	case txn.Discard:
		return c.discard(t, action.Agent)
	case txn.Leave:
		return c.leaveQueue(t, action.Agent)
	case txn.Announce:
		c.announce(t)
	case txn.Finish:
		return c.addToCounters(t.ID.Namespace, -1, 0)
	}
	return nil
}

// leaveQueue removes t from an agent's queue of undecided transactions. If t was first, the next
// transaction in the queue may then get the agent's vote.
func (c Txns) leaveQueue(t *table.Txn, id hawser.AgentID) error {
	a, err := c.Agent(id)
	if err != nil {
		return err
	}
	if a.Queued == 0 {
		return table.DamagedKey("queue of transactions", id, 0)
	}
	a.Queued, a.Changed = a.Queued-1, true
	queue.TouchParticipant(c.Tx, a)
	c.Drop(queueKey(id, t.BegunRev))
	c.noteLeaving(t, a)
	if a.Turn != t.BegunRev {
		return nil
	}
	a.Turn = 0
	if a.Queued == 0 {
		return nil
	}
	a.Turn, err = c.nextInQueue(id, t.BegunRev)
	if err == nil && a.Turn == 0 {
		err = table.DamagedKey("queue of transactions", id, 0)
	}
	return err
}

// announce emits an event with the transaction's new state for every participant. If the new state
// is prepared, it emits only one event, for the first participant, because only the initiator waits
// for that state.
func (c Txns) announce(t *table.Txn) {
	kind := hawser.EventTxnCommitted
	switch t.State {
	case hawser.TxnPrepared:
		c.Emit(hawser.Event{Kind: hawser.EventTxnPrepared, Name: t.Participants[0].Agent, Txn: t.ID.ID})
		return
	case hawser.TxnAborted:
		kind = hawser.EventTxnAborted
	case hawser.TxnPending, hawser.TxnCommitted:
	}
	for i := range t.Participants {
		p := &t.Participants[i]
		e := hawser.Event{Kind: kind, Name: p.Agent, Txn: t.ID.ID, Number: t.Versions[i], Reason: t.Reason}
		if p.Epoch != 0 {
			e.Token = c.Token(p.Epoch)
		}
		c.Emit(e)
	}
}

// turnOf returns the first transaction in an agent's queue, which must not be empty.
func (c Txns) turnOf(a *table.Agent) (*table.Txn, error) { return c.queued(a.ID, a.Turn) }

// queued returns the transaction in an agent's queue that began at the given revision.
func (c Txns) queued(id hawser.AgentID, begun uint64) (*table.Txn, error) {
	value, err := c.Get(queueKey(id, begun))
	if err != nil {
		return nil, err
	}
	t, err := c.Txn(hawser.TxnID{Namespace: id.Namespace, ID: string(value)})
	if err == nil && t == nil {
		err = table.DamagedKey("queue of transactions", id, 0)
	}
	return t, err
}

// tallyRecord holds the transaction counters of a namespace. open counts its unfinished
// transactions, and staged counts the bytes that their votes have staged. From [table.Level2] on,
// past counts the finished transactions whose decisions were ever remembered.
type tallyRecord struct{ open, staged, past uint64 }

// Fields implements [table.Record].
func (t *tallyRecord) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&t.open, &t.staged)
	if f.More(t.past > 0) {
		f.Uint(&t.past)
		f.Check(t.past > 0)
	}
}

// tally is the row of a namespace's counters during a batch.
type tally struct {
	table.Row
	namespace string
	tallyRecord
}

var tallies = table.Family[string, *tally]{
	Prefix: table.PrefixTally, What: "counters of namespace", New: func(namespace string) *tally { return &tally{namespace: namespace} }, Cached: true,
}

// AppendKey implements [table.Keyed].
func (t *tally) AppendKey(dst []byte) []byte {
	return append(append(dst, table.PrefixTally), t.namespace...)
}

// Exists implements [table.Keyed]. The record is kept even if all counters are zero: a key that is
// repeatedly deleted and set is slow to read, because the engine skips over all its old versions.
func (t *tally) Exists() bool { return true }

func (c Txns) counters(namespace string) (*tally, error) { return tallies.Get(c.Tx, namespace) }

// addToCounters changes the counters of a namespace.
func (c Txns) addToCounters(namespace string, open, staged int64) error {
	t, err := c.counters(namespace)
	if err != nil {
		return err
	}
	t.open, t.staged, t.Changed = t.open+uint64(open), t.staged+uint64(staged), true
	return nil
}

// remove removes a finished transaction.
func (c Txns) remove(t *table.Txn) error {
	if err := c.remember(t); err != nil {
		return err
	}
	if err := c.completeEntry(t); err != nil {
		return err
	}
	c.Drop(dueKey(t.Deadline, t.ID))
	for i := range t.Participants {
		c.Key = payloadKey(c.Key[:0], t.ID, uint32(i))
		c.Delete(c.Key)
	}
	t.BegunRev, t.Changed = 0, true
	return nil
}

func payloadKey(dst []byte, id hawser.TxnID, index uint32) []byte {
	dst = table.AgentKey(dst, table.PrefixPayload, hawser.AgentID{Namespace: id.Namespace, Name: id.ID})
	return binary.BigEndian.AppendUint32(append(dst, 0), index)
}

func queueKey(agent hawser.AgentID, begun uint64) []byte {
	return binary.BigEndian.AppendUint64(append(table.AgentKey(nil, table.PrefixQueue, agent), 0), begun)
}

func dueKey(at int64, id hawser.TxnID) []byte {
	dst := binary.BigEndian.AppendUint64([]byte{table.PrefixDue}, uint64(at))
	return append(append(append(dst, id.Namespace...), 0), id.ID...)
}

// splitDueKey is the inverse of dueKey.
func splitDueKey(key []byte) (id hawser.TxnID, ok bool) {
	if len(key) < 9 {
		return id, false
	}
	return table.SplitTxnKey(key[8:]) // SplitTxnKey skips a prefix byte, so include the last byte of the time
}

// openKey returns the key which records that an agent has not yet acknowledged the transaction
// decision made at revision decided. The key is unique, because among the transactions decided at
// one revision an agent has voted yes in at most one.
func openKey(agent hawser.AgentID, decided uint64) []byte {
	return binary.BigEndian.AppendUint64(append(table.AgentKey(nil, table.PrefixOpen, agent), 0), decided)
}

func validTxn(id hawser.TxnID) bool {
	return table.ValidPart(id.Namespace) && table.ValidPart(id.ID) && len(id.ID) <= maxTxnID
}

// OpLookup is the operation in the error of a query about a transaction.
const OpLookup = "transaction"

// Unknown returns the error for a query about a transaction that does not exist.
func Unknown(id hawser.TxnID) error { return unknownTxn(OpLookup, id) }

const noSuchTxn = "there is no such transaction, or not any more: it was never begun, or is over"

func unknownTxn(op string, id hawser.TxnID) error {
	return &hawser.Error{Code: hawser.CodeNotFound, Op: op, Key: id.String(), Reason: hawser.ReasonUnknownTxn, Msg: noSuchTxn}
}
