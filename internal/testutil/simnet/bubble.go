// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// Test runs f in virtual time, with a simulated loopback network. It is for the packages that a node
// is built from, whose tests cannot import package simtest.
func Test(t *testing.T, f func(t *testing.T, loopback *Host)) {
	t.Helper()
	today := time.Now()
	synctest.Test(t, func(t *testing.T) {
		// Advance the virtual clock to the real date. A synctest bubble starts in the year 2000,
		// and Raft's metrics, which are process-wide, would step through every year since then.
		time.Sleep(time.Until(today.Truncate(time.Second)))
		t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist does not wait for its probe goroutines
		f(t, New(0).Host(netip.AddrFrom4([4]byte{127, 0, 0, 1})))
	})
}
