// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/aged"
)

// If a new client can reach only an endpoint of another cluster, it creates nothing there and does
// not trust a "not found" from that endpoint. The client switches to its own nodes when they
// return.
func TestUnconfirmedCluster_CreatesNothing(t *testing.T) {
	for name, n := range map[string]int{"one of four answers": 4, "one of two answers": 2} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				own, other := twoClusters(t, n, 1)
				other.NewGeneration()
				save(t, dialWith(t, own, client.Config{Endpoints: own.Endpoints()[n-1:]}).Agent("known"))
				save(t, dial(t, own, 0).Agent("planner"))
				for i := range n - 1 {
					own.StopNode(i)
				}
				c := dial(t, own)
				planner := c.Agent("planner")
				for what, call := range map[string]func(context.Context) error{
					"restore":   func(ctx context.Context) error { _, err := planner.Restore(ctx); return err },
					"show":      func(ctx context.Context) error { _, err := planner.Show(ctx); return err },
					"save":      func(ctx context.Context) error { _, err := planner.Save(ctx, []byte("x")); return err },
					"overwrite": func(ctx context.Context) error { _, err := planner.Save(ctx, nil, client.Overwrite()); return err },
					"fork":      func(ctx context.Context) error { _, err := c.Agent("known").Fork(ctx, "planner"); return err },
					"claim":     func(ctx context.Context) error { _, err := planner.Claim(ctx); return err },
					"lock":      func(ctx context.Context) error { _, err := c.Lock(ctx, "l"); return err },
					"token":     func(ctx context.Context) error { _, _, err := c.Access().CreateToken(ctx, "somebody", 0); return err },
					"effect": func(ctx context.Context) error {
						_, _, err := planner.BeginEffect(ctx, "pay", hawser.OnUnknownAsk)
						return err
					},
					"cut": func(ctx context.Context) error { _, err := c.Cut(ctx, "c", client.CutAgents("known")); return err },
				} {
					err := call(t.Context())
					if !errors.Is(err, hawser.ErrUnavailable) || !strings.Contains(err.Error(), "no response: node1.test:7420") || !strings.Contains(err.Error(), other.ID.String()) {
						t.Errorf("%s: %v", what, err)
					}
				}
				known := c.Agent("known")
				if _, err := known.Restore(t.Context()); err != nil {
					t.Error(err)
				}
				save(t, known)
				for a, err := range c.Agents(t.Context(), "") {
					if err != nil || a.ID.Name != "known" {
						t.Errorf("%v was made in the other cluster: %v", a.ID, err)
					}
				}
				for i := range n - 1 {
					own.StartNode(i)
				}
				own.Lead(0)
				if n == 2 { // neither cluster has a majority
					_, err := planner.Restore(t.Context())
					wantError(t, err, hawser.ErrUnavailable)
					_, err = planner.Restore(t.Context())
					if wantError(t, err, hawser.ErrUnavailable); !strings.Contains(err.Error(), "in other clusters: node1.test:7420") {
						t.Errorf("the error does not say which address is of another cluster: %v", err)
					}
					return
				}
				if cp, err := planner.Restore(t.Context()); err != nil || cp.Version.Number != aged.Version(1) {
					t.Errorf("back in its cluster: version %d, %v", cp.Version.Number, err)
				}
				save(t, c.Agent("new"))
				_, err := known.Save(t.Context(), []byte("y"))
				wantError(t, err, hawser.ErrWrongGeneration)
			})
		})
	}
}

// If most endpoints are dead, only the first call for an existing agent is delayed. The client
// creates an agent only when it is sure that it uses the right cluster.
func TestUnconfirmedCluster_DeadAddresses(t *testing.T) {
	bubble(t, func(t *testing.T) {
		own, c := start(t, 1)
		save(t, c.Agent("a"))
		list := append(own.Endpoints(), "gone1.test:7420", "gone2.test:7420")
		c = dialWith(t, own, client.Config{Endpoints: list})
		a := c.Agent("a")
		if _, err := a.Restore(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := elapsed(func() { save(t, a) }); took > 100*time.Millisecond {
			t.Errorf("a save took %v", took)
		}
		_, err := c.Agent("b").Save(t.Context(), []byte("x"))
		wantError(t, err, hawser.ErrUnavailable)
		if !strings.Contains(err.Error(), "gone1.test:7420, gone2.test:7420") {
			t.Errorf("the error does not name the dead addresses: %v", err)
		}
		save(t, dialWith(t, own, client.Config{Endpoints: list, Cluster: own.ID.String()}).Agent("b"))
	})
}
