// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/call"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// service is a server that can be made unavailable. It then refuses connections.
type service struct {
	url  string
	away atomic.Bool
}

func newService(t *testing.T) *service {
	t.Helper()
	return &service{url: simtest.Serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))}
}

func (s *service) transport() *http.Transport {
	return &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		if s.away.Load() {
			return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
		}
		return simtest.DialContext(ctx, network, addr)
	}}
}

func (s *service) ask(ctx context.Context, c *http.Client) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url, http.NoBody)
	if err != nil {
		return err
	}
	resp, err := c.Do(req)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// active returns the status of an agent's active instance.
func active(name string) agent.Status {
	for _, s := range agent.Running() {
		if s.Agent == name && s.State == "active" {
			return s
		}
	}
	return agent.Status{}
}

// Claim: while a service is down, the agent stays with its owner, reports what it waits for and
// counts as healthy. It then retries the failed step with the same message, and the earlier
// attempts leave no trace. This holds with and without a circuit breaker.
func TestRun_ServiceDown(t *testing.T) {
	for _, name := range []string{"plain", "breaker"} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				cluster := simtest.StartCluster(t, 1, simtest.InMemory)
				c, id := cluster.Client(), "waits-"+name
				if _, err := c.Agent(id).Save(t.Context(), []byte("{}")); err != nil {
					t.Fatal(err)
				}
				model := newService(t)
				model.away.Store(true)
				browser := &http.Client{Transport: model.transport()}
				if name == "breaker" {
					policy, err := call.New(call.Config{})
					if err != nil {
						t.Fatal(err)
					}
					browser.Transport = policy.Transport(browser.Transport)
				}
				var attempts atomic.Int64
				step := func(ctx context.Context, turn *agent.Turn[tally]) error {
					m, err := turn.Message(ctx)
					if err != nil {
						return err
					}
					turn.State.Heard = append(turn.State.Heard, string(m.Payload)) // this change is discarded if the call fails
					attempts.Add(1)
					return model.ask(ctx, browser)
				}
				cfg, first := config(id)
				start(t, dial(t, cluster), cfg, step)
				eventually(t, "the first owns it", func() bool { return len(first.of(agent.Owned)) == 1 })
				cfg, second := config(id)
				start(t, dial(t, cluster), cfg, step)
				if _, err := c.Send(t.Context(), id, []byte("one")); err != nil {
					t.Fatal(err)
				}
				eventually(t, "it has tried a few times", func() bool { return attempts.Load() > 3 })
				if s := active(id); s.Problem != "" || !s.Ready || !strings.Contains(s.WaitsFor, "refused") && !strings.Contains(s.WaitsFor, "breaker") {
					t.Errorf("its health is %+v", s)
				}
				eventually(t, "the cluster knows what it waits for", func() bool {
					list, err := c.Agent(id).Health(t.Context())
					return err == nil && slices.ContainsFunc(list, func(h hawser.InstanceHealth) bool {
						return h.Token != 0 && h.Report.Waiting && (strings.Contains(h.Report.WaitsFor, "refused") || strings.Contains(h.Report.WaitsFor, "breaker"))
					})
				})
				model.away.Store(false)
				eventually(t, "it goes on", func() bool {
					state, _ := head(t, c, id)
					return len(state.Heard) == 1 && state.Heard[0] == "one"
				})
				if len(first.of(agent.Ended)) > 0 || len(first.of(agent.Lost)) > 0 || len(second.of(agent.Owned)) > 0 {
					t.Errorf("it has changed its owner: %v, %v", first.of(agent.Ended), second.of(agent.Owned))
				}
				if n := len(first.of(agent.Stalled)); n == 0 || int64(n) >= attempts.Load() {
					t.Errorf("%d attempts were told %d times", attempts.Load(), n)
				}
			})
		})
	}
}

// Claim: the steps before an outage are saved, and the agent takes part in transactions during the
// outage.
func TestRun_StalledTakesPart(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		var away atomic.Bool
		cfg, events := config("a", func(cfg *agent.Config[tally]) {
			cfg.Every = 100
			cfg.Participant.Prepare = func(_ context.Context, state *tally, req client.TxnRequest) (*tally, error) {
				state.Heard = append(state.Heard, string(req.Payload))
				return state, nil
			}
		})
		start(t, c, cfg, func(_ context.Context, turn *agent.Turn[tally]) error {
			if turn.State.N++; turn.State.N > 3 {
				away.Store(true)
				return call.Transient(errors.New("the model is away"))
			}
			return nil
		})
		eventually(t, "it waits", func() bool { return away.Load() && len(events.of(agent.Stalled)) == 1 })
		if _, err := c.Transact(t.Context(), client.Txn{ID: "t", Participants: []client.TxnTask{{Agent: "a", Payload: []byte("paid")}}}); err != nil {
			t.Fatal(err)
		}
		if state, _ := head(t, c, "a"); state.N != 3 || len(state.Heard) != 1 {
			t.Errorf("the state is %+v", state)
		}
		if len(events.of(agent.Lost)) > 0 {
			t.Errorf("lost: %v", events.of(agent.Lost))
		}
	})
}

// Claim: if IsTransient returns false, an outage ends Run like any other error.
func TestRun_OutageEndsRun(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cfg, _ := config("a", func(cfg *agent.Config[tally]) { cfg.IsTransient = func(error) bool { return false } })
		away := call.Transient(errors.New("the model is away"))
		if err := agent.Run(t.Context(), simtest.Start(t), cfg, func(context.Context, *agent.Turn[tally]) error { return away }); !errors.Is(err, away) {
			t.Errorf("ended with %v", err)
		}
	})
}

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
				if n := steps.Load(); n != 3 { // three steps: the call, its retry, and the first step under the next claim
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

// Claim: by default, an effect with an unknown outcome ends Run. If Run waits for the effect's
// resolution instead, stopping Run ends the wait.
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

// Claim: Run pauses for as long as a service requests with Retry-After. During the pause the owner
// keeps its claim and reports the cause, so its health is "degrading" and not "unhealthy". Stopping
// Run ends the pause.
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
		if attempts.Load() != 1 || h.State != hawser.HealthDegrading || !h.Report.Waiting || h.Report.WaitsFor == "" || h.Age > 3*time.Second {
			t.Errorf("%d attempts during the pause, and the health %+v", attempts.Load(), h)
		}
		time.Sleep(15 * time.Second)
		began := time.Now()
		if err := stop(); err != nil || attempts.Load() != 2 || len(events.of(agent.Lost)) > 0 || time.Since(began) > time.Second {
			t.Errorf("stopped within %v with %v after %d attempts", time.Since(began), err, attempts.Load())
		}
	})
}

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
func TestRun_LogsUnreachableCluster(t *testing.T) {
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
