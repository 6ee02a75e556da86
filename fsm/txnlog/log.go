// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txnlog

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Log is the log of one namespace, in a batch with its pending changes or in a view.
type Log struct {
	*Header
	tx *table.Tx
}

// Open returns the log of a namespace. Below [table.Level7] the log is empty, and stays empty.
func Open(tx *table.Tx, namespace string) (Log, error) {
	h, err := headers.Get(tx, namespace)
	return Log{h, tx}, err
}

// storedEntry is the stored form of an entry.
type storedEntry struct {
	at         Position
	key, value []byte
	// listed holds the entry's keys in the lists of its agents and of unprotected entries.
	listed [][]byte
	// newest is the key that refers to the entry until its ID has the same outcome again.
	newest      []byte
	isProtected bool
}

func storedForm(t *table.TxnRecord) storedEntry {
	at := PositionOf(t)
	e := storedEntry{
		at: at, key: at.keyIn(itemList(t.ID.Namespace)), value: table.Encode(make([]byte, 0, 320), t),
		newest: newestKey(t.ID, t.State), isProtected: t.Repeat.Once && t.State == hawser.TxnCommitted,
	}
	for i := range t.Participants {
		e.listed = append(e.listed, at.keyIn(agentList(t.Participants[i].Agent)))
	}
	if !e.isProtected {
		e.listed = append(e.listed, at.keyIn(unprotectedList(t.ID.Namespace)))
	}
	return e
}

func (e *storedEntry) size() uint64 {
	size := len(e.key) + len(e.value) + len(e.newest) + len(e.at)
	for _, key := range e.listed {
		size += len(key) + 1
	}
	return uint64(size)
}

// Append adds the entry of a transaction that the current command has decided. That transaction
// occupies its ID, so it is newer than every entry with the ID.
func (l Log) Append(t table.TxnRecord) { l.put(t, true) }

// insert is like [Log.Append] for an earlier decision, which the log must not contain yet.
func (l Log) insert(t table.TxnRecord) error {
	newest, err := l.positionIn(newestKey(t.ID, t.State))
	if err != nil {
		return err
	}
	l.put(t, newest.begun() < t.BegunRev)
	return nil
}

// put stores an entry. The entry shows every participant as acknowledged, because the transaction's
// own record exists until that is true.
func (l Log) put(t table.TxnRecord, isNewest bool) {
	if l.tx.State.Level < table.Level7 {
		return
	}
	t.Participants = slices.Clone(t.Participants)
	for i := range t.Participants {
		t.Participants[i].Acknowledged = true
	}
	e := storedForm(&t)
	if isNewest {
		l.tx.Put(e.newest, e.at[:])
	}
	l.tx.PutListed(e.key, e.value)
	for _, key := range e.listed {
		l.tx.PutListed(key, []byte{table.StoredFormat})
	}
	if l.Since == 0 {
		l.Since = l.tx.State.Time
	}
	l.Entries++
	l.grow(t.Decided, e.size(), e.isProtected)
}

// Replace stores the entry of an earlier decision, which the log may already contain.
func (l Log) Replace(t table.TxnRecord) error {
	old, err := l.At(PositionOf(&t))
	if err == nil && old != nil {
		err = l.remove(old)
	}
	if err != nil {
		return err
	}
	return l.insert(t)
}

// remove removes an entry that was read from the log.
func (l Log) remove(t *table.TxnRecord) error {
	e := storedForm(t)
	newest, err := l.positionIn(e.newest)
	if err != nil {
		return err
	}
	if newest == e.at {
		l.tx.Drop(e.newest)
	}
	l.tx.Drop(e.key)
	for _, key := range e.listed {
		l.tx.Drop(key)
	}
	l.Entries--
	l.shrink(e.size(), e.isProtected)
	return nil
}

// grow counts a new item with the given time.
func (l Log) grow(time int64, size uint64, isProtected bool) {
	l.Changed = true
	l.Bytes += size
	l.oldest = min(l.oldest, time)
	if isProtected {
		l.ProtectedBytes += size
	} else {
		l.oldestUnprotected = min(l.oldestUnprotected, time)
	}
}

func (l Log) shrink(size uint64, isProtected bool) {
	l.Changed = true
	l.Bytes -= size
	if isProtected {
		l.ProtectedBytes -= size
	}
}

// positionIn returns the position that is stored under key, or zero if there is none.
func (l Log) positionIn(key []byte) (Position, error) {
	value, err := l.tx.Get(key)
	if err != nil || value == nil {
		return Position{}, err
	}
	return parsePosition(value)
}

// At returns the entry at a position, or nil if there is none.
func (l Log) At(p Position) (*table.TxnRecord, error) {
	value, err := l.tx.Get(p.keyIn(itemList(l.Namespace)))
	if err != nil || value == nil {
		return nil, err
	}
	t, err := table.ParseTxn(value)
	if err != nil || PositionOf(&t) != p || t.ID.Namespace != l.Namespace {
		return nil, l.damaged()
	}
	return &t, nil
}

// indexed is like [Log.At] for a position from an index, so the entry must exist.
func (l Log) indexed(p Position) (*table.TxnRecord, error) {
	t, err := l.At(p)
	if err == nil && t == nil {
		err = l.damaged()
	}
	return t, err
}

func (l Log) damaged() error {
	return table.Damaged("transaction log of namespace "+l.Namespace, table.ErrMalformed)
}

// Newest returns the newest entry with an ID and an outcome, or nil if there is none.
func (l Log) Newest(id hawser.TxnID, outcome hawser.TxnState) (*table.TxnRecord, error) {
	p, err := l.positionIn(newestKey(id, outcome))
	if err != nil || p == (Position{}) {
		return nil, err
	}
	return l.indexed(p)
}

// Query selects the entries between two positions, which are both exclusive.
type Query struct {
	After, Before Position
	// Agent is the name of a participant, or "" for all entries.
	Agent string
	// NewestFirst reverses the order. Set it only in a view, because the scan omits pending writes.
	NewestFirst bool
	// Outcome and IDContains select entries unless they are zero. They have no index.
	Outcome    hawser.TxnState
	IDContains string
	// OnSkip is an optional callback for each entry that Outcome or IDContains excludes. The scan ends
	// if it returns false.
	OnSkip func(Position) bool
}

func (q *Query) matches(t *table.TxnRecord) bool {
	hasOutcome := q.Outcome == 0 || q.Outcome == t.State
	return hasOutcome && strings.Contains(t.ID.ID, q.IDContains)
}

// Scan calls yield with the selected entries, by default oldest first, until yield returns false.
// yield must not write.
func (l Log) Scan(q Query, yield func(*table.TxnRecord) (bool, error)) error {
	list := itemList(l.Namespace)
	if q.Agent != "" {
		list = agentList(hawser.AgentID{Namespace: l.Namespace, Name: q.Agent})
	}
	if q.After.time() < l.oldest {
		q.After = PositionAt(l.oldest)
	}
	lower, upper := append(q.After.keyIn(list), 0), q.Before.keyIn(list)
	if bytes.Compare(lower, upper) >= 0 {
		return nil
	}
	scan := l.tx.Scan
	if q.NewestFirst {
		scan = l.scanBackward
	}
	return scan(lower, upper, func(key, _ []byte) (bool, error) {
		p, err := parsePosition(key[len(list):])
		if err != nil || p.begun() == 0 { // skip rollbacks
			return true, err
		}
		t, err := l.indexed(p)
		if err != nil {
			return false, err
		}
		if !q.matches(t) {
			return q.OnSkip == nil || q.OnSkip(p), nil
		}
		return yield(t)
	})
}

// scanBackward is like [table.Tx.Scan] in descending order, without the pending writes.
func (l Log) scanBackward(lower, upper []byte, yield func(key, value []byte) (bool, error)) error {
	it, err := l.tx.Source.Iter(lower, upper)
	if err != nil {
		return err
	}
	for it.Prev() {
		if more, err := yield(it.Key(), it.Value()); err != nil || !more {
			return errors.Join(err, it.Close())
		}
	}
	return it.Close()
}
