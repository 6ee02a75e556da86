// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// A wiped node joins while clients save. The log is truncated, so the node fetches a checkpoint.
// During the fetch, the test kills and restarts first the source of the checkpoint and then the
// fetching node. That node still ends with the same state as the others.
func TestCluster_FetchSurvivesKillsOfBothSides(t *testing.T) {
	testutil.Long(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3, hawsertest.WithConfig(func(cfg *cluster.Config) {
			cfg.Tuning.FetchBytesPerSecond = 1 << 20
			cfg.Tuning.Stabilise = time.Minute
			cfg.Tuning.Retention = consensus.Retention{
				SnapshotBytes: 256 << 10, SnapshotEvery: 300 * time.Millisecond, KeepBytes: 64 << 10, CheckEvery: 100 * time.Millisecond,
			}
		}))
		// On a busy machine an election may take longer than the default request timeout.
		patient, err := simtest.Client(client.Config{Endpoints: []string{c.Endpoint(0), c.Endpoint(1), c.Endpoint(2)}, RequestTimeout: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = patient.Close() })
		const total = 5 << 19
		saveNoise(t, patient, total)
		leader := c.Leader()
		c.Eventually("the log is cut", func() error {
			if size := metric(t, c.Node(leader), "hawser_log_bytes"); size > total/2 {
				return fmt.Errorf("it has %v bytes", size)
			}
			return nil
		})
		newcomer, source := (leader+1)%3, (leader+2)%3
		c.Kill(newcomer)
		c.Wipe(newcomer)
		stop := writer(t, patient, "steady")
		c.StartNode(newcomer)
		fetched := func(atLeast float64) {
			t.Helper()
			c.Eventually(fmt.Sprintf("%.0f bytes are fetched", atLeast), func() error {
				if got := metric(t, c.Node(newcomer), "hawser_fetched_bytes_total"); got < atLeast {
					return fmt.Errorf("%.0f", got)
				}
				return nil
			})
		}
		fetched(total / 8)
		id := c.Node(newcomer).ID()
		c.Eventually("the leader tells of it", func() error {
			status, err := dial(t, c.Endpoint(leader)).Cluster().Status(t.Context())
			if err != nil {
				return err
			}
			for _, note := range status.Notes {
				if strings.Contains(note, id+" is behind: fetching the state from n") {
					return nil
				}
			}
			return errors.New(strings.Join(status.Notes, "; "))
		})
		if err := c.Node(newcomer).Ready(t.Context()); err == nil || !strings.Contains(err.Error(), "fetching the state from") {
			t.Errorf("it is ready: %v", err)
		}
		c.Kill(source)
		c.StartNode(source)
		fetched(total / 4)
		c.Kill(newcomer)
		c.StartNode(newcomer)
		fetched(total / 8)
		c.AwaitReady(newcomer)
		if n := metric(t, c.Node(newcomer), "hawser_fetches_total"); n != 1 {
			t.Errorf("%v checkpoints were taken over", n)
		}
		checkVersions(t, c, newcomer, "steady", stop())
		c.AwaitReady(newcomer)
		c.Eventually("all have the same state", func() error {
			want, err := cluster.Digest(t.Context(), c.Node(leader))
			if err != nil {
				return err
			}
			for _, i := range []int{newcomer, source} {
				got, err := cluster.Digest(t.Context(), c.Node(i))
				if err != nil {
					return err
				}
				if got != want {
					return fmt.Errorf("node %d differs", i+1)
				}
			}
			return nil
		})
	})
}

// saveNoise saves about total bytes that cannot be compressed.
func saveNoise(t *testing.T, c *client.Client, total int) {
	t.Helper()
	state := make([]byte, 64<<10)
	noise := rand.NewChaCha8([32]byte{1})
	for i := range total / len(state) {
		_, _ = noise.Read(state)
		if _, err := c.Agent(fmt.Sprintf("noise/%d", i)).Save(t.Context(), state); err != nil {
			t.Fatal(err)
		}
	}
}

// While one node is down, a new node joins, becomes the leader and truncates its log. The node that
// was down then fetches a checkpoint, although the leader is not in its configuration.
func TestCluster_FetchesUnderUnknownLeader(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3, hawsertest.WithConfig(func(cfg *cluster.Config) {
			cfg.Tuning.Stabilise = 10 * time.Minute
			cfg.Tuning.Retention = consensus.Retention{
				SnapshotEvery: 300 * time.Millisecond, KeepBytes: 64 << 10, KeepBehindBytes: 64 << 10, CheckEvery: 100 * time.Millisecond,
			}
		}))
		away := (c.Leader() + 1) % 3
		c.Kill(away)
		added := c.Join()
		c.Eventually("the new node votes", func() error { return c.Client().Cluster().Promote(t.Context(), "n4") })
		c.Eventually("the new node leads", func() error {
			if c.Node(added).Leads() {
				return nil
			}
			return errors.Join(errors.New("it does not"), c.Client().Cluster().TransferLeadership(t.Context(), "n4"))
		})
		saveNoise(t, c.Client(), 1<<20)
		c.Eventually("the log is cut", func() error {
			if size := metric(t, c.Node(added), "hawser_log_bytes"); size > 1<<19 {
				return fmt.Errorf("it has %v bytes", size)
			}
			return nil
		})
		c.StartNode(away)
		c.AwaitReady(away)
		if n := metric(t, c.Node(away), "hawser_fetches_total"); n == 0 {
			t.Error("no checkpoint was taken over")
		}
	})
}
