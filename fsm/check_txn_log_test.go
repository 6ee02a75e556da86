// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"encoding/binary"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/txnlog"
)

// logCounts holds the counters of a transaction log.
type logCounts struct{ entries, rollbacks, bytes, protected uint64 }

// withPrefix returns the stored values whose keys begin with the byte prefix.
func (k *checker) withPrefix(prefix byte) map[string]string {
	k.t.Helper()
	it, err := k.v.Snap.Iter([]byte{prefix}, []byte{prefix + 1})
	if err != nil {
		k.t.Fatal(err)
	}
	defer it.Close()
	values := map[string]string{}
	for it.Next() {
		values[string(it.Key())] = string(it.Value())
	}
	return values
}

// checkTxnLogs derives the indexes and the counters of the transaction logs from their items, and
// compares them with the stored ones.
func (k *checker) checkTxnLogs() {
	k.t.Helper()
	index, counts := map[string]string{}, map[string]logCounts{}
	for key, value := range k.withPrefix(table.PrefixTxnLog) {
		id, _ := table.SplitAgentKey([]byte(key))
		count, size := counts[id.Namespace], len(key)+len(value)
		derived, isProtected := k.indexOfLogItem(id.Name, value, &count)
		for key, value := range derived {
			key = "Y" + id.Namespace + "\x00" + key
			index[key] = max(index[key], value)
			size += len(key) + len(value)
		}
		if count.bytes += uint64(size); isProtected {
			count.protected += uint64(size)
		}
		counts[id.Namespace] = count
	}
	k.equal(k.withPrefix(table.PrefixTxnLogIndex), index, "indexes of the transaction logs")
	for key, value := range k.withPrefix(table.PrefixTxnLogHeader) {
		h, err := table.Parse[txnlog.Header]([]byte(value))
		k.equal(err, nil, "header %q", key)
		k.equal(logCounts{h.Entries, h.Rollbacks, h.Bytes, h.ProtectedBytes}, counts[key[1:]], "counters of log %q", key)
		delete(counts, key[1:])
	}
	k.equal(len(counts), 0, "logs without a header: %v", counts)
}

// indexOfLogItem counts an item, and returns its index keys without their prefix and namespace.
func (k *checker) indexOfLogItem(position, value string, count *logCounts) (index map[string]string, isProtected bool) {
	k.t.Helper()
	if len(position) > len(txnlog.Position{}) {
		r, err := table.Parse[txnlog.Rollback]([]byte(value))
		k.equal(err, nil, "rollback %q", position)
		count.rollbacks++
		return map[string]string{string(binary.BigEndian.AppendUint64([]byte("r"+r.Agent.Name+"\x00"), ^r.Made)): value}, true
	}
	t, err := table.ParseTxn([]byte(value))
	k.equal(err == nil && t.Done(), true, "entry %q: %v", position, err)
	count.entries++
	if t.Attempt != 0 { // the transaction may never have had a record
		for i := range t.Participants {
			k.checkMade(&t, i)
		}
	}
	listed := string([]byte{table.StoredFormat})
	index = map[string]string{map[hawser.TxnState]string{hawser.TxnAborted: "b", hawser.TxnCommitted: "c"}[t.State] + t.ID.ID: position}
	for _, p := range t.Participants {
		index["a"+p.Agent.Name+"\x00"+position] = listed
	}
	if isProtected = t.Repeat.Once && t.State == hawser.TxnCommitted; !isProtected {
		index["u"+position] = listed
	}
	return index, isProtected
}
