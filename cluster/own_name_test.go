// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

// Claim: gossip advertises a loopback address only while no member is on another machine.
func TestOwnNameResolver_ReplacesLoopback(t *testing.T) {
	simnet.Test(t, func(t *testing.T, _ *simnet.Host) {
		own := netip.MustParseAddr("10.0.0.1")
		dns := simnet.New(0)
		dns.SetName("debian", netip.MustParseAddr("127.0.1.1"))
		dns.SetName("public", netip.MustParseAddr("203.0.113.1"))
		dns.SetName("n2", netip.MustParseAddr("10.0.0.2"))
		for _, tt := range []struct{ host, peers, want string }{
			{"debian", "unknown debian n2", "[10.0.0.1]"},
			{"debian", "debian", "[127.0.1.1]"},
			{"debian", "", "[127.0.1.1]"},
			{"public", "n2", "[203.0.113.1]"},
		} {
			r := ownNameResolver{
				names:  dns.Host(own),
				peers:  func() []string { return strings.Fields(tt.peers) },
				source: func(netip.Addr) (netip.Addr, error) { return own, nil },
			}
			got, err := r.LookupNetIP(t.Context(), "ip", tt.host)
			if fmt.Sprint(got) != tt.want {
				t.Errorf("%s with the peers %q: got %v, %v, want %s", tt.host, tt.peers, got, err, tt.want)
			}
		}
	})
}
