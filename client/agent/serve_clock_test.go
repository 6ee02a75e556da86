// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/durationpb"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: SleepFor counts from an advance of the test clock during the step, and a later advance
// wakes the agent.
func TestServe_FollowsTestClock(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		nodes := simtest.StartCluster(t, 1, func(cfg *cluster.Config) { cfg.Tuning.TestClock, cfg.Join = true, nil })
		conn, err := simtest.Conn(nodes.Endpoint(0), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		advance := func(by time.Duration) {
			if _, err := hawserv1.NewClusterClient(conn).AdvanceClock(t.Context(), &hawserv1.AdvanceClockRequest{By: durationpb.New(by)}); err != nil {
				t.Error(err)
			}
		}
		c := nodes.Client()
		serve(t, c, agent.Service[tally]{}, func(ctx context.Context, turn *agent.Turn[tally]) error {
			if !turn.Woke() {
				advance(100 * time.Hour)
				turn.SleepFor(2 * time.Hour)
			}
			return hear(ctx, turn)
		})
		post(t, c, "chat/a", "hello")
		for _, woken := range []int{0, 0, 1} {
			time.Sleep(time.Second)
			expectIdle(t, c, "chat/a", woken, "hello")
			advance(time.Hour)
		}
	})
}
