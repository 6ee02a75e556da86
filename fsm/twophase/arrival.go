// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/txn"
)

// reasonCut is the reason of an abort for a rollback that has found no record of the transaction.
const reasonCut = "a participant was rolled back to a cut"

// Arrival holds the leader's notes on a request. It is zero below [table.Level11].
type Arrival struct {
	// Attempt is the cluster time of the arrival in microseconds. The leader gives no two requests the
	// same number.
	Attempt uint64
	// InMemory becomes [table.TxnRecord.InMemory].
	InMemory uint64
	// Seen holds the highest version number that each participant had used at the arrival. It is nil unless the
	// transaction has begun in the leader's memory.
	Seen []uint64
}

// Fields implements [table.Record].
func (a *Arrival) Fields(f *table.Fields) {
	f.Uint(&a.Attempt, &a.InMemory)
	for i := range table.Items(f, 1, &a.Seen) {
		f.Uint(&a.Seen[i])
	}
	f.Check(!a.isZero() && a.Attempt < 1<<53)
}

func (a *Arrival) isZero() bool { return a.Attempt == 0 && a.InMemory == 0 && len(a.Seen) == 0 }

// isValid reports whether a is zero, or has an attempt and fits the number of participants.
func (a *Arrival) isValid(participants int) bool {
	if a.Attempt == 0 {
		return a.isZero()
	}
	return len(a.Seen) == 0 || len(a.Seen) == participants
}

// begunAt returns the time at which a transaction begins whose first command has the time now.
func (a *Arrival) begunAt(now int64) int64 {
	if len(a.Seen) == 0 {
		return now
	}
	return min(int64(a.Attempt)*int64(time.Microsecond), now)
}

// endSinceArrival returns the input that would have aborted the transaction if it had got its record at its
// arrival, or nil.
func (b *BeginTxn) endSinceArrival(c Txns) (txn.Input, error) {
	for i, seen := range b.Arrival.Seen {
		a, err := c.Agent(b.Participants[i].Agent)
		switch {
		case err != nil:
			return nil, err
		case a.Floor > seen:
			return txn.Ballot{Agent: a.ID, Reason: unavailable + causeDeleted}, nil
		case a.CutVersion > seen:
			return txn.Decide{Reason: reasonCut}, nil
		}
	}
	if c.State.Time >= b.Deadline {
		return txn.Expire{}, nil
	}
	return nil, nil //nolint:nilnil // nil means no input, as documented
}

// IsNew reports whether a request would begin a transaction at cluster time now, and replace no undecided
// one. It may report false for a request with an ID that has committed before. It changes nothing.
func (c Txns) IsNew(b *BeginTxn, now int64) (bool, error) {
	isOtherGeneration := b.Generation != 0 && b.Generation != c.State.Generation
	if isOtherGeneration || c.State.Importing || b.check() != nil {
		return false, nil //nolint:nilerr // the command reports the refusal
	}
	if _, refusal := b.begin(now); refusal != nil {
		return false, nil //nolint:nilerr // as above
	}
	used, err := c.usesOf(b.ID)
	if err != nil || used.live != nil || used.commit != nil {
		return false, err
	}
	if used.abort != nil && (!b.isKeyedByID() || used.isHeldByAbort(b.Deadline) || used.abort.Digest == b.digest()) {
		return false, nil
	}
	if refusal, err := c.admit(b); err != nil || refusal != nil {
		return false, err
	}
	if b.Step == nil {
		return true, nil
	}
	return b.isNewInStep(c)
}

func (b *BeginTxn) isNewInStep(c Txns) (bool, error) {
	a, err := c.Agent(b.Step.Agent)
	if err != nil {
		return false, err
	}
	if refusal, err := b.checkStep(c, a); err != nil || refusal != nil {
		return false, err
	}
	earlier, err := c.Steps.Find(a, b.Origin().Key)
	return earlier == nil, err
}

// abortNew logs the abort of a transaction without a record, which the input end causes.
func (c Txns) abortNew(t *newTxn, end txn.Input, notes []Note) (table.Result, error) {
	row := &table.Txn{TxnRecord: t.TxnRecord}
	next, _, refusal, err := c.tryStep(row, end)
	if err != nil || next.State != hawser.TxnAborted {
		return c.RefuseOr(refusal, err)
	}
	addNotes(&next, notes)
	row.Txn = next
	row.BegunRev = c.reserveRevision()
	if err := t.takeID(c); err != nil {
		return table.Result{}, err
	}
	return c.logNew(row)
}

// reserveRevision returns a revision without changes, at which a transaction without a record begins. The
// command's changes get the following revision. The log needs distinct beginnings, because the same command can
// also abort the transaction that has begun at the previous revision.
func (c Txns) reserveRevision() uint64 {
	c.Revise()
	c.Begin()
	return c.State.Revision
}

// logNew stores the decision of a transaction without a record. Its participants have nothing to acknowledge.
func (c Txns) logNew(t *table.Txn) (table.Result, error) {
	c.Revise()
	t.DecidedRev = c.State.Revision
	from := t.Step
	t.Step = table.TxnStep{}
	if err := c.explainTimeout(t); err != nil {
		return table.Result{}, err
	}
	if t.State == hawser.TxnCommitted {
		if err := c.addToStep(from, t); err != nil {
			return table.Result{}, err
		}
	}
	log, err := c.Log(t.ID.Namespace)
	if err != nil {
		return table.Result{}, err
	}
	log.Append(t.TxnRecord)
	c.announce(t)
	return c.txnResult(t), nil
}
