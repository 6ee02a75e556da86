// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"bytes"
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// settleL0 is the number of L0 tables at which [DB.Settle] starts moving tables.
const settleL0 = 100

// Settle moves L0 tables that overlap no other table to a lower level without rewriting them. Call
// it every few seconds. It returns the same errors as [DB.Compact].
//
// Ascending keys, such as those of new contents, produce such tables, and Pebble leaves them in L0.
// At 500 L0 tables, Pebble compacts after every flush and picks the other keys first. It then
// rewrites a whole level for every flush instead of every fourth.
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
