// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: the leader and a follower both report which members answer the leader.
func TestStatus_ListsResponsiveMembers(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3, simtest.InMemory)
		c.Stop(2)
		time.Sleep(10 * time.Second)
		for node := range 2 {
			got := serve(t, c, node).call("GET", "/v1/cluster", "").want(t, 200, "")
			var status jsonview.Status
			if err := json.Unmarshal([]byte(got.body), &status); err != nil {
				t.Fatal(err)
			}
			if len(status.Responsive) != 2 {
				t.Errorf("%s lists %q as responsive, want the two running nodes", status.Node, status.Responsive)
			}
		}
	})
}
