// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/txn"
)

// maxPast is the number of finished transactions remembered per namespace. It is frozen at
// [table.Level2].
const maxPast = 10_000

// remember keeps the decision of a committed transaction that is being removed, and evicts the
// oldest remembered transaction if necessary. A participant may need the decision again long after
// acknowledging it. For example, its database may fail over to a replica that missed the commit,
// where the change is still prepared.
//
// remember skips aborted transactions, because an unknown transaction counts as aborted. It also
// skips transactions whose participants had nothing to do after the decision.
func (c Txns) remember(t *table.Txn) error {
	if c.State.Level < table.Level2 || t.State != hawser.TxnCommitted || isQuiet(&t.TxnRecord) {
		return nil
	}
	tally, err := c.counters(t.ID.Namespace)
	if err != nil {
		return err
	}
	slot := slotKey(t.ID.Namespace, uint32(tally.past%maxPast))
	oldest, err := c.Get(slot)
	if err == nil && oldest != nil {
		err = c.forget(t.ID.Namespace, oldest)
	}
	if err != nil {
		return err
	}
	tally.past, tally.Changed = tally.past+1, true
	c.Put(slot, append(binary.BigEndian.AppendUint64(nil, t.DecidedRev), t.ID.ID...))
	c.Put(pastKey(t.ID), table.Encode(nil, t))
	return nil
}

// forget evicts one finished transaction from the namespace's list of remembered transactions. slot
// is the encoded list entry. If a later transaction has reused the ID, forget keeps the record,
// because that transaction has its own list entry.
func (c Txns) forget(namespace string, slot []byte) error {
	decided, id, err := parseSlot(namespace, slot)
	if err != nil {
		return err
	}
	rec, err := c.remembered(id)
	if rec != nil && rec.DecidedRev == decided {
		c.Drop(pastKey(id))
	}
	return err
}

// parseSlot decodes one entry in the list of remembered transactions: the revision of the decision
// and the transaction's ID.
func parseSlot(namespace string, slot []byte) (decided uint64, id hawser.TxnID, err error) {
	if len(slot) < 8 {
		return 0, id, table.Damaged("index of finished transactions", table.ErrMalformed)
	}
	return binary.BigEndian.Uint64(slot), hawser.TxnID{Namespace: namespace, ID: string(slot[8:])}, nil
}

// isQuiet reports whether no participant of t has anything to do after the decision.
func isQuiet(t *table.TxnRecord) bool {
	return !slices.ContainsFunc(t.Participants, func(p txn.Participant) bool { return !p.Quiet })
}

// Past is like [Txns.Info], but also finds removed commits: those in the log, and each namespace's newest
// 10,000 whose participants had something to do after the decision. It omits a commit that an
// attempt under a permit may have followed, or a participant would commit the work of an aborted attempt.
func (c Txns) Past(id hawser.TxnID) (hawser.TxnInfo, error) {
	info, unknown := c.Info(id)
	if hawser.CodeOf(unknown) != hawser.CodeNotFound {
		return info, unknown
	}
	commit, err := c.remembered(id)
	if err == nil && commit == nil {
		var used uses
		used, err = c.usesOf(id)
		if used.commit != nil && !used.commit.Undo.Permitted {
			commit = used.commit
		}
	}
	if err != nil || commit == nil {
		return info, cmp.Or(err, unknown)
	}
	return txnInfo(commit), nil
}

// remembered returns the remembered commit with an ID, or nil.
func (c Txns) remembered(id hawser.TxnID) (*table.TxnRecord, error) {
	value, err := c.Get(pastKey(id))
	if err != nil || value == nil {
		return nil, err
	}
	rec, err := table.ParseTxn(value)
	if err != nil || rec.ID != id {
		return nil, table.Damaged("transaction "+id.String()+" (finished)", cmp.Or(err, table.ErrMalformed))
	}
	return &rec, nil
}

func pastKey(id hawser.TxnID) []byte {
	return table.AgentKey(nil, table.PrefixPast, hawser.AgentID{Namespace: id.Namespace, Name: id.ID})
}

// slotKey returns the key of one entry in a namespace's list of remembered transactions. It cannot
// collide with a pastKey, because a transaction ID contains no zero byte.
func slotKey(namespace string, slot uint32) []byte {
	return binary.BigEndian.AppendUint32(append(table.AgentKey(nil, table.PrefixPast, hawser.AgentID{Namespace: namespace}), 0), slot)
}
