// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txnlog

import (
	"cmp"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// Archive converts between the logs and archive items. An import derives the indexes and the counters
// again. The texts of its refusals are stored, so never reword them.
type Archive struct{ Tx *table.Tx }

// Export yields the log of a namespace, or of all namespaces if it is "". It yields all headers, then
// all rollbacks, and then all entries, so a reader knows whether a commit is undone when it arrives.
func (a Archive) Export(namespace string, yield func(snapshot.Item) error) error {
	for _, export := range []func(Log) error{
		func(l Log) error { return yield(l.headerItem()) },
		func(l Log) error { return l.exportItems(true, l.Rollbacks, yield) },
		func(l Log) error { return l.exportItems(false, l.Entries, yield) },
	} {
		if err := a.eachLog(namespace, export); err != nil {
			return err
		}
	}
	return nil
}

// eachLog calls f with the stored log of a namespace, or with all logs if namespace is "".
func (a Archive) eachLog(namespace string, f func(Log) error) error {
	lower, upper := newHeader(namespace).AppendKey(nil), []byte{table.PrefixTxnLogHeader + 1}
	if namespace != "" {
		upper = append(newHeader(namespace).AppendKey(nil), 0)
	}
	return a.Tx.Scan(lower, upper, func(key, _ []byte) (bool, error) {
		l, err := Open(a.Tx, string(key[1:]))
		if err != nil {
			return false, err
		}
		return true, f(l)
	})
}

// DefaultItem returns the header of a namespace for which an archive contains none.
func DefaultItem(namespace string) *snapshot.TxnLog { return newHeader(namespace).headerItem() }

func (h *Header) headerItem() *snapshot.TxnLog {
	return &snapshot.TxnLog{Namespace: h.Namespace, Keep: h.Keep, MaxBytes: h.MaxBytes, Since: h.Since, Evicted: h.Evicted}
}

// exportItems yields the rollbacks or the entries, oldest first. count is their number in the header.
func (l Log) exportItems(wantsRollbacks bool, count uint64, yield func(snapshot.Item) error) error {
	if count == 0 {
		return nil
	}
	list, found := itemList(l.Namespace), uint64(0)
	err := l.tx.Scan(PositionAt(l.oldest).keyIn(list), table.KeyAfter(list), func(key, value []byte) (bool, error) {
		p, err := parsePosition(key[len(list):])
		if isRollback := p.begun() == 0; err != nil || isRollback != wantsRollbacks {
			return true, err
		}
		item, err := archiveItem(p, value)
		if err != nil {
			return false, err
		}
		found++
		return true, yield(item)
	})
	if err == nil && found != count {
		return l.damaged()
	}
	return err
}

// archiveItem converts the stored rollback or entry at position p.
func archiveItem(p Position, value []byte) (snapshot.Item, error) {
	if p.begun() == 0 {
		r, err := table.Parse[Rollback](value)
		if err != nil {
			return nil, table.Damaged("rollback in a transaction log", err)
		}
		return (*snapshot.TxnRollback)(r), nil
	}
	t, err := table.ParseTxn(value)
	if err != nil {
		return nil, table.Damaged("entry of a transaction log", err)
	}
	return &snapshot.Decision{Transaction: *ItemOf(&t, false)}, nil
}

// ExportChanged exports the header, the rollback or the entry at key for an increment. The records have
// no users, because a purge does not change the log.
func (a Archive) ExportChanged(key []byte, put increment.Put) error {
	if key[0] == table.PrefixTxnLogHeader {
		return a.eachLog(string(key[1:]), func(l Log) error { return put(increment.TxnLogKey(l.Namespace), nil, l.headerItem()) })
	}
	id, _ := table.SplitAgentKey(key) // parsePosition rejects the empty result for a malformed key
	p, err := parsePosition([]byte(id.Name))
	if err != nil {
		return err
	}
	recordKey := increment.DecisionKey(id.Namespace, p.time(), p.revision(), p.begun())
	if p.begun() == 0 {
		recordKey = increment.TxnRollbackKey(hawser.AgentID{Namespace: id.Namespace, Name: id.Name[len(p):]}, p.time(), p.revision())
	}
	value, err := a.Tx.Get(key)
	if err != nil {
		return err
	}
	if value == nil {
		return put(recordKey, nil)
	}
	item, err := archiveItem(p, value)
	if err != nil {
		return err
	}
	return put(recordKey, nil, item)
}

// ImportHeader restores the settings and the reach of a log.
func (a Archive) ImportHeader(item *snapshot.TxnLog) (refusal, err error) {
	if item.Keep < minLogKeep {
		return fmt.Errorf("the transaction log of namespace %q keeps decisions for less than a minute", item.Namespace), nil
	}
	l, err := Open(a.Tx, item.Namespace)
	if err != nil {
		return nil, err
	}
	l.Keep, l.MaxBytes, l.Evicted = item.Keep, item.MaxBytes, item.Evicted
	l.Since = cmp.Or(item.Since, l.Since) // an abort by this import may be the first entry
	l.Changed = true
	return nil, nil
}

// ImportRollback restores a rollback.
func (a Archive) ImportRollback(item *snapshot.TxnRollback) (refusal, err error) {
	r := (*Rollback)(item)
	listed, indexed, _, _ := r.storedForm()
	for _, key := range [][]byte{listed, indexed} {
		old, err := a.Tx.Get(key)
		if err != nil {
			return nil, err
		}
		if old != nil {
			return fmt.Errorf("the transaction log contains a rollback of agent %q twice", r.Agent), nil
		}
	}
	l, err := Open(a.Tx, r.Agent.Namespace)
	if err == nil {
		l.addRollback(r)
	}
	return nil, err
}

// ImportEntry adds the entry of a valid, decided transaction.
func (a Archive) ImportEntry(t table.TxnRecord) (refusal, err error) {
	l, err := Open(a.Tx, t.ID.Namespace)
	if err != nil {
		return nil, err
	}
	old, err := l.At(PositionOf(&t))
	if err != nil {
		return nil, err
	}
	if old != nil {
		return fmt.Errorf("transactions %q and %q have the same position in the log", old.ID, t.ID), nil
	}
	return nil, l.insert(t)
}
