// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Claim: with many L0 tables, Settle moves the non-overlapping ones without rewriting them. Method:
// each flush writes two new keys, and two tables share their keys.
func TestSettle(t *testing.T) {
	d := mustOpen(t, "db", small(vfs.NewMem()))
	defer d.Close()
	flush := func(table int) {
		t.Helper()
		b := d.NewBatch()
		b.Set(fmt.Appendf(nil, "%03d-first", table))
		b.Set(fmt.Appendf(nil, "%03d-last", table))
		if err := errors.Join(b.Commit(), d.Flush(), d.Settle(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	for table := range settleL0 - 1 {
		flush(table)
	}
	if m := d.Metrics(); m.L0Tables != settleL0-1 {
		t.Fatalf("%d of %d tables are unsorted", m.L0Tables, settleL0-1)
	}
	flush(0)
	if m := d.Metrics(); m.L0Tables != 2 || m.CompactedBytes != 0 {
		t.Errorf("%d tables are unsorted and %d bytes were rewritten, want 2 and 0", m.L0Tables, m.CompactedBytes)
	}
	for table := range settleL0 - 1 {
		if _, ok, err := d.Get(fmt.Appendf(nil, "%03d-last", table)); !ok || err != nil {
			t.Errorf("table %d is lost: %v", table, err)
		}
	}
}
