// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/loadgen"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Generated agent histories are saved through a cluster whose leader is killed in the middle of
// each history. Every version is then restored from another node with the same SHA-256.
func TestTraces_HistoriesSurviveTheLeader(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	seed := testutil.Seed(t)
	c := hawsertest.StartCluster(t, 3)
	// Use a long timeout: a megabyte is slow when the race detector and other tests share two
	// cores.
	writer, err := client.Dial(client.Config{Endpoints: []string{c.Endpoint(0), c.Endpoint(1), c.Endpoint(2)}, RequestTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	for i := range uint64(2) {
		name := fmt.Sprint("trace-", i)
		t.Run(name, func(t *testing.T) {
			want := saveHistory(t, c, writer, name, slices.Collect(loadgen.GenerateTrace(seed+i, 100)))
			reader := dial(t, c.Endpoint((c.Leader()+1)%3))
			for number, sum := range want {
				cp, err := reader.Agent(name).Restore(t.Context(), client.AtVersion(uint64(number)+1))
				if err != nil {
					t.Fatalf("version %d: %v", number+1, err)
				}
				if got := hawser.Hash(sha256.Sum256(cp.State)); got != sum || cp.Version.SHA256 != sum {
					t.Fatalf("version %d: %s, saved %s", number+1, got, sum)
				}
			}
			t.Logf("%d versions equal", len(want))
		})
	}
}

// saveHistory saves each state as a version, kills the leader half way, and
// returns the hashes.
func saveHistory(t *testing.T, c *hawsertest.Cluster, writer *client.Client, name string, states [][]byte) []hawser.Hash {
	t.Helper()
	a := writer.Agent(name)
	killed := -1
	defer func() {
		if killed >= 0 {
			c.Restart(killed) // restart even after a test failure, or the test of the next history would fail too
		}
	}()
	var sums []hawser.Hash
	for i, state := range states {
		if i == len(states)/2 {
			killed = c.KillLeader()
		}
		if _, err := a.Save(t.Context(), state); err != nil {
			t.Fatalf("save %d (%d bytes): %v", i+1, len(state), err)
		}
		sums = append(sums, sha256.Sum256(state))
	}
	return sums
}
