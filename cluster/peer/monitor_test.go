// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"net/netip"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

// Claim: a port closes its connections to a node if they have vanished, but not if the node is only
// idle, slow or cut off.
func TestMonitor_ClosesOnlyDeadConnections(t *testing.T) {
	all := func(_, _ netip.Addr) bool { return true }
	for name, tt := range map[string]struct {
		harm       func(*simnet.Net)
		wantClosed bool
	}{
		"idle":     {func(*simnet.Net) {}, false},
		"slow":     {func(n *simnet.Net) { n.Inject(simnet.Fault{Latency: pingTimeout / 3 * 2, Matches: all}) }, false},
		"cut off":  {func(n *simnet.Net) { n.Inject(simnet.Fault{Cut: true, Matches: all}) }, false},
		"vanished": {func(n *simnet.Net) { n.Forget(all) }, true},
	} {
		simnet.Test(t, func(t *testing.T, _ *simnet.Host) {
			network := simnet.New(0)
			host := network.Host(netip.MustParseAddr("127.0.0.1"))
			a := start(t, "a", on(host)).knows(start(t, "b", on(host)))
			if _, err := a.peer(t, "b").Term(t.Context(), &peerpb.TermRequest{}); err != nil {
				t.Fatal(err)
			}
			other, err := a.DialLiveness(t.Context(), "b")
			if err != nil {
				t.Fatal(err)
			}
			defer other.Close()
			tt.harm(network)
			isClosed := true
			select {
			case <-other.Done():
			case <-time.After(soleSilence):
				isClosed = false
			}
			if isClosed != tt.wantClosed {
				t.Errorf("%s: closed is %v, want %v", name, isClosed, tt.wantClosed)
			}
		})
	}
}
