// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: the per-agent limit on saves applies across the whole cluster, to small and large states,
// no matter which nodes the agent calls. The client retries a refused save. Other agents under the
// same limit are not slowed down. The test uses virtual time.
func TestLimits_SlowOnlyTheAgentInALoop(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		c.Eventually("the limit is set", func() error {
			return c.Client().Cluster().LimitNamespace(t.Context(), "default", hawser.Limits{Saves: 1})
		})
		nodes := []*client.Client{as(t, c, 0, ""), as(t, c, 1, ""), as(t, c, 2, "")}
		for name, size := range map[string]int{"small": 10, "large": 200 << 10} {
			state, start := make([]byte, size), time.Now()
			for i := range 6 {
				_, _ = rand.Read(state) // documented never to fail
				_, err := nodes[i%3].Agent(name).Save(t.Context(), state, client.Overwrite())
				crew := time.Now()
				_, crewErr := nodes[i%3].Agent(rand.Text()).Save(t.Context(), []byte("x"))
				if err = errors.Join(err, crewErr); err != nil || time.Since(crew) > 300*time.Millisecond {
					t.Fatalf("the crew waited %s: %v", time.Since(crew), err)
				}
			}
			if took := time.Since(start); took < 5*time.Second {
				t.Errorf("6 %s saves took %s", name, took)
			}
		}
	})
}
