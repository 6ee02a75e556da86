// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/txnlog"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
	"github.com/hawserdb/hawser/txn"
)

const (
	// reasonRestored is the reason given for transactions that an import aborts.
	reasonRestored = "the cluster was restored from an archive that was made before the decision"
	// restoredTime is the minimum time for which clients can still query a transaction after an
	// import has aborted it. It is frozen at [table.Level2].
	restoredTime = int64(10 * time.Minute)
	// restoredOnceTime replaces restoredTime for an ID that commits at most once. The next attempt must
	// wait for this time, and the log answers later queries. It is frozen at [table.Level7].
	restoredOnceTime = int64(time.Second)
)

// Export yields the transactions of a namespace, or of all namespaces if it is "". It yields the
// current transactions first, then the remembered ones in the order in which they were removed.
// yield must not retain the items.
func (c Txns) Export(namespace string, yield func(snapshot.Item) error) error {
	s := table.Selection{Namespace: namespace}
	if err := s.Within(table.PrefixTxn, func(lower, upper []byte) error {
		return c.Scan(lower, upper, func(key, value []byte) (bool, error) {
			id, ok := table.SplitTxnKey(key)
			rec, err := table.ParseTxn(value)
			if err != nil || !ok || rec.ID != id {
				return false, table.Damaged("transaction "+id.String(), table.ErrMalformed)
			}
			return true, yield(txnlog.ItemOf(&rec, false))
		})
	}); err != nil {
		return err
	}
	if namespace != "" {
		t, err := c.counters(namespace)
		if err != nil {
			return err
		}
		return c.exportPast(namespace, t.past, yield)
	}
	return c.Scan([]byte{table.PrefixTally}, []byte{table.PrefixTally + 1}, func(key, value []byte) (bool, error) {
		t, err := table.Parse[tallyRecord](value)
		if err != nil {
			return false, table.Damaged("counters of transactions", err)
		}
		return true, c.exportPast(string(key[1:]), t.past, yield)
	})
}

// exportPast yields the finished transactions that the namespace still remembers. past is the total
// number of finished transactions that it has ever remembered.
func (c Txns) exportPast(namespace string, past uint64, yield func(snapshot.Item) error) error {
	for n := past - min(past, maxPast); n < past; n++ {
		slot, err := c.Get(slotKey(namespace, uint32(n%maxPast)))
		if err != nil {
			return err
		}
		decided, id, err := parseSlot(namespace, slot)
		if err != nil {
			return err
		}
		rec, ok, err := table.ReadTxn(c.Source, pastKey(id), id)
		if err != nil {
			return err
		}
		if !ok || rec.DecidedRev != decided { // skip this entry: a later transaction has reused the ID and has its own entry
			continue
		}
		if err := yield(txnlog.ItemOf(&rec, true)); err != nil {
			return err
		}
	}
	return nil
}

// ExportChanged exports the current or remembered transaction at key for an increment.
func (c Txns) ExportChanged(key []byte, put increment.Put) error {
	name, ok := table.SplitAgentKey(key)
	if !ok || !table.ValidPart(name.Name) { // this key holds an entry in the list of remembered transactions, not a transaction
		return nil
	}
	id, isPast := hawser.TxnID{Namespace: name.Namespace, ID: name.Name}, key[0] == table.PrefixPast
	rec, exists, err := table.ReadTxn(c.Source, key, id)
	switch {
	case err != nil:
		return err
	case !exists:
		return put(increment.TransactionKey(id, isPast), nil)
	}
	return put(increment.TransactionKey(id, isPast), nil, txnlog.ItemOf(&rec, isPast))
}

// Import restores a transaction from an archive of the given revision. It aborts an undecided
// transaction, because archives have no staged states. Participants that voted yes learn of the
// abort as they would of any decision.
func (c Txns) Import(item *snapshot.Transaction, revision uint64) (refusal, err error) {
	rec := txnlog.RecordOf(item)
	if refusal := checkImported(&rec); refusal != nil {
		return refusal, nil
	}
	if !rec.State.Decided() {
		if refusal, err := c.abortImported(&rec, revision+1); refusal != nil || err != nil {
			return refusal, err
		}
	}
	if item.Past {
		if !rec.Done() || rec.State != hawser.TxnCommitted {
			return fmt.Errorf("transaction %q is not over", rec.ID), nil
		}
		return nil, c.remember(&table.Txn{TxnRecord: rec})
	}
	t, err := table.Txns.Get(c.Tx, rec.ID)
	if err != nil {
		return nil, err
	}
	if t.Exists() {
		return fmt.Errorf("transaction %q comes twice", rec.ID), nil
	}
	t.TxnRecord, t.Changed = rec, true
	if t.Done() {
		if !t.Kept() {
			c.Put(dueKey(t.Deadline, t.ID), []byte{table.StoredFormat})
		}
		return nil, nil
	}
	return c.importOpen(t)
}

// ImportDecision restores an entry of a transaction log.
func (c Txns) ImportDecision(item *snapshot.Decision) (refusal, err error) {
	rec := txnlog.RecordOf(&item.Transaction)
	if refusal := checkImported(&rec); refusal != nil {
		return refusal, nil
	}
	if !rec.Done() {
		return fmt.Errorf("the log entry of transaction %q lacks an acknowledgement", rec.ID), nil
	}
	return txnlog.Archive{Tx: c.Tx}.ImportEntry(rec)
}

// checkImported refuses a record that no cluster can have written.
func checkImported(rec *table.TxnRecord) (refusal error) {
	if !validTxn(rec.ID) || rec.Check() != nil || rec.State.Decided() && rec.DecidedRev <= rec.BegunRev {
		return fmt.Errorf("transaction %q is impossible", rec.ID)
	}
	for i := range rec.Participants {
		if made := rec.State == hawser.TxnCommitted && rec.Participants[i].Digest != (hawser.Hash{}); made != (rec.Versions[i] != 0) {
			return fmt.Errorf("transaction %q has made another version than was voted for", rec.ID)
		}
	}
	return nil
}

// abortImported aborts an undecided transaction at the given revision, and adds the abort to the log.
func (c Txns) abortImported(rec *table.TxnRecord, revision uint64) (refusal, err error) {
	rec.Begun, rec.Deadline, rec.DecidedRev = c.State.Time, c.State.Time+restoredTime, revision
	if rec.Repeat.Once {
		rec.Deadline = c.State.Time + restoredOnceTime
	}
	if rec.Txn, _, refusal = txn.Step(rec.Txn, txn.Decide{Reason: reasonRestored}, c.State.Time); refusal != nil {
		return refusal, nil
	}
	return txnlog.Archive{Tx: c.Tx}.ImportEntry(*rec)
}

// importOpen records which participants must still acknowledge the decision.
func (c Txns) importOpen(t *table.Txn) (refusal, err error) {
	for i := range t.Participants {
		p := &t.Participants[i]
		if p.Acknowledged {
			continue
		}
		there, err := c.Get(openKey(p.Agent, t.DecidedRev))
		if err != nil {
			return nil, err
		}
		if there != nil {
			return fmt.Errorf("two transactions of agent %q were decided at revision %d", p.Agent, t.DecidedRev), nil
		}
		if err := c.openDecision(p.Agent, t, 1); err != nil {
			return nil, err
		}
	}
	return nil, c.addToCounters(t.ID.Namespace, 1, 0)
}
