// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: an agent that is asked to stop, for example by a liveness probe, exits with code 0 but has
// not finished. Its deployment keeps its replicas until the agent's last step.
func TestKubernetes_ToldToEnd(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const created = "2026-01-01T10:00:00Z"
		runs := podOf("new", created, `{"name":"reader","ready":true,"state":{"running":{}}}`)
		ended := podOf("new", created, `{"name":"reader","state":{"terminated":{"exitCode":0}}}`)
		store := simtest.StartCluster(t, 1, simtest.InMemory)
		c, err := simtest.Client(client.Config{Endpoints: []string{store.Endpoint(0)}, Instance: "new"})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		a := &apiServer{pods: runs}
		set := func(pods string) {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.pods = pods
		}
		asked := func(more int) {
			t.Helper()
			count := func() int {
				a.mu.Lock()
				defer a.mu.Unlock()
				return a.asked
			}
			for from := count(); count() < from+more; time.Sleep(10 * time.Millisecond) {
				if t.Context().Err() != nil {
					t.Fatal("the supervisor does not look")
				}
			}
		}
		var last atomic.Bool
		run := func(ctx context.Context) error {
			return agent.Run(ctx, c, agent.Config[int]{Name: "reader", Logger: slog.New(slog.DiscardHandler)}, func(ctx context.Context, turn *agent.Turn[int]) error {
				if last.Load() {
					return agent.Done
				}
				*turn.State++
				select {
				case <-ctx.Done():
				case <-time.After(100 * time.Millisecond):
				}
				return nil
			})
		}
		supervised := make(chan error, 1)
		go func() {
			supervised <- Supervise(t.Context(), Config{Agent: "reader", Client: store.Client(), Subject: cluster(t, a), Logger: slog.New(slog.DiscardHandler)})
		}()
		ctx, tell := context.WithCancel(t.Context())
		stopped := make(chan error, 1)
		go func() { stopped <- run(ctx) }()
		for {
			list, err := store.Client().Agent("reader").Health(t.Context())
			if err == nil && len(list) > 0 && list[0].Report.Steps > 0 {
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
		asked(6)
		tell()
		if err := <-stopped; err != nil {
			t.Fatal(err)
		}
		set(ended)
		asked(3)
		if did := a.done(); len(did) != 0 {
			t.Fatalf("an agent that was told to end is taken for done: %q", did)
		}
		last.Store(true)
		set(runs)
		asked(1)
		if err := run(t.Context()); err != nil {
			t.Fatal(err)
		}
		set(ended)
		if err := <-supervised; err != nil {
			t.Fatal(err)
		}
		if did := a.done(); len(did) != 1 || !strings.HasSuffix(did[0], `{"spec":{"replicas":0}}`) {
			t.Errorf("did %q", did)
		}
	})
}
