// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: each node reports its role in the leader's term, and a node without a leader reports none.
func TestRole(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3, simtest.InMemory)
		leader := c.Leader()
		term, _ := c.Node(leader).Leadership()
		var a *api
		for i, role := range []string{"leader", "follower", "follower"} {
			a = serve(t, c, (leader+i)%3)
			want := fmt.Sprintf("%s; term=%d", role, term)
			if got := a.call("GET", "/v1/state/x", "").Header.Get("Raft-Role"); got != want {
				t.Errorf("Raft-Role is %q, want %q", got, want)
			}
		}
		c.Kill(leader)
		c.Kill((leader + 1) % 3)
		time.Sleep(time.Minute)
		if got := a.call("GET", "/v1/openapi.json", "").Header.Get("Raft-Role"); got != "" {
			t.Errorf("without a leader, Raft-Role is %q", got)
		}
	})
}
