// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// startUpgraded starts a cluster and waits until it reaches the feature level that allows long
// effect results.
func startUpgraded(t *testing.T, nodes int) *hawsertest.Cluster {
	t.Helper()
	cluster := simtest.StartCluster(t, nodes)
	a := cluster.Client().Agent("probe")
	if _, err := a.Save(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	cluster.Eventually("the feature level rises", func() error {
		_, err := a.FinishEffect(t.Context(), "none", make([]byte, hawser.MaxEffectResult+1), client.EffectNonce(hawser.NewNonce()))
		if errors.Is(err, hawser.ErrNotFound) {
			return nil
		}
		return fmt.Errorf("a long result: %w", err)
	})
	return cluster
}

// Claim: a long effect result is stored and can be read through any node. A result above the size
// limit is not stored, but the effect still never runs again. The client that ran the effect keeps
// the result in memory. Other clients get an error that the result was dropped.
func TestEffects_LongResults(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		cluster := startUpgraded(t, 3)
		a := cluster.Client().Agent("reader")
		if _, err := a.Save(t.Context(), []byte("start")); err != nil {
			t.Fatal(err)
		}
		follower, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint((cluster.Leader() + 1) % 3)}})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = follower.Close() }()
		for _, size := range []int{hawser.MaxEffectResult + 1, 256 << 10, hawser.MaxLongEffectResult, hawser.MaxLongEffectResult + 1} {
			id, page, calls := fmt.Sprint(size), make([]byte, size), 0
			_, _ = rand.Read(page)
			read := func(a *client.Agent) ([]byte, error) {
				return a.Effect(t.Context(), id, hawser.OnUnknownRetry, func(context.Context, string) ([]byte, error) { calls++; return page, nil })
			}
			for range 2 {
				if got, err := read(a); err != nil || !bytes.Equal(got, page) {
					t.Fatalf("%d bytes: got %d, %v", size, len(got), err)
				}
			}
			got, err := read(follower.Agent("reader"))
			if isKept := size <= hawser.MaxLongEffectResult; isKept && !bytes.Equal(got, page) || !isKept && !errors.Is(err, hawser.ErrEffectResultGone) || calls != 1 {
				t.Errorf("%d bytes: another client got %d, %v; %d calls", size, len(got), err, calls)
			}
		}
		cp, err := follower.Agent("reader").Restore(t.Context())
		if err != nil || len(cp.Effects) != 4 || len(cp.Effects[2].Result) != hawser.MaxLongEffectResult || !cp.Effects[3].ResultGone {
			t.Errorf("a restore lists %d effects: %v", len(cp.Effects), err)
		}
	})
}

// Claim: the client records an effect's receipt when the cluster is available again, even though
// the claim, the context and the call's timeout have expired by then. Method: the only node stops
// while the effect's function runs.
func TestEffects_ReceiptOutlastsOutage(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		cluster := startUpgraded(t, 1)
		var gaveUp atomic.Bool
		c, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, RequestTimeout: 3 * time.Second, OnCall: func(call client.Call) {
			if call.Op == "finish effect" && call.Err != nil {
				gaveUp.Store(true)
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		own, err := c.Agent("buyer").Claim(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		paying, ended := make(chan struct{}), make(chan error, 1)
		go func() {
			_, err := own.Effect(t.Context(), "pay", hawser.OnUnknownRetry, func(ctx context.Context, _ string) ([]byte, error) {
				close(paying)
				<-ctx.Done()
				return []byte("receipt"), nil
			})
			ended <- err
		}()
		<-paying
		cluster.Stop(0)
		cluster.Eventually("a call gives up", func() error {
			if !gaveUp.Load() {
				return errors.New("it still tries")
			}
			return nil
		})
		cluster.Restart(0)
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		if e, err := c.Agent("buyer").ShowEffect(t.Context(), "pay"); err != nil || string(e.Result) != "receipt" {
			t.Errorf("%+v, %v", e, err)
		}
	})
}

// Claim: if an effect finishes after the agent's claim has ended, its outcome is still recorded. If
// the agent was claimed again in the meantime, the client keeps the outcome in memory instead. It
// records the outcome when it next owns the agent and reaches the same effect.
func TestEffects_LateOutcome(t *testing.T) {
	t.Parallel()
	cluster := startUpgraded(t, 1)
	a := cluster.Client().Agent("buyer")
	claim := func() *client.Claim {
		own, err := a.Claim(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return own
	}
	// pay runs the payment effect id. While the effect is running, pay ends the agent's claim as
	// many times as the parameter claims specifies.
	pay := func(id string, claims int, outcome error) ([]byte, error) {
		own := claim()
		defer func() { _ = own.Release(t.Context()) }()
		return a.Effect(t.Context(), id, hawser.OnUnknownRetry, func(context.Context, string) ([]byte, error) {
			if claims == 0 {
				t.Errorf("%s is paid again", id)
			}
			_ = own.Release(t.Context()) //nolint:contextcheck // releasing the claim is independent of the effect's context
			for range claims - 1 {
				_ = claim().Release(t.Context()) //nolint:contextcheck // releasing the claim is independent of the effect's context
			}
			return []byte("receipt"), outcome
		}, client.WithFence(own.Fence().Token))
	}
	state := func(id string) hawser.EffectState {
		e, err := a.ShowEffect(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		return e.State
	}
	if _, err := pay("late", 1, nil); err != nil || state("late") != hawser.EffectDone {
		t.Errorf("after the claim: %v", err)
	}
	if _, err := pay("later", 2, nil); !errors.Is(err, hawser.ErrFenced) || state("later") != hawser.EffectOpen {
		t.Errorf("after another claim: %v", err)
	}
	if got, err := pay("later", 0, nil); err != nil || string(got) != "receipt" || state("later") != hawser.EffectDone {
		t.Errorf("under the next claim: %q, %v", got, err)
	}
	if _, err := pay("refused", 2, client.NotDone(errors.New("no funds"))); !errors.Is(err, hawser.ErrFenced) {
		t.Error(err)
	}
	if _, err := pay("refused", 0, nil); !errors.Is(err, hawser.ErrEffectFailed) {
		t.Errorf("a call that did not happen, under the next claim: %v", err)
	}
}
