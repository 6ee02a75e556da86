// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/hawserdb/hawser/hawsertest"
)

// Claim: every node's trend counts the saves of all nodes exactly once. The response names any node
// that is down, and includes that node's saves again after it restarts.
func TestTrend_AllNodes(t *testing.T) {
	c := hawsertest.StartCluster(t, 3)
	var a *api
	for _, i := range []int{2, 1, 0} {
		a = serve(t, c, i)
		a.call("PUT", "/v1/state/x", fmt.Sprint(i)).want(t, 201, "")
	}
	expect := func(saves uint64, missing ...string) {
		t.Helper()
		c.Eventually("the trend has the saves", func() error {
			var got struct {
				Step   int `json:"step_ms"`
				Points []struct {
					Saves uint64
					P99   float64 `json:"save_p99_ms"`
					Used  uint64  `json:"used_bytes"`
					Free  uint64  `json:"free_bytes"`
				}
				Missing []string
			}
			a.call("GET", "/v1/cluster/trend", "").want(t, 200, "").decode(t, &got)
			var sum uint64
			for _, p := range got.Points {
				if p.P99 > 0 && p.Used > 0 && p.Free > 0 {
					sum += p.Saves
				}
			}
			if sum != saves || got.Step != 300_000 || !slices.Equal(got.Missing, missing) {
				return fmt.Errorf("%+v, want %d saves without %v", got, saves, missing)
			}
			return nil
		})
	}
	expect(3)
	away := c.Node(2).ID()
	c.Stop(2)
	expect(2, away)
	c.StartNode(2)
	expect(3)
}
