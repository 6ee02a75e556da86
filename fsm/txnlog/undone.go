// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txnlog

import (
	"bytes"
	"math"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Cursor is a place in [Log.ScanUndone]. The zero value is the start.
type Cursor struct {
	Agent string
	After Position
}

// Encode returns the form that [ParseCursor] reads.
func (c Cursor) Encode() string { return string(c.After[:]) + c.Agent }

// ParseCursor is the inverse of [Cursor.Encode]. It returns the start for "".
func ParseCursor(s string) (c Cursor) {
	n := copy(c.After[:], s)
	c.Agent = s[n:]
	return c
}

// WithRollbacks lists the namespaces whose logs contain a rollback. tx must belong to a view.
func WithRollbacks(tx *table.Tx) ([]string, error) {
	return selectLogs(tx, func(h *Header) bool { return h.Rollbacks > 0 })
}

// ScanUndone calls yield for each agent with the commits that are undone for that agent, oldest first,
// until yield returns false. After each rollback it also yields nil, so that the caller can pause. The
// cost depends on the rollbacks and the entries that they span, not on the size of the log.
func (l Log) ScanUndone(from Cursor, yield func(Cursor, *table.TxnRecord) (bool, error)) error {
	if l.Rollbacks == 0 {
		return nil
	}
	for {
		name, err := l.firstRolledBack(from.Agent)
		if err != nil || name == "" {
			return err
		}
		if name != from.Agent {
			from = Cursor{Agent: name}
		}
		if more, err := l.scanUndoneOf(from, yield); err != nil || !more {
			return err
		}
		from = Cursor{Agent: name + "\x01"} // the next possible name
	}
}

// firstRolledBack returns the first agent with a rollback whose name is not below from, or "".
func (l Log) firstRolledBack(from string) (name string, err error) {
	list := indexKey(l.Namespace, 'r', "")
	err = l.tx.Scan(indexKey(l.Namespace, 'r', from), indexKey(l.Namespace, 'r'+1, ""), func(key, _ []byte) (bool, error) {
		found, _, _ := bytes.Cut(key[len(list):], []byte{0})
		name = string(found)
		return false, nil
	})
	return name, err
}

// scanUndoneOf implements [Log.ScanUndone] for one agent, and reports whether the scan continues.
func (l Log) scanUndoneOf(from Cursor, yield func(Cursor, *table.TxnRecord) (bool, error)) (more bool, err error) {
	agent := hawser.AgentID{Namespace: l.Namespace, Name: from.Agent}
	steps, err := l.StepsAfter(agent, 0)
	if err != nil {
		return false, err
	}
	for _, step := range slices.Backward(slices.Collect(steps.inEffect)) {
		q := Query{Agent: from.Agent, After: from.After, Before: newPosition(step.Time, step.Revision, 0)}
		if bytes.Compare(q.Before[:], q.After[:]) <= 0 {
			continue
		}
		if q.After, err = l.skipVersions(q, step.To); err != nil {
			return false, err
		}
		more = true
		err = l.Scan(q, func(t *table.TxnRecord) (_ bool, err error) {
			if versionOf(t, agent) > step.To {
				more, err = yield(Cursor{from.Agent, PositionOf(t)}, t)
			}
			return more, err
		})
		if err != nil || !more {
			return false, err
		}
		from.After = q.Before
		if more, err = yield(from, nil); err != nil || !more {
			return false, err
		}
	}
	return true, nil
}

// skipVersions returns a start for q that skips the entries in which q.Agent got a version up to the
// given one, except those of the last millisecond. Versions rise with time, so it bisects the time.
func (l Log) skipVersions(q Query, version uint64) (Position, error) {
	const precision = 1e6
	agent := hawser.AgentID{Namespace: l.Namespace, Name: q.Agent}
	start := q.After
	for low, high := max(start.time(), l.oldest), q.Before.time(); high-low > precision; {
		middle := low + (high-low)/2
		isKept := false
		err := l.Scan(Query{Agent: q.Agent, After: PositionAt(middle), Before: PositionAt(high)}, func(t *table.TxnRecord) (bool, error) {
			got := versionOf(t, agent)
			if isKept = got != 0 && got <= version; isKept {
				start = PositionOf(t)
			}
			return got == 0, nil
		})
		switch {
		case err != nil:
			return start, err
		case isKept:
			low = start.time()
		default:
			high = middle
		}
	}
	return start, nil
}

// versionOf returns the version that an agent got in t, or 0.
func versionOf(t *table.TxnRecord, agent hawser.AgentID) uint64 {
	if i := t.Participant(agent); i >= 0 {
		return t.Versions[i]
	}
	return 0
}

// Commit returns the commit with an ID that was decided at the given time and revision, or nil.
func (l Log) Commit(id hawser.TxnID, time int64, revision uint64) (found *table.TxnRecord, err error) {
	q := Query{After: newPosition(time, revision, 0), Before: newPosition(time, revision, math.MaxUint64)}
	err = l.Scan(q, func(t *table.TxnRecord) (bool, error) {
		if t.ID == id && t.State == hawser.TxnCommitted {
			found = t
		}
		return found == nil, nil
	})
	return found, err
}

// maxCommitSearch limits the entries that [Log.Commits] reads. It is frozen at [table.Level8].
const maxCommitSearch = 10_000

// Commits returns a commit and the earlier logged commits with its ID, newest first. isComplete is false
// if finding all of them would take too long.
func (l Log) Commits(newest *table.TxnRecord) (commits []*table.TxnRecord, isComplete bool, err error) {
	t := newest
	for commits = append(commits, t); t.Undo.PreviousRev != 0; commits = append(commits, t) {
		if len(commits) == maxCommitSearch {
			return commits, false, nil
		}
		if t, err = l.Commit(t.ID, t.Undo.PreviousTime, t.Undo.PreviousRev); err != nil || t == nil {
			return commits, true, err // the log drops an ID's oldest commits first
		}
	}
	if t.Repeat.EarlierCommits == 0 {
		return commits, true, nil
	}
	// A commit from below level 8 has no link to its predecessor.
	linked, left := len(commits), maxCommitSearch
	err = l.Scan(Query{Before: PositionOf(t)}, func(earlier *table.TxnRecord) (bool, error) {
		if earlier.ID == t.ID && earlier.State == hawser.TxnCommitted {
			commits = append(commits, earlier)
		}
		left--
		return left > 0, nil
	})
	slices.Reverse(commits[linked:])
	return commits, left > 0, err
}
