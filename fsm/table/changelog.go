// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"sort"
	"time"

	"github.com/hawserdb/hawser"
)

const (
	// defaultChangeLogBytes is enough for about 200,000 saves.
	defaultChangeLogBytes = 16 << 20
	// changeTrimBytes is the min number of bytes that one trim removes from the change log.
	changeTrimBytes = 128 << 10
	// changeTTL is the age at which a row expires, and changeExpiryInterval is the time between two
	// searches for expired rows.
	changeTTL            = int64(30 * 24 * time.Hour)
	changeExpiryInterval = int64(time.Hour)
	// ContentKeyLen is the length of the key of a content: the prefix, the segment and the position.
	ContentKeyLen = 1 + 8 + 4
)

// ChangeLog records the keys that each log entry wrote, so that an incremental backup can find the
// changed data without a scan. It records every write to a key for which isArchived is true, so
// commands need no code for it. The log exists from [Level4] on.
//
// An entry that wrote such keys gets one row, in the same batch. The row contains the entry's time
// and the keys. Its own key is the total size of all rows so far, which is equal on all replicas.
// Each replica removes old rows by age and by its own size limit, so the digests do not cover the rows.
type ChangeLog struct {
	// MaxBytes is the size of the change log above which its oldest rows are removed. Zero means 16
	// MiB.
	MaxBytes uint64

	// offset is the key of the change log's newest row; it is valid only if isLoaded is set.
	// trimmed is a lower bound on the keys of the rows that are still stored.
	offset, trimmed uint64
	isLoaded        bool
	// nextExpiry is the cluster time of the next search for expired rows.
	nextExpiry int64
	// keys holds the storage keys that the current Raft log entry has changed. Each key is preceded
	// by its length.
	keys []byte
	// owners lists the agents that the current Raft log entry has loaded and that have an effect
	// journal. wroteJournal is set if the entry wrote to any journal. The entry's row in the change
	// log then lists these agents, because a journal's keys do not name its agent.
	owners       []hawser.AgentID
	wroteJournal bool
}

// Position identifies a point in the [ChangeLog], and thereby a state of the data that backups
// contain. Offset is the key of the newest row at that point. Time distinguishes equal offsets in
// copies of a data directory that have diverged.
type Position struct {
	Offset uint64
	Time   int64
}

// isArchived reports whether a write to key can change the contents of an archive. A new kind of
// archive item needs its prefix here, and a case in fsm.Changes.
func isArchived(key []byte) bool {
	switch key[0] {
	case PrefixAgent, PrefixTombstone, PrefixChain, PrefixTrash, PrefixFloor, PrefixPolicy,
		PrefixInbox, PrefixSession, PrefixJournal, PrefixTxn, PrefixPast, PrefixCut, PrefixKept, PrefixTxnLogHeader, PrefixTxnLog, PrefixStep:
		return true
	case PrefixSegment:
		return len(key) >= ContentKeyLen
	}
	return string(key) == "maccess"
}

// add records that the current Raft log entry has written key, if backups contain that key's data.
// l may be nil.
func (l *ChangeLog) add(key []byte) {
	if l != nil && isArchived(key) {
		l.keys = append(binary.AppendUvarint(l.keys, uint64(len(key))), key...)
		l.wroteJournal = l.wroteJournal || key[0] == PrefixJournal
	}
}

// addOwner records that the current Raft log entry has loaded agent a, if a has an effect journal.
// l may be nil.
func (l *ChangeLog) addOwner(a *Agent) {
	if l != nil && a.Journal != 0 && !slices.Contains(l.owners[max(len(l.owners)-1, 0):], a.ID) {
		l.owners = append(l.owners, a.ID)
	}
}

// LogChangesTo makes tx record its writes in l.
func (tx *Tx) LogChangesTo(l *ChangeLog) { tx.batch.changes = l }

// NoteChange adds key to the change log without writing it.
func (tx *Tx) NoteChange(key []byte) { tx.batch.changes.add(key) }

// WriteChanges writes the change log's row for a Raft log entry that has just been applied. before
// is the state before that entry. An import is not recorded: the change log starts again when the
// import ends.
func (tx *Tx) WriteChanges(before *State) (err error) {
	l, now := tx.batch.changes, &tx.State
	if l.wroteJournal {
		for _, id := range l.owners {
			tx.Key = AgentKey(tx.Key[:0], PrefixAgent, id)
			l.add(tx.Key)
		}
	}
	switch {
	case now.Level < Level4 || now.Importing:
	case before.Level < Level4 || before.Importing || before.Generation != now.Generation:
		if before.Level >= Level4 {
			tx.batch.Batch.DeleteRange([]byte{PrefixChanges}, []byte{PrefixChanges + 1})
		}
		l.offset, l.trimmed, l.isLoaded = 0, 0, true
		l.nextExpiry = now.Time + changeTTL
		err = tx.writeChangeRow(l)
	case endsChain(before, now):
		err = tx.writeChangeRow(l)
		tx.trimChanges(l, l.offset)
	case len(l.keys) > 0:
		err = tx.writeChangeRow(l)
	}
	l.keys, l.owners, l.wroteJournal = l.keys[:0], l.owners[:0], false
	return err
}

// endsChain reports whether no increment may continue an archive across a change of the state. That is
// so for the levels with a new archive format, and for the origin of idempotency keys, which only a
// full archive records.
func endsChain(before, now *State) bool {
	reaches := func(level uint32) bool { return before.Level < level && now.Level >= level }
	return reaches(Level7) || reaches(Level8) || reaches(Level11) || before.Origin != now.Origin
}

// writeChangeRow appends a row to l, and removes the oldest rows if l is too large or they
// have expired.
func (tx *Tx) writeChangeRow(l *ChangeLog) error {
	if !l.isLoaded {
		newest, err := NewestPosition(tx.Source)
		if err != nil {
			return err
		}
		l.offset, l.isLoaded = newest.Offset, true
	}
	tx.Value = binary.BigEndian.AppendUint64(tx.Value[:0], uint64(tx.State.Time))
	l.offset += uint64(len(tx.Value) + len(l.keys))
	tx.Key = changeKey(tx.Key[:0], l.offset)
	tx.batch.Batch.Set(tx.Key, tx.Value, l.keys)
	limit := cmp.Or(l.MaxBytes, defaultChangeLogBytes)
	if l.offset-l.trimmed > limit+min(limit, changeTrimBytes) {
		tx.trimChanges(l, l.offset-limit)
	}
	if tx.State.Time < l.nextExpiry {
		return nil
	}
	l.nextExpiry = tx.State.Time + changeExpiryInterval
	return tx.expireChanges(l)
}

// expireChanges removes the expired rows of l, except the newest of them. That row is the position
// of a backup that lacks only the later changes, such as the last backup before an idle period.
func (tx *Tx) expireChanges(l *ChangeLog) error {
	it, err := tx.Source.Iter(changeKey(nil, l.trimmed), []byte{PrefixChanges + 1})
	if err != nil {
		return err
	}
	// The times of the rows never decrease, so the search ends at the newest expired row.
	expiredBytes := sort.Search(int(l.offset-l.trimmed), func(i int) bool {
		if err != nil || !it.Seek(changeKey(nil, l.trimmed+uint64(i)+1)) {
			return true
		}
		var row Position
		row, _, err = parseChangeRow(it.Key(), it.Value())
		return row.Time > tx.State.Time-changeTTL
	})
	if err := errors.Join(err, it.Close()); err != nil {
		return err
	}
	if expiredBytes > 0 {
		tx.trimChanges(l, l.trimmed+uint64(expiredBytes))
	}
	return nil
}

// trimChanges removes the rows of l that precede an offset.
func (tx *Tx) trimChanges(l *ChangeLog, offset uint64) {
	tx.batch.Batch.DeleteRange(changeKey(nil, l.trimmed), changeKey(nil, offset))
	l.trimmed = offset
}

func changeKey(dst []byte, offset uint64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, PrefixChanges), offset)
}

// parseChangeRow returns the position and the encoded keys of a row.
func parseChangeRow(key, value []byte) (Position, []byte, error) {
	if len(key) != 9 || len(value) < 8 {
		return Position{}, nil, Damaged("change log", ErrMalformed)
	}
	return Position{binary.BigEndian.Uint64(key[1:]), int64(binary.BigEndian.Uint64(value))}, value[8:], nil
}

// NewestPosition returns the position of the state in src, or zero if src has no change log.
func NewestPosition(src Source) (p Position, err error) {
	it, err := src.Iter([]byte{PrefixChanges}, []byte{PrefixChanges + 1})
	if err != nil {
		return p, err
	}
	if it.Last() {
		p, _, err = parseChangeRow(it.Key(), it.Value())
	}
	return p, errors.Join(err, it.Close())
}

// ScanChanges calls yield with each key that was written after position since, oldest first, and
// with the time of the write, until yield returns false. yield must not retain the key. ScanChanges
// reports whether the change log contains the position; if not, it does not call yield.
func ScanChanges(src Source, since Position, yield func(key []byte, time int64) bool) (known bool, err error) {
	it, err := src.Iter(changeKey(nil, since.Offset), []byte{PrefixChanges + 1})
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for it.Next() {
		at, keys, err := parseChangeRow(it.Key(), it.Value())
		if err != nil || !known && at != since {
			return false, err
		}
		for f := Decoder(keys); known && f.More(false); {
			var key []byte
			if f.Bytes(&key); f.Bad() || len(key) == 0 {
				return false, Damaged("change log", ErrMalformed)
			}
			if !yield(key, at.Time) {
				return true, nil
			}
		}
		known = true
	}
	return known, nil
}
