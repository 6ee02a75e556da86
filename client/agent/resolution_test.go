// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: with WaitForResolution no process exits and no step is repeated while an effect is unknown.
// The effect can be resolved without force, even if the waiting process began it.
func TestRun_WaitsForResolution(t *testing.T) {
	for _, form := range []string{"alone", "with a standby", "in a pool"} {
		t.Run(form, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				cluster := simtest.StartCluster(t, 1, simtest.InMemory)
				c := cluster.Client()
				if _, err := c.Agent("crew/a").Save(t.Context(), []byte("{}")); err != nil {
					t.Fatal(err)
				}
				var steps, calls atomic.Int32
				step := func(ctx context.Context, turn *agent.Turn[tally]) error {
					steps.Add(1)
					receipt, err := turn.Effect(ctx, "pay", hawser.OnUnknownAsk, func(context.Context, string) ([]byte, error) {
						calls.Add(1)
						return nil, syscall.ECONNRESET
					})
					if err != nil {
						return fmt.Errorf("pay: %w", err)
					}
					turn.State.Heard = []string{string(receipt)}
					return agent.Done
				}
				cfg, _ := config("crew/a", func(cfg *agent.Config[tally]) { cfg.WaitForResolution = true })
				var stops []func() error
				switch form {
				case "in a pool":
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					ended := make(chan error, 1)
					pool := agent.Pool[tally]{
						Prefix: "crew", OnError: func(_ string, err error) { t.Error(err) },
						New: func(string) (agent.Config[tally], agent.Step[tally]) { return cfg, step },
					}
					go func() { ended <- agent.RunPool(ctx, c, pool) }()
					stops = append(stops, func() error { cancel(); return <-ended })
				case "with a standby":
					stops = append(stops, start(t, instance(t, cluster, "standby"), cfg, step))
					fallthrough
				default:
					stops = append(stops, start(t, c, cfg, step))
				}
				time.Sleep(time.Minute)
				h := stateOf(t, c, "crew/a", ownerOf(t, c, "crew/a"))
				if h.State != hawser.HealthHealthy || h.Report.WaitsFor != `the resolution of effect "pay"` {
					t.Errorf("the owner during the wait: %+v", h)
				}
				if n := steps.Load(); n != 3 { // the call, the retry, and the first step of the next claim
					t.Errorf("%d steps before the resolution", n)
				}
				resolution := client.Resolution{State: hawser.EffectDone, Result: []byte("receipt"), Reason: "found"}
				if _, err := c.Agent("crew/a").ResolveEffect(t.Context(), "pay", resolution); err != nil {
					t.Fatal(err)
				}
				reader := instance(t, cluster, "reader")
				eventually(t, "the step gets the result", func() bool {
					state, _ := head(t, reader, "crew/a")
					return len(state.Heard) == 1 && state.Heard[0] == "receipt"
				})
				for _, stop := range stops {
					if err := stop(); err != nil || calls.Load() != 1 {
						t.Errorf("ended with %v after %d calls", err, calls.Load())
					}
				}
			})
		})
	}
}

// Claim: an unknown effect ends Run by default, and a wait for its resolution ends with a stop.
func TestRun_UnknownEffect(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		step := func(ctx context.Context, turn *agent.Turn[tally]) error {
			_, err := turn.Effect(ctx, "pay", hawser.OnUnknownAsk, func(context.Context, string) ([]byte, error) { return nil, syscall.ECONNRESET })
			return err
		}
		cfg, _ := config("a")
		if err := agent.Run(t.Context(), c, cfg, step); !errors.Is(err, hawser.ErrEffectUnknown) {
			t.Errorf("by default: %v", err)
		}
		cfg.WaitForResolution = true
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := agent.Run(ctx, c, cfg, step); err != nil || ctx.Err() == nil {
			t.Errorf("with WaitForResolution: %v", err)
		}
	})
}

// throttledError is the answer of a service that requests a pause.
type throttledError time.Duration

func (throttledError) Error() string               { return "429 Too Many Requests" }
func (e throttledError) RetryAfter() time.Duration { return time.Duration(e) }

// Claim: Run pauses for as long as a service requests. The owner stays healthy, keeps its claim and
// reports the cause, and a stop ends the pause.
func TestRun_HonoursRetryAfter(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c := instance(t, cluster, "worker")
		var attempts atomic.Int32
		cfg, events := config("a", func(cfg *agent.Config[tally]) { cfg.Failover = true })
		stop := start(t, c, cfg, func(context.Context, *agent.Turn[tally]) error {
			attempts.Add(1)
			return fmt.Errorf("ask the model: %w", throttledError(100*time.Second))
		})
		time.Sleep(95 * time.Second)
		h := stateOf(t, c, "a", "worker")
		if attempts.Load() != 1 || h.State != hawser.HealthHealthy || !h.Report.Waiting || h.Report.WaitsFor == "" || h.Age > 3*time.Second {
			t.Errorf("%d attempts during the pause, and the health %+v", attempts.Load(), h)
		}
		time.Sleep(15 * time.Second)
		began := time.Now()
		if err := stop(); err != nil || attempts.Load() != 2 || len(events.of(agent.Lost)) > 0 || time.Since(began) > time.Second {
			t.Errorf("stopped within %v with %v after %d attempts", time.Since(began), err, attempts.Load())
		}
	})
}
