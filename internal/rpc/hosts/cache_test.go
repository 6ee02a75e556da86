// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hosts

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

// Claim: a slow answer serves a later call, a change is followed, and the last answer survives a dead
// name server and a restart.
func TestCache_OutlastsTheNameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")
		network := simnet.New(0)
		network.SetName("n1", first)
		cfg := Config{Lookup: network.Host(first).LookupNetIP, Wait: 50 * time.Millisecond}
		cfg.Save = func(table Table) { cfg.Known = table }
		c := Open(cfg)
		defer func() { c.Close() }()
		expect := func(when string, timeout time.Duration, want netip.Addr) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			ips, err := c.LookupNetIP(ctx, "ip", "n1")
			if got := append(ips, netip.Addr{})[0]; got != want {
				t.Errorf("%s: got %v, %v, want %v", when, got, err, want)
			}
		}
		heal := network.InjectNames(simnet.NameFault{Delay: 5 * time.Second})
		expect("before the slow answer", 3*time.Second, netip.Addr{})
		expect("in the second attempt", 3*time.Second, first)
		heal()
		network.SetName("n1", second)
		expect("after a change", time.Second, second)
		network.InjectNames(simnet.NameFault{Delay: 10 * time.Second, Dead: true})
		expect("without a name server", 2*cfg.Wait, second)
		time.Sleep(time.Minute)
		if c.Failure("n1") == nil {
			t.Error("Failure reports no error of the dead name server")
		}
		c.Close()
		c = Open(cfg)
		expect("after a restart", 2*firstAnswerWait, second)
	})
}
