// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/txnlog"
)

// stepsFunc returns rollbacks of an agent, at least those that followed the given version.
type stepsFunc func(agent hawser.AgentID, version uint64) (txnlog.Steps, error)

// describeUndo adds the effect of rollbacks to the description of t. Only participants that got a
// version count. An acknowledgement lasts while the same rollbacks undo the commit.
func describeUndo(info *hawser.TxnInfo, t *table.TxnRecord, stepsAfter stepsFunc) error {
	isKept, hasChanged := false, false
	for i := range info.Participants {
		p := &info.Participants[i]
		if p.Version == 0 {
			continue
		}
		steps, err := stepsAfter(p.Agent, p.Version)
		if err != nil {
			return err
		}
		by := steps.UndoneBy(p.Version)
		p.Undone = by != 0
		p.UndoneBy = hawser.Revision(by)
		info.Undone = info.Undone || p.Undone
		isKept = isKept || !p.Undone
		hasChanged = hasChanged || by != steps.Until(t.Undo.Acknowledged).UndoneBy(p.Version)
	}
	info.PartlyUndone = info.Undone && isKept
	info.UndoAcknowledged = info.PartlyUndone && !hasChanged
	for i := range info.Participants {
		info.Participants[i].ExternalWork = info.Undone && !t.Participants[i].Quiet
	}
	return nil
}

// maxCachedAgents limits the agents whose rollbacks [Txns.ScanUndone] keeps in memory.
const maxCachedAgents = 1000

// ScanUndone calls yield once with each undone commit of a namespace, until yield returns false. With
// needsAttention, it selects only the commits that are partly undone and not acknowledged. In between it
// yields nil, so that the caller can pause.
func (c Txns) ScanUndone(namespace string, from txnlog.Cursor, needsAttention bool, yield func(txnlog.Cursor, *hawser.TxnInfo) bool) error {
	if c.State.Importing {
		return table.ErrImporting()
	}
	log, err := c.Log(namespace)
	if err != nil {
		return err
	}
	steps := cachedSteps(log)
	return log.ScanUndone(from, func(at txnlog.Cursor, t *table.TxnRecord) (bool, error) {
		if t == nil {
			return yield(at, nil), nil
		}
		info, err := describeWith(t, nil, steps)
		if err != nil {
			return false, err
		}
		first := slices.IndexFunc(info.Participants, func(p hawser.TxnParticipant) bool { return p.Undone })
		isFirstVisit := first >= 0 && info.Participants[first].Agent.Name == at.Agent
		isSelected := !needsAttention || (info.PartlyUndone && !info.UndoAcknowledged)
		if !isFirstVisit || !isSelected {
			return yield(at, nil), nil
		}
		live, err := c.Txn(t.ID)
		if err != nil {
			return false, err
		}
		info, err = describeWith(t, live, steps)
		return err == nil && yield(at, &info), err
	})
}

// cachedSteps returns a stepsFunc for a log that does not change.
func cachedSteps(log txnlog.Log) stepsFunc {
	cache := map[hawser.AgentID]txnlog.Steps{}
	return func(agent hawser.AgentID, _ uint64) (txnlog.Steps, error) {
		if steps, ok := cache[agent]; ok {
			return steps, nil
		}
		if len(cache) == maxCachedAgents {
			clear(cache)
		}
		steps, err := log.StepsAfter(agent, 0)
		cache[agent] = steps
		return steps, err
	}
}

// CommitChange names the logged commit that an operator's command changes. An ID alone would let a
// delayed retry affect a later commit.
type CommitChange struct {
	ID hawser.TxnID
	// Decided and Revision are the time and the revision of the commit.
	Decided  int64
	Revision uint64
	// Reason is only recorded in the audit log.
	Reason string
}

// Fields implements [table.Record].
func (q *CommitChange) Fields(f *table.Fields) {
	f.Txn(&q.ID)
	f.Int(&q.Decided)
	f.Uint(&q.Revision)
	f.String(&q.Reason)
}

func (q *CommitChange) note(action string) *audit.Note {
	return &audit.Note{Action: action, Subject: hawser.AgentID{Namespace: q.ID.Namespace}, Detail: audit.WithReason(q.ID.ID, q.Reason)}
}

// find returns the log entry of the commit, or a refusal.
func (q *CommitChange) find(c Txns, op string) (t *table.TxnRecord, refusal, err error) {
	if !validTxn(q.ID) || q.Decided < 0 {
		return nil, table.Invalid(op, "invalid transaction id or time"), nil
	}
	log, err := c.Log(q.ID.Namespace)
	if err != nil {
		return nil, nil, err
	}
	if t, err = log.Commit(q.ID, q.Decided, q.Revision); t == nil {
		refusal = hawser.Errorf(hawser.CodeNotFound, op, q.ID.String(),
			"the transaction log has no commit with this id at revision %d", q.Revision).WithReason(hawser.ReasonUnknownTxn)
	}
	return t, refusal, err
}

// storeUndo stores t.Undo in the log, and in the transaction's record if that still exists.
func (c Txns) storeUndo(t *table.TxnRecord) (table.Result, error) {
	live, err := c.Txn(t.ID)
	if err != nil {
		return table.Result{}, err
	}
	c.Revise()
	if live != nil && live.BegunRev == t.BegunRev {
		live.Undo = t.Undo
		live.Changed = true
	}
	if err := c.replaceEntry(t); err != nil {
		return table.Result{}, err
	}
	return c.entryResult(t, false)
}

// entryResult returns a result that describes the log entry t.
func (c Txns) entryResult(t *table.TxnRecord, isRepeated bool) (table.Result, error) {
	info, err := c.describe(t)
	res := c.Result()
	res.Txn = &info
	res.Repeated = isRepeated
	return res, err
}

// AcknowledgeUndo records that an operator has dealt with a commit that is undone for only some
// participants. It is idempotent.
type AcknowledgeUndo struct{ CommitChange }

// OpAcknowledgeUndo names [AcknowledgeUndo] in errors and in the audit log.
const OpAcknowledgeUndo = "acknowledge undone transaction"

// Note implements [audit.Noted].
func (q *AcknowledgeUndo) Note() *audit.Note { return q.note(OpAcknowledgeUndo) }

// Apply implements fsm.Command.
func (q *AcknowledgeUndo) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	t, refusal, err := q.find(c, OpAcknowledgeUndo)
	if err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	res, err := c.entryResult(t, true)
	if err != nil || res.Txn.UndoAcknowledged {
		return res, err
	}
	if !res.Txn.PartlyUndone {
		return c.Refuse(hawser.Errorf(hawser.CodeRefused, OpAcknowledgeUndo, q.ID.String(),
			"the commit is undone for all of its participants or for none, so it needs no acknowledgement"))
	}
	t.Undo.Acknowledged = c.State.Revision
	return c.storeUndo(t)
}
