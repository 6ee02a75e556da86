// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// Claim: saves and restores of small states use no more messages, bytes and allocations than the
// counts checked into the repository. The counts cover the client, and gRPC at both ends. Method: a
// second client repeats the calls of the first and gets the recorded responses, so that the node's
// work is not counted.
func TestCosts(t *testing.T) {
	testutil.SkipUnderRace(t)
	aged.Exempt(t, "the recorded costs are those of a new cluster")
	bubble(t, func(t *testing.T) {
		cluster := fakecluster.Start(t, 1)
		cluster.MultiplexRestores = true
		answers := make(chan any, 1000)
		cluster.SetFault(func(_ context.Context, call fakecluster.Call) (any, error) {
			answer, err := call.Execute()
			answers <- answer
			return answer, err
		})
		countCosts(t, cluster)
		cluster.SetFault(func(context.Context, fakecluster.Call) (any, error) { return <-answers, nil })
		testutil.CheckCosts(t, "testdata/costs.txt", countCosts(t, cluster))
	})
}

func countCosts(t *testing.T, cluster *fakecluster.Cluster) map[string]int {
	t.Helper()
	sent := &traffic{}
	c, err := client.Dial(client.Config{Endpoints: cluster.Endpoints(), DialOptions: append(cluster.DialOptions(), grpc.WithStatsHandler(sent))})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	a, state, random := c.Agent("a"), make([]byte, 1<<10), rand.NewChaCha8([32]byte{1})
	save := func() {
		if _, err := a.Save(t.Context(), state); err != nil {
			t.Fatal(err)
		}
	}
	now := map[string]int{}
	for _, work := range []struct {
		name string
		do   func()
	}{
		{"save of another 1 KiB", func() {
			_, _ = random.Read(state) // Read never fails
			save()
		}},
		{"save of 1 KiB with 8 bytes changed", func() {
			_, _ = random.Read(state[100:108])
			save()
		}},
		{"restore of 1 KiB", func() {
			if _, err := a.Restore(t.Context()); err != nil {
				t.Fatal(err)
			}
		}},
	} {
		const runs = 50 // few enough saves that the delta chain needs no new keyframe
		save()          // connects, and caches the base of the next delta
		sent.messages.Store(0)
		sent.bytes.Store(0)
		now[work.name+", allocations"] = int(testing.AllocsPerRun(runs, work.do))
		now[work.name+", messages"] = int(sent.messages.Load()) / (runs + 1) // AllocsPerRun makes one additional warm-up run
		now[work.name+", bytes"] = int(sent.bytes.Load()) / (runs + 1)
	}
	return now
}

// traffic counts the messages of a client's calls, in both directions, and their bytes.
type traffic struct{ messages, bytes atomic.Int64 }

var _ stats.Handler = (*traffic)(nil)

func (s *traffic) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (s *traffic) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (s *traffic) HandleConn(context.Context, stats.ConnStats)                       {}

func (s *traffic) HandleRPC(_ context.Context, event stats.RPCStats) {
	switch m := event.(type) {
	case *stats.OutPayload:
		s.messages.Add(1)
		s.bytes.Add(int64(m.WireLength))
	case *stats.InPayload:
		s.messages.Add(1)
		s.bytes.Add(int64(m.WireLength))
	}
}
