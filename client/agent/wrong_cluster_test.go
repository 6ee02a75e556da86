// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: an agent whose process can reach only a different cluster does not start from scratch
// there. It waits as in an outage, and resumes from its state when its own cluster returns. An
// agent that also exists in the other cluster runs there until its own cluster returns.
func TestRun_OnlyAnotherClusterAnswers(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		own, other := simtest.StartCluster(t, 1, simtest.InMemory), simtest.StartCluster(t, 1, simtest.InMemory)
		for _, name := range []string{"planner", "copied"} {
			if _, err := own.Client().Agent(name).Save(t.Context(), []byte(`{"N":41}`)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := other.Client().Agent("copied").Save(t.Context(), []byte(`{"N":1000}`)); err != nil {
			t.Fatal(err)
		}
		var back atomic.Bool
		c, err := simtest.Client(client.Config{
			Endpoints: []string{"own1.test:1", "own2.test:1", "own3.test:1", "other.test:1"}, RequestTimeout: 3 * time.Second,
			DialOptions: []grpc.DialOption{grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
				to := own.Endpoint(0)
				switch {
				case address == "other.test:1":
					to = other.Endpoint(0)
				case strings.HasSuffix(address, ".test:1") && !back.Load():
					return nil, errors.New("connection refused")
				case !strings.HasSuffix(address, ".test:1"):
					to = address // the address is one that a node advertised, so dial it unchanged
				}
				return simtest.DialContext(ctx, "tcp", to)
			})},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		step := func(ctx context.Context, turn *agent.Turn[tally]) error {
			switch n := turn.State.N; {
			case n >= 1000:
				<-ctx.Done()
				return context.Cause(ctx)
			case n < 41:
				t.Errorf("the agent began anew: %d", n)
			case n == 43:
				return agent.Done
			}
			turn.State.N++
			return nil
		}
		ended := make(chan error, 2)
		for _, name := range []string{"planner", "copied"} {
			cfg, events := config(name)
			go func() { ended <- agent.Run(t.Context(), c, cfg, step) }()
			if name == "copied" {
				eventually(t, "the agent that exists there is run there", func() bool { return len(events.of(agent.Owned)) == 1 })
			}
		}
		if _, err := c.Send(t.Context(), "planner", nil); !errors.Is(err, hawser.ErrUnavailable) || !strings.Contains(err.Error(), "only 1 of 4") {
			t.Errorf("sent to an agent that does not exist there: %v", err)
		}
		back.Store(true)
		for range 2 {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
		for _, name := range []string{"planner", "copied"} {
			if state, _ := head(t, own.Client(), name); state.N != 43 {
				t.Errorf("%s has come to %d in its own cluster", name, state.N)
			}
		}
		if _, err := other.Client().Agent("planner").Restore(t.Context()); !errors.Is(err, hawser.ErrNotFound) {
			t.Errorf("the agent was made in the other cluster: %v", err)
		}
	})
}
