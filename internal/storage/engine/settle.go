// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"bytes"
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// settleL0 is the number of unsorted tables from which [DB.Settle] works.
const settleL0 = 100

// Settle moves unsorted tables that overlap no other table to the sorted ones, without rewriting
// them. Call it every few seconds. Errors are those of [DB.Compact].
//
// Keys that only ascend, as those of new contents do, make such tables, and Pebble leaves them where
// they are. Once it has 500 unsorted tables it merges after every flush, and takes the other keys
// first. It then rewrites a whole level for each flush, not for every fourth.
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
