// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

var errFrozen = errors.New("the account is frozen\n(password=hunter22)")

const frozenText = "the account is frozen (password=[hidden])"

// expectLastError fails unless chat/a has the last error want, and is listed with it. An empty want means that
// the agent has no error, and is not listed.
func expectLastError(t *testing.T, c *client.Client, want string) {
	t.Helper()
	a, err := c.Agent("chat/a").Show(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	if a.LastError != nil {
		got = a.LastError.Text
	}
	if got != want {
		t.Errorf("got the last error %q, want %q", got, want)
	}
	listed := waitingText(t, c)
	if !strings.HasSuffix(listed, want) || (listed == "") != (want == "") {
		t.Errorf("the agent is listed with %q, want the error %q", listed, want)
	}
}

func waitingText(t *testing.T, c *client.Client) (text string) {
	t.Helper()
	for w, err := range c.Waiting(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		text += w.Text
	}
	return text
}

// Claim: every runner that retries a step shows its error, until a step succeeds.
func TestLastError_EndsWithASuccessfulStep(t *testing.T) {
	quiet := slog.New(slog.DiscardHandler)
	for name, run := range map[string]func(context.Context, *client.Client, agent.Step[tally]) error{
		"run": func(ctx context.Context, c *client.Client, step agent.Step[tally]) error {
			return agent.Run(ctx, c, agent.Config[tally]{Name: "chat/a", Logger: quiet, IsTransient: func(error) bool { return true }}, step)
		},
		"pool": func(ctx context.Context, c *client.Client, step agent.Step[tally]) error {
			return agent.RunPool(ctx, c, agent.Pool[tally]{Prefix: "chat", Logger: quiet, New: func(string) (agent.Config[tally], agent.Step[tally]) {
				return agent.Config[tally]{Logger: quiet}, step
			}})
		},
		"serve": func(ctx context.Context, c *client.Client, step agent.Step[tally]) error {
			return agent.Serve(ctx, c, agent.Service[tally]{Prefix: "chat", Config: agent.Config[tally]{Logger: quiet}}, step)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				c := simtest.Start(t)
				post(t, c, "chat/a", "pay")
				var isThawed atomic.Bool
				ctx, stop := context.WithCancel(t.Context())
				var runner sync.WaitGroup
				defer runner.Wait()
				defer stop()
				runner.Go(func() {
					err := run(ctx, c, func(ctx context.Context, turn *agent.Turn[tally]) error {
						if !isThawed.Load() {
							return errFrozen
						}
						return hear(ctx, turn)
					})
					if err != nil {
						t.Error(err)
					}
				})
				time.Sleep(20 * time.Second)
				expectLastError(t, c, frozenText)
				isThawed.Store(true)
				time.Sleep(40 * time.Second)
				expectLastError(t, c, "")
			})
		})
	}
}

// Claim: a client sends few reports of retried errors at once, and still lists each of many failing agents.
func TestLastError_OfManyAgents(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const agents, wantAtOnce = 40, 4
		var mu sync.Mutex
		var inFlight, most int
		slowly := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			if method == hawserv1.Health_ReportStepError_FullMethodName {
				add := func(n int) {
					mu.Lock()
					defer mu.Unlock()
					inFlight += n
					most = max(most, inFlight)
				}
				add(1)
				defer add(-1)
				time.Sleep(100 * time.Millisecond)
			}
			return invoke(ctx, method, req, reply, cc, opts...)
		}
		c, err := simtest.Client(client.Config{
			Endpoints:   []string{simtest.StartCluster(t, 1, simtest.InMemory).Endpoint(0)},
			DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(slowly)},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		ctx, stop := context.WithCancel(t.Context())
		var runners sync.WaitGroup
		for i := range agents {
			cfg := agent.Config[tally]{Name: fmt.Sprint("chat/", i), Logger: slog.New(slog.DiscardHandler), IsTransient: func(error) bool { return true }}
			runners.Go(func() {
				if err := agent.Run(ctx, c, cfg, func(context.Context, *agent.Turn[tally]) error { return errFrozen }); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(40 * time.Second)
		listed := strings.Count(waitingText(t, c), frozenText)
		stop()
		runners.Wait()
		if listed != agents || most != wantAtOnce {
			t.Errorf("%d agents are listed after at most %d reports at once, want %d and %d", listed, most, agents, wantAtOnce)
		}
	})
}

// Claim: a save in the middle of a served step keeps the error.
func TestLastError_OutlastsASaveInTheStep(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		post(t, c, "chat/a", "pay")
		var attempts atomic.Int32
		serve(t, c, agent.Service[tally]{}, func(ctx context.Context, turn *agent.Turn[tally]) error {
			if _, err := turn.Save(ctx); err != nil {
				return err
			}
			if a, err := c.Agent("chat/a").Show(ctx); attempts.Add(1) > 1 && err == nil && a.LastError == nil {
				t.Error("the save has removed the error")
			}
			return errFrozen
		})
		time.Sleep(20 * time.Second)
		expectLastError(t, c, frozenText)
	})
}

// Claim: the error that ends Run stays until the agent is deleted, and an undelete does not return it.
func TestLastError_EndsWithTheAgent(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		a := c.Agent("chat/a")
		fail := func() {
			cfg, _ := config("chat/a")
			if err := agent.Run(t.Context(), c, cfg, func(context.Context, *agent.Turn[tally]) error { return errFrozen }); !errors.Is(err, errFrozen) {
				t.Fatalf("Run returned %v", err)
			}
		}
		fail()
		if _, err := a.Show(t.Context()); !errors.Is(err, hawser.ErrNotFound) || !strings.Contains(err.Error(), frozenText) {
			t.Errorf("got %v for an agent without a version, want the error of its step", err)
		}
		if text := waitingText(t, c); !strings.HasSuffix(text, frozenText) {
			t.Errorf("an agent without a version is listed with %q", text)
		}
		if err := a.Delete(t.Context(), client.Purge()); err != nil {
			t.Fatal(err)
		}
		if text := waitingText(t, c); text != "" {
			t.Errorf("a purged agent is listed with %q", text)
		}

		post(t, c, "chat/a", "pay")
		fail()
		expectLastError(t, c, frozenText)
		if err := c.Agent("chat/a").Delete(t.Context()); err != nil {
			t.Fatal(err)
		}
		expectLastError(t, c, "")
		if _, err := a.Undelete(t.Context()); err != nil {
			t.Fatal(err)
		}
		expectLastError(t, c, "")
	})
}

// Claim: a former owner cannot report an error.
func TestLastError_NeedsTheClaim(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		post(t, c, "chat/a", "pay")
		claim, err := c.Agent("chat/a").Claim(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Agent("chat/a").Delete(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := claim.ReportStepError(t.Context(), errFrozen); err == nil {
			t.Error("a report succeeded after the delete")
		}
		expectLastError(t, c, "")
	})
}
