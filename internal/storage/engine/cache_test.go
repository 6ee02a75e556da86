// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"fmt"
	"testing"
)

// Claim: frequently read blocks stay in the block cache even after the memtables have grown to full
// size.
func TestDB_MemTablesLeaveTheCacheItsSize(t *testing.T) {
	d := mustOpen(t, t.TempDir(), Options{MemTableBytes: 2 << 20, CacheBytes: 4 << 20})
	defer func() { _ = d.Close() }()
	fill(t, d, 0, 12_000)
	readAll := func() (misses int64) {
		before := d.Metrics().CacheMisses
		for i := range 500 {
			if _, ok, err := d.Get(fmt.Appendf(nil, "k%06d", i)); !ok || err != nil {
				t.Fatal(ok, err)
			}
		}
		return d.Metrics().CacheMisses - before
	}
	readAll()
	if misses := readAll(); misses > 50 {
		t.Errorf("500 keys that were just read come from disk again, %d blocks", misses)
	}
}
