// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

// Claim: lost packets of one member show after three pings, also among five members, and never count
// against the others.
func TestPool_PingsEachMember(t *testing.T) {
	simnet.Test(t, func(t *testing.T, loopback *simnet.Host) {
		network := on(loopback)
		a, _, _ := three(t, network)
		start(t, "d", network, seeded(a.Address()))
		var isLossy atomic.Bool
		start(t, "e", network, seeded(a.Address()), func(c *Config) {
			c.Delivers = func(string) bool { return !isLossy.Load() }
		})
		within(t, time.Minute, "five converge", func() bool { return sees(a, "a", "b", "c", "d", "e") })

		isLossy.Store(true)
		within(t, 4*probeInterval, "three missed pings", func() bool { return member(a, "e").Answered <= 4.0/7 })
		for range 10 * pingWindow {
			time.Sleep(probeInterval)
			if got := member(a, "b").Answered; got != 1 {
				t.Fatalf("a healthy member has answered %v of the pings", got)
			}
		}

		isLossy.Store(false)
		within(t, (pingWindow+1)*probeInterval, "recovery", func() bool { return member(a, "e").Answered == 1 })
	})
}
