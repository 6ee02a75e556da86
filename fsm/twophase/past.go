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

// maxPast is how many transactions of a namespace are remembered when they are over. It is
// frozen at [table.Level2].
const maxPast = 10_000

// remember keeps the decision of a committed transaction that is removed, in the place of the
// oldest one. A participant may have to ask once more, long after it has acknowledged: when its
// database fails over to a copy that had not got the participant's commit, the change is
// prepared there and waits. Aborted transactions are not remembered, since one that nobody knows
// counts as aborted, nor those whose participants had nothing to do after the decision.
func (c Txns) remember(t *table.Txn) error {
	if c.State.Level < table.Level2 || t.State != hawser.TxnCommitted ||
		!slices.ContainsFunc(t.Participants, func(p txn.Participant) bool { return !p.Quiet }) {
		return nil
	}
	tally, err := c.tallied(t.ID.Namespace)
	if err != nil {
		return err
	}
	place := placeKey(t.ID.Namespace, uint32(tally.past%maxPast))
	oldest, err := c.Get(place)
	if err == nil && oldest != nil {
		err = c.forget(t.ID.Namespace, oldest)
	}
	if err != nil {
		return err
	}
	tally.past, tally.Changed = tally.past+1, true
	c.Put(place, append(binary.BigEndian.AppendUint64(nil, t.DecidedRev), t.ID.ID...))
	c.Put(pastKey(t.ID), table.Encode(nil, t))
	return nil
}

// forget gives a place up. Another transaction that had the same id may have a place of its own.
func (c Txns) forget(namespace string, place []byte) error {
	decided, id, err := splitPlace(namespace, place)
	if err != nil {
		return err
	}
	value, err := c.Get(pastKey(id))
	if err != nil || value == nil {
		return err
	}
	rec, err := table.ParseTxn(value)
	if err != nil {
		return table.Damaged("transaction "+id.String()+", which is over", err)
	}
	if rec.DecidedRev == decided {
		c.Drop(pastKey(id))
	}
	return nil
}

// splitPlace returns what is stored in a place: when a transaction was decided, and its id.
func splitPlace(namespace string, place []byte) (decided uint64, id hawser.TxnID, err error) {
	if len(place) < 8 {
		return 0, id, table.Damaged("place of a transaction that is over", table.ErrMalformed)
	}
	return binary.BigEndian.Uint64(place), hawser.TxnID{Namespace: namespace, ID: string(place[8:])}, nil
}

// Past describes a transaction as [Txns.Info] does. It also finds one that is committed and over, if
// it is among the newest 10,000 of its namespace whose participants had something to do after the
// decision.
func (c Txns) Past(id hawser.TxnID) (hawser.TxnInfo, error) {
	info, err := c.Info(id)
	if hawser.CodeOf(err) != hawser.CodeNotFound {
		return info, err
	}
	rec, ok, pastErr := table.ReadTxn(c.Source, pastKey(id), id)
	if pastErr != nil || !ok {
		return info, cmp.Or(pastErr, err)
	}
	return txnInfo(&rec), nil
}

func pastKey(id hawser.TxnID) []byte {
	return table.AgentKey(nil, table.PrefixPast, hawser.AgentID{Namespace: id.Namespace, Name: id.ID})
}

// placeKey is none of pastKey, since an id holds no zero byte.
func placeKey(namespace string, place uint32) []byte {
	return binary.BigEndian.AppendUint32(append(table.AgentKey(nil, table.PrefixPast, hawser.AgentID{Namespace: namespace}), 0), place)
}
