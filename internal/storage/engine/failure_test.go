// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Claim: a failed store's background work stops at its next error, even after Discard. Pebble would
// otherwise use a full core to reread the statistics of a damaged table.
func TestDB_DoesNotRetryAfterDiscard(t *testing.T) {
	d := mustOpen(t, "db", small(vfs.NewMem()))
	defer pebbleDB(d).Close()
	damage := errors.New("damage")
	_ = d.fail(damage)
	if err := d.Discard(); !errors.Is(err, damage) {
		t.Fatalf("Discard: %v", err)
	}
	var work sync.WaitGroup
	work.Go(func() {
		d.backgroundError(damage)
		t.Error("the work would go on")
	})
	work.Wait()
}
