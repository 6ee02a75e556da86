// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"fmt"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

func everyLink(_, _ netip.Addr) bool { return true }

// startApart starts three nodes with the default timeouts, on a network with the given round trip.
func startApart(t *testing.T, roundTrip time.Duration, options ...hawsertest.Option) (*hawsertest.Cluster, *simnet.Net) {
	t.Helper()
	network := simnet.New(0)
	network.Inject(simnet.Fault{Latency: roundTrip / 2, Matches: everyLink})
	host := network.Host(netip.MustParseAddr("127.0.0.1"))
	options = append(options, simtest.InMemory, func(cfg *cluster.Config) {
		cfg.Tuning.Ports = host
		cfg.Tuning.Raft = consensus.Timeouts{Commit: 50 * time.Millisecond}
	})
	return hawsertest.StartCluster(t, 3, options...), network
}

// Claim: after all connections have vanished silently, every node serves again long before gRPC's
// keep-alive would notice the loss.
func TestLinks_VanishedConnectionsAreReplaced(t *testing.T) {
	testutil.Medium(t)
	for _, roundTrip := range []time.Duration{0, 50 * time.Millisecond} {
		t.Run(fmt.Sprint(roundTrip), func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				c, network := startApart(t, roundTrip)
				time.Sleep(3 * time.Second)
				network.Forget(everyLink)
				began := time.Now()
				for i := range c.Size() {
					c.AwaitReady(i)
				}
				if took, limit := time.Since(began), 8*time.Second; took > limit {
					t.Errorf("the nodes were ready after %v, want at most %v", took, limit)
				}
			})
		})
	}
}

// forbiddenLog fails a test with each line that it receives, until isOver is set.
type forbiddenLog struct {
	t      *testing.T
	isOver atomic.Bool
}

func (l *forbiddenLog) Write(line []byte) (int, error) {
	if !l.isOver.Load() {
		l.t.Errorf("a node logged %s", line)
	}
	return len(line), nil
}

// Claim: nodes log no warning while they bootstrap a cluster at the longest supported round trip.
func TestLinks_DistantBootstrapLogsNoWarning(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		warnings := &forbiddenLog{t: t}
		defer warnings.isOver.Store(true)
		startApart(t, 200*time.Millisecond, func(cfg *cluster.Config) {
			cfg.Logger = slog.New(slog.NewTextHandler(warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
		})
		time.Sleep(5 * time.Second)
	})
}
