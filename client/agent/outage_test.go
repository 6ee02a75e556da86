// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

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
func TestRun_ServiceAway(t *testing.T) {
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
					turn.State.Heard = append(turn.State.Heard, string(m.Payload)) // dropped if the call fails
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
