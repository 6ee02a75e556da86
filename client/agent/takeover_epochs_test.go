// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: an inherited epoch counts no owners, however the agent is claimed. The hang limit would
// otherwise double for each of them.
func TestEpochsOf_IgnoresInheritedEpochs(t *testing.T) {
	aged.Choose(t, true)
	simtest.Run(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		expect := func(claim *client.Claim, want uint64) {
			t.Helper()
			if got, _ := epochsOf(claim); got != want {
				t.Errorf("got epoch %d, want %d", got, want)
			}
			must(claim.Release(t.Context()))
		}
		c := simtest.Start(t)
		_, err := c.Agent("crew/a").Save(t.Context(), nil, client.WakeAt("crew", time.Time{}))
		must(err)

		due, err := c.ClaimDue(t.Context(), client.DueRequest{Prefix: "crew", Max: 1, Wait: 10 * time.Second})
		must(err)
		expect(due[0].Claim, 1)

		claim, err := c.Agent("crew/a").Claim(t.Context())
		must(err)
		expect(claim, 3)

		lease, err := c.OpenLease(t.Context(), time.Minute)
		must(err)
		pooled, _, err := lease.ClaimAny(t.Context(), "crew", 1)
		must(err)
		expect(pooled[0], 5)
	})
}
