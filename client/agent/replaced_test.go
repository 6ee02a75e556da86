// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// logged forwards log lines, and drops a line if no receiver is waiting.
type logged chan string

func (l logged) Write(line []byte) (int, error) {
	select {
	case l <- string(line):
	default:
	}
	return len(line), nil
}

// Claim: an agent that starts before its cluster logs why it waits.
func TestRun_SaysThatNoNodeAnswers(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		refuse := grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return nil, errors.New("connection refused") })
		for _, endpoints := range [][]string{{"n1.test:1"}, {"n1.test:1", "n2.test:1", "n3.test:1"}} {
			c, err := simtest.Client(client.Config{Endpoints: endpoints, RequestTimeout: 300 * time.Millisecond, DialOptions: []grpc.DialOption{refuse}})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = c.Close() })
			lines := make(logged, 16)
			cfg := agent.Config[tally]{Name: "early", Logger: slog.New(slog.NewTextHandler(lines, nil))}
			ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
			var running sync.WaitGroup
			running.Go(func() { _ = agent.Run(ctx, c, cfg, upTo(1)) })
			for line := ""; !strings.Contains(line, "no node answers; is the cluster running?") && !t.Failed(); {
				select {
				case line = <-lines:
				case <-ctx.Done():
					t.Errorf("with %v the log does not say that no node answers", endpoints)
				}
			}
			stop()
			running.Wait()
		}
	})
}

// Claim: an owner, a waiting process and a pool all exit when their cluster on this machine is
// replaced. They report the cause, and start nothing in the new cluster.
func TestRun_EndsWhenItsClusterIsReplaced(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1)
		ctx, stop := context.WithTimeout(t.Context(), 4*time.Minute)
		defer stop()
		dial := func() *client.Client {
			c, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = c.Close() })
			if _, err := c.Agent("counter").Show(ctx); err != nil && !errors.Is(err, hawser.ErrNotFound) { // the client now knows its cluster's ID
				t.Fatal(err)
			}
			return c
		}
		step := func(_ context.Context, turn *agent.Turn[tally]) error {
			turn.State.N++
			time.Sleep(100 * time.Millisecond)
			return nil
		}
		ended := make(chan error, 3)
		for _, kind := range []agent.EventKind{agent.Owned, agent.Waiting} {
			c := dial()
			cfg, events := config("counter")
			go func() { ended <- agent.Run(ctx, c, cfg, step) }()
			eventually(t, "the process runs", func() bool { return len(events.of(kind)) > 0 })
		}
		c := dial()
		pool := agent.Pool[tally]{Prefix: "crew", Logger: slog.New(slog.DiscardHandler), New: func(name string) (agent.Config[tally], agent.Step[tally]) {
			return agent.Config[tally]{Name: name}, step
		}}
		go func() { ended <- agent.RunPool(ctx, c, pool) }()

		cluster.Stop(0)
		cluster.Wipe(0)
		cluster.Restart(0)
		for range cap(ended) {
			if err := <-ended; !errors.Is(err, hawser.ErrWrongCluster) || !strings.Contains(err.Error(), "the cluster was replaced") {
				t.Errorf("ended with %v", err)
			}
		}
		if _, err := dial().Agent("counter").Show(t.Context()); !errors.Is(err, hawser.ErrNotFound) {
			t.Errorf("the agent in the new cluster: %v", err)
		}
	})
}
