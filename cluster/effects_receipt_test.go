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
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a long effect result is stored, and can be read through any node and through a fork. A
// result above the size limit fails in the first attempt, and the effect never runs again.
func TestEffects_LongResults(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 3)
		a := cluster.Client().Agent("reader")
		if _, err := a.Save(t.Context(), []byte("start")); err != nil {
			t.Fatal(err)
		}
		follower, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint((cluster.Leader() + 1) % 3)}})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = follower.Close() }()
		for _, size := range []int{hawser.MaxEffectResult + 1, 1_000_000, 1_000_001, hawser.MaxLongEffectResult, hawser.MaxLongEffectResult + 1} {
			id, page, calls := fmt.Sprint(size), make([]byte, size), 0
			_, _ = rand.Read(page)
			read := func(a *client.Agent) ([]byte, error) {
				return a.Effect(t.Context(), id, hawser.OnUnknownRetry, func(context.Context, string) ([]byte, error) { calls++; return page, nil })
			}
			isKept := size <= hawser.MaxLongEffectResult
			if _, err := read(a); isKept != (err == nil) || isKept == errors.Is(err, hawser.ErrTooLarge) || isKept == errors.Is(err, hawser.ErrEffectResultGone) {
				t.Fatalf("%d bytes: the first attempt got %v", size, err)
			}
			if _, err := a.Fork(t.Context(), "fork-"+id); err != nil {
				t.Fatal(err)
			}
			for _, other := range []*client.Agent{a, follower.Agent("fork-" + id)} {
				got, err := read(other)
				if isKept && !bytes.Equal(got, page) {
					t.Errorf("%d bytes: %s got %d bytes and %v", size, other.ID(), len(got), err)
				}
				if !isKept && !errors.Is(err, hawser.ErrEffectResultGone) {
					t.Errorf("%d bytes: %s got %v, want that the result is gone", size, other.ID(), err)
				}
			}
			if shown, err := a.ShowEffect(t.Context(), id); err != nil || isKept != bytes.Equal(shown.Result, page) {
				t.Errorf("%d bytes: ShowEffect got %d bytes and %v", size, len(shown.Result), err)
			}
			if calls != 1 {
				t.Errorf("%d bytes: got %d calls, want 1", size, calls)
			}
		}
		cp, err := follower.Agent("reader").Restore(t.Context())
		if err != nil || len(cp.Effects) != 5 {
			t.Fatalf("a restore lists %d effects: %v", len(cp.Effects), err)
		}
		if len(cp.Effects[1].Result) != 1_000_000 || cp.Effects[2].Result != nil || cp.Effects[2].ResultGone || !cp.Effects[4].ResultGone {
			t.Error("a restore must include the short results, omit the chunked ones, and mark only the missing one")
		}
	})
}

// Claim: the client records an effect's receipt when the cluster is available again, even though
// the claim, the context and the call's timeout have expired by then. Method: the only node stops
// while the effect's function runs.
func TestEffects_ReceiptOutlastsOutage(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1)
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
	cluster := simtest.StartCluster(t, 1)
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
