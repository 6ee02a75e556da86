// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Claim: a state machine does not count as hung while it executes entries. Its work excuses neither a
// later stall nor a hung log.
func TestFailStop_SlowBatchIsNoHang(t *testing.T) {
	const timeout = 10 * time.Second
	for name, c := range map[string]struct {
		store halt.Reason
		stall time.Duration
		want  halt.Reason
	}{
		"slow batch":          {store: halt.Engine},
		"slow, and then hung": {store: halt.Engine, stall: 2 * timeout, want: halt.Hung},
		"hung log":            {store: halt.Log, want: halt.Hung},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := &halts{}
			l := newFailStop(disk.OS, t.TempDir(), timeout, testLogger(t), h.halt)
			var executed atomic.Uint64
			l.executed = executed.Load

			done := l.watchForHang(c.store, "state", "apply")
			for range 7 {
				time.Sleep(timeout - time.Second)
				executed.Add(1)
			}
			time.Sleep(c.stall)
			done()

			time.Sleep(timeout) // the watchdog ends
			if got := h.reason(); got != c.want {
				t.Errorf("%s: halted with %v, want %v", name, got, c.want)
			}
		})
	}
}
