// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txnlog

import (
	"bytes"
	"math"

	"github.com/hawserdb/hawser/fsm/table"
)

// maxLogTrim limits the items that one [Trim] removes. It is frozen at [table.Level7].
const maxLogTrim = 256

// Trim removes the expired items of a namespace's log. If there are none, it removes the oldest
// unprotected entries until the log is within its size limit. Result.More is set if work remains.
// Nothing expires while retention is paused. An entry that takes the place of a record stays, with all later
// items, until its request can no longer be retried.
type Trim struct{ Namespace string }

// Fields implements [table.Record].
func (t *Trim) Fields(f *table.Fields) { f.String(&t.Namespace) }

// Apply removes the items. It does not change the revision.
func (t *Trim) Apply(tx *table.Tx) (table.Result, error) {
	if !table.ValidPart(t.Namespace) {
		return tx.Refuse(table.Invalid("trim transaction log", "invalid namespace"))
	}
	l, err := Open(tx, t.Namespace)
	if err != nil {
		return table.Result{}, err
	}
	isHeld := false
	switch {
	case l.IsExpired(l.oldest, &tx.State):
		isHeld, err = l.expire()
	case l.mustEvict():
		isHeld, err = l.evict()
	}
	res := tx.Result()
	res.More = !isHeld && l.needsTrim(&tx.State)
	return res, err
}

// IsExpired reports whether an item with the given time has expired in state s.
func (h *Header) IsExpired(time int64, s *table.State) bool {
	return !s.RetentionPaused && s.Time-time >= h.Keep
}

func (h *Header) mustEvict() bool { return h.Bytes > max(h.MaxBytes, h.ProtectedBytes) }

func (h *Header) needsTrim(s *table.State) bool { return h.IsExpired(h.oldest, s) || h.mustEvict() }

func (l Log) expire() (isHeld bool, err error) {
	l.oldest, isHeld, err = l.removeWhile(itemList(l.Namespace), l.oldest, func(p Position) bool { return l.IsExpired(p.time(), &l.tx.State) }, nil)
	l.oldestUnprotected = max(l.oldestUnprotected, l.oldest)
	return isHeld, err
}

func (l Log) evict() (isHeld bool, err error) {
	isDue := func(Position) bool { return l.mustEvict() }
	l.oldestUnprotected, isHeld, err = l.removeWhile(unprotectedList(l.Namespace), l.oldestUnprotected, isDue, &l.Evicted)
	return isHeld, err
}

// listedItem is an element of a list of positions.
type listedItem struct {
	at    Position
	value []byte
}

// removeWhile removes the first items of a list, which has none before the time from, for as long as
// isDue returns true. It returns the time of the first remaining item, or the max time if none remains, and
// reports whether that item is due but held. It raises *newest, unless newest is nil, to each removed time.
func (l Log) removeWhile(list []byte, from int64, isDue func(Position) bool, newest *int64) (first int64, isHeld bool, err error) {
	var items []listedItem
	if err := l.tx.Scan(PositionAt(from).keyIn(list), table.KeyAfter(list), func(key, value []byte) (bool, error) {
		p, err := parsePosition(key[len(list):])
		items = append(items, listedItem{p, bytes.Clone(value)})
		return len(items) <= maxLogTrim, err
	}); err != nil {
		return 0, false, err
	}
	l.Changed = true
	for i, item := range items {
		if i == maxLogTrim || !isDue(item.at) {
			return item.at.time(), false, nil
		}
		if isHeld, err := l.removeItem(item); isHeld || err != nil {
			return item.at.time(), isHeld, err
		}
		if newest != nil {
			*newest = max(*newest, item.at.time())
		}
	}
	return math.MaxInt64, false, nil
}

// removeItem removes an item, unless it is an entry without which a retry could commit again.
func (l Log) removeItem(item listedItem) (isHeld bool, err error) {
	if item.at.begun() == 0 {
		r, err := table.Parse[Rollback](item.value)
		if err != nil {
			return false, l.damaged()
		}
		l.removeRollback(r)
		return false, nil
	}
	t, err := l.indexed(item.at)
	if err != nil {
		return false, err
	}
	if t.Attempt != 0 && l.tx.State.Time < t.HeldUntil() {
		live, err := l.tx.Txn(t.ID)
		if err != nil || live == nil || live.Attempt != t.Attempt {
			return true, err
		}
	}
	l.Since = max(l.Since, t.Decided+1)
	return false, l.remove(t)
}

// Due lists the namespaces whose logs need a [Trim] at the cluster time now. tx must belong to a view.
func Due(tx *table.Tx, now int64) ([]string, error) {
	state := tx.State
	state.Time = now
	return selectLogs(tx, func(h *Header) bool { return h.needsTrim(&state) })
}

// selectLogs lists the namespaces whose headers match.
func selectLogs(tx *table.Tx, matches func(*Header) bool) (namespaces []string, err error) {
	err = tx.Scan([]byte{table.PrefixTxnLogHeader}, []byte{table.PrefixTxnLogHeader + 1}, func(key, value []byte) (bool, error) {
		h, err := table.Parse[Header](value)
		if err != nil {
			return false, table.Damaged("header of a transaction log", err)
		}
		if matches(h) {
			namespaces = append(namespaces, string(key[1:]))
		}
		return true, nil
	})
	return namespaces, err
}
