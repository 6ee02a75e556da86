// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// Claim: without a leader, a leader fault does nothing and reports that. It never targets a
// follower instead.
func TestLeaderFaults_NeedALeader(t *testing.T) {
	nodes, err := localcluster.PlanFree(t.TempDir(), 3)
	if err != nil {
		t.Fatal(err)
	}
	r := &testcluster.Cluster{Cluster: localcluster.NewCluster(localcluster.Config{Nodes: nodes})}
	for _, f := range All() {
		if !strings.HasSuffix(f.Name, "-leader") {
			continue
		}
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		active, err := f.Inject(ctx, r, rand.New(rand.NewPCG(1, 2)))
		cancel()
		if err != nil || active.Proof == nil || active.Proof() == nil || !strings.HasPrefix(active.What, "nothing") {
			t.Errorf("%s: %+v, %v", f.Name, active, err)
		}
	}
}
