// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// Range is the key range [From, To).
type Range struct{ From, To []byte }

// Compact reclaims the space of deleted and overwritten keys in r, which must not be empty. It
// flushes unflushed data first and then rewrites the affected tables. If ctx ends first, Compact
// returns ctx's error, and the running compaction finishes in the background before the store
// closes.
func (d *DB) Compact(ctx context.Context, r Range) error {
	d.waiting.Add(1)
	defer d.waiting.Add(-1)
	return d.compact(ctx, r)
}

// compact is like Compact but leaves compaction pacing on.
func (d *DB) compact(ctx context.Context, r Range) error {
	var ended error
	err := d.do("compact", func() error {
		err := pebbleDB(d).Compact(ctx, r.From, r.To, false)
		if err != nil && ctx.Err() != nil && errors.Is(err, ctx.Err()) {
			ended = err
			return nil
		}
		return err
	})
	if err != nil {
		return err // the compaction is still running, so its result must not be read here
	}
	return ended
}

// CompactAll reclaims the space of all deleted and overwritten keys, and waits a few seconds for
// obsolete files to be removed. It returns the same errors as [DB.Compact].
func (d *DB) CompactAll(ctx context.Context) error {
	if err := d.Flush(); err != nil {
		return err
	}
	pieces, err := d.SplitRanges(compactAllStep)
	if err != nil {
		return err
	}
	for _, r := range pieces {
		if err := d.Compact(ctx, r); err != nil {
			return err
		}
	}
	return d.awaitRemovals(ctx)
}

// removalPoll is the poll interval of awaitRemovals, and removalWait its timeout without progress.
const (
	removalPoll = 10 * time.Millisecond
	removalWait = 5 * time.Second
)

// awaitRemovals waits until obsolete files and unreferenced blob values are removed, which Pebble
// does shortly after a compaction. Files that are still being read remain.
func (d *DB) awaitRemovals(ctx context.Context) error {
	ticker := time.NewTicker(removalPoll)
	defer ticker.Stop()
	for minLeft, end := uint64(math.MaxUint64), time.Now(); d.check() == nil; {
		m := pebbleDB(d).Metrics()
		left := m.Table.Local.ObsoleteSize + m.BlobFiles.Local.ObsoleteSize + m.BlobFiles.ValueSize - m.BlobFiles.ReferencedValueSize
		if left < minLeft {
			minLeft, end = left, time.Now().Add(removalWait)
		}
		if left == 0 || time.Now().After(end) {
			break
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.Canceled) {
				return ctx.Err()
			}
			return nil
		}
	}
	return d.check()
}

// compactAllStep is the number of bytes that [DB.CompactAll] compacts at a time, so that it can be
// canceled between steps.
const compactAllStep = 64 << 20

// SplitRanges splits the key space into ranges of about size bytes on disk, or of one table if that is
// larger. Together the ranges cover every flushed key.
func (d *DB) SplitRanges(size uint64) ([]Range, error) {
	levels, err := d.tables()
	return splitRanges(slices.Concat(levels...), size), err
}

// tables lists the tables of each level, starting with L0.
func (d *DB) tables() (levels [][]pebble.SSTableInfo, err error) {
	if err := d.check(); err != nil {
		return nil, err
	}
	err = guard(func() (err error) {
		levels, err = pebbleDB(d).SSTables()
		return err
	})
	if err != nil {
		return nil, d.read("list tables", err)
	}
	return levels, nil
}

// splitRanges splits the key space at table ends. Tables of different levels overlap, so it
// estimates a range's size from the tables that end in it.
func splitRanges(tables []pebble.SSTableInfo, size uint64) (pieces []Range) {
	if len(tables) == 0 {
		return nil
	}
	slices.SortFunc(tables, func(a, b pebble.SSTableInfo) int {
		return bytes.Compare(a.Largest.UserKey, b.Largest.UserKey)
	})
	from := slices.MinFunc(tables, func(a, b pebble.SSTableInfo) int {
		return bytes.Compare(a.Smallest.UserKey, b.Smallest.UserKey)
	}).Smallest.UserKey
	gathered := uint64(0)
	for i, t := range tables {
		gathered += t.Size
		if gathered < size && i < len(tables)-1 {
			continue
		}
		to := append(slices.Clone(t.Largest.UserKey), 0)
		if bytes.Compare(from, to) < 0 {
			pieces = append(pieces, Range{From: slices.Clone(from), To: to})
		}
		from, gathered = to, 0
	}
	return pieces
}

// settleL0 is the number of L0 tables at which [DB.Settle] starts moving tables.
const settleL0 = 100

// Settle moves L0 tables that overlap no other table to a lower level without rewriting them. Call
// it every few seconds. It returns the same errors as [DB.Compact].
//
// Ascending keys, such as those of new contents, produce such tables, and Pebble leaves them in L0.
// Once L0 has 500 tables, Pebble rewrites a whole level after every flush instead of after every
// fourth.
func (d *DB) Settle(ctx context.Context) error {
	if d.Metrics().L0Tables < settleL0 {
		return nil
	}
	levels, err := d.tables()
	if err != nil {
		return err
	}
	all := slices.Concat(levels...)
	for _, t := range levels[0] {
		overlaps := func(other pebble.SSTableInfo) bool {
			return other.FileNum != t.FileNum &&
				bytes.Compare(other.Smallest.UserKey, t.Largest.UserKey) <= 0 && bytes.Compare(t.Smallest.UserKey, other.Largest.UserKey) <= 0
		}
		if slices.ContainsFunc(all, overlaps) {
			continue
		}
		if err := d.compact(ctx, Range{From: t.Smallest.UserKey, To: append(slices.Clone(t.Largest.UserKey), 0)}); err != nil {
			return err
		}
	}
	return nil
}
