// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"sync/atomic"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: the log writes, bytes and fsyncs per entry do not exceed the recorded limits.
func TestCosts(t *testing.T) {
	const n = 100
	disk := &counts{}
	c := logConfig(t, t.TempDir(), LogWAL)
	c.FS, c.Retention.SegmentBytes = hooked(disk.hook), 1<<20
	l := mustOpenLog(t, c)
	defer func() { _ = l.Close() }()
	l.store(t, entries(1, 1, 1, 1<<10))
	disk.writes.Store(0)
	disk.bytes.Store(0)
	disk.syncs.Store(0)
	l.store(t, entries(2, n+1, 1, 1<<10))
	testutil.CheckCosts(t, "testdata/costs.txt", map[string]int{
		"entry of 1 KiB, writes": int(disk.writes.Load()) / n,
		"entry of 1 KiB, bytes":  int(disk.bytes.Load()) / n,
		"entry of 1 KiB, fsyncs": int(disk.syncs.Load()) / n,
	})
}

// counts holds the totals of the writes to a log's segments.
type counts struct{ writes, bytes, syncs atomic.Int64 }

func (c *counts) hook(call string, bytes int) error {
	switch call {
	case "write":
		c.writes.Add(1)
		c.bytes.Add(int64(bytes))
	case "sync":
		c.syncs.Add(1)
	}
	return nil
}
