// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"net/netip"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/testutil"
)

// Test runs f in virtual time, with a simulated loopback network. It is for the packages that a node
// is built from, whose tests cannot import package simtest.
func Test(t *testing.T, f func(t *testing.T, loopback *Host)) {
	t.Helper()
	if testutil.Race {
		// The race detector crashes when two processors run the timers of one synctest bubble at
		// once (Go 1.26).
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	today := time.Now()
	synctest.Test(t, func(t *testing.T) {
		// Advance the virtual clock to the real date. A synctest bubble starts in the year 2000,
		// and Raft's metrics, which are process-wide, would step through every year since then.
		time.Sleep(time.Until(today.Truncate(time.Second)))
		t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist does not wait for its probe goroutines
		f(t, New(0).Host(netip.AddrFrom4([4]byte{127, 0, 0, 1})))
	})
}
