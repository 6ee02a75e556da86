// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// serve serves the prefix "chat" until the test ends or stop is called.
func serve(t *testing.T, c *client.Client, s agent.Service[tally], step agent.Step[tally]) (stop func()) {
	t.Helper()
	return serveLogging(t, c, s, slog.New(slog.DiscardHandler), step)
}

// serveLogging is like serve, with a logger.
func serveLogging(t *testing.T, c *client.Client, s agent.Service[tally], logger *slog.Logger, step agent.Step[tally]) (stop func()) {
	t.Helper()
	s.Prefix, s.Config.Logger = "chat", logger
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- agent.Serve(ctx, c, s, step) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// post sends messages, and creates the recipient if necessary.
func post(t *testing.T, c *client.Client, to string, texts ...string) {
	t.Helper()
	sender := c.Sender()
	for _, text := range texts {
		if _, err := sender.Send(t.Context(), to, []byte(text), client.CreateRecipient()); err != nil {
			t.Fatal(err)
		}
	}
}

// hear is a step that counts wake-ups in N, and appends messages to Heard.
func hear(ctx context.Context, t *agent.Turn[tally]) error {
	if t.Woke() {
		t.State.N++
		return nil
	}
	m, err := t.Message(ctx)
	if err == nil {
		t.State.Heard = append(t.State.Heard, string(m.Payload))
	}
	return err
}

// expectIdle fails unless an agent has the given state and no owner.
func expectIdle(t *testing.T, c *client.Client, name string, n int, heard ...string) {
	t.Helper()
	if got, _ := head(t, c, name); got.N != n || !slices.Equal(got.Heard, heard) {
		t.Fatalf("%s has the state %+v, want %d and %q", name, got, n, heard)
	}
	if a, err := c.Agent(name).Show(t.Context()); err != nil || a.Owner != "" {
		t.Fatalf("%s has the owner %q (%v)", name, a.Owner, err)
	}
}

// Claim: sending a message creates the recipient agent. Serve passes each agent its messages in
// order, and then releases the agent. This also works with more than one page of messages, and with
// a state that is too large to arrive together with the claim.
func TestServe_Messages(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		var texts []string
		for i := range 130 {
			texts = append(texts, fmt.Sprint(i))
		}
		post(t, c, "chat/long", texts...)
		post(t, c, "chatter/other", "not served")
		serve(t, c, agent.Service[tally]{Config: agent.Config[tally]{New: func() *tally { return &tally{N: 7} }}}, hear)
		large := strings.Repeat("x", 60<<10)
		for range 6 {
			post(t, c, "chat/large", large)
			time.Sleep(time.Second)
		}
		expectIdle(t, c, "chat/long", 7, texts...)
		expectIdle(t, c, "chat/large", 7, slices.Repeat([]string{large}, 6)...)
		if a, err := c.Agent("chatter/other").Show(t.Context()); err != nil || a.Head != aged.Version(1) {
			t.Errorf("an agent outside of the prefix has run: %+v, %v", a, err)
		}
	})
}

// Claim: a wake time survives messages and a restart, causes one step, and can be cleared. A finished
// agent does not run again.
func TestServe_WakeTimes(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		step := func(ctx context.Context, t *agent.Turn[tally]) error {
			if err := hear(ctx, t); err != nil || t.Woke() {
				return err
			}
			switch t.State.Heard[len(t.State.Heard)-1] {
			case "sleep":
				t.SleepFor(10 * time.Second)
			case "clear":
				t.SleepUntil(time.Time{})
			case "end":
				return agent.Done
			}
			return nil
		}
		stop := serve(t, c, agent.Service[tally]{}, step)
		post(t, c, "chat/a", "sleep", "other")
		post(t, c, "chat/b", "sleep", "clear")
		post(t, c, "chat/c", "sleep", "end", "late")
		time.Sleep(time.Second)
		stop()
		serve(t, c, agent.Service[tally]{}, step)
		time.Sleep(8 * time.Second)
		expectIdle(t, c, "chat/a", 0, "sleep", "other")
		time.Sleep(5 * time.Second)
		expectIdle(t, c, "chat/a", 1, "sleep", "other")
		expectIdle(t, c, "chat/b", 0, "sleep", "clear")
		expectIdle(t, c, "chat/c", 0, "sleep", "end")
	})
}

// Claim: neither Concurrency nor a limit in the agents' labels is exceeded, also after the first save.
func TestServe_Limits(t *testing.T) {
	aged.Exempt(t, "the restore that ages a cluster delays agents with a limit")
	for want, labels := range map[int64]map[string]string{3: nil, 2: {hawser.LabelLimit: "k", hawser.LabelConcurrency: "2"}} {
		simtest.Run(t, func(t *testing.T) {
			c := simtest.Start(t)
			var running, peak atomic.Int64
			serve(t, c, agent.Service[tally]{Concurrency: 3}, func(_ context.Context, t *agent.Turn[tally]) error {
				if n := running.Add(1); n > want || n == want && peak.Load() == 0 {
					peak.Store(n)
				}
				defer running.Add(-1)
				time.Sleep(100 * time.Millisecond)
				if t.State.N++; t.State.N < 3 {
					t.SleepFor(0)
				}
				return nil
			})
			for i := range 6 {
				if _, err := c.Agent(fmt.Sprint("chat/", i)).Save(t.Context(), nil, client.WakeAt("chat", time.Time{}), client.Labels(labels)); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(5 * time.Second)
			for i := range 6 {
				expectIdle(t, c, fmt.Sprint("chat/", i), 3)
			}
			if peak.Load() != want {
				t.Errorf("%d agents ran at once, want %d", peak.Load(), want)
			}
		})
	}
}

// Claim: an agent that fails (also after a save), panics, ignores its messages or sends to a missing
// agent is retried with growing delays. It does not block other agents, and loses no message.
func TestServe_Retries(t *testing.T) {
	for name, misbehave := range map[string]agent.Step[tally]{
		"error": func(ctx context.Context, t *agent.Turn[tally]) error {
			return errors.Join(hear(ctx, t), hawser.ErrUnavailable)
		},
		"panic":   func(context.Context, *agent.Turn[tally]) error { panic("bug") },
		"ignores": func(context.Context, *agent.Turn[tally]) error { return nil },
		"sends":   func(ctx context.Context, t *agent.Turn[tally]) error { t.Send("missing", nil); return hear(ctx, t) },
		"saves": func(ctx context.Context, t *agent.Turn[tally]) error {
			_, err := t.Save(ctx)
			return errors.Join(err, hawser.ErrUnavailable)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				c := simtest.Start(t)
				var attempts, reported atomic.Int64
				var isFixed atomic.Bool
				serve(t, c, agent.Service[tally]{Concurrency: 1, OnError: func(string, error) { reported.Add(1) }}, func(ctx context.Context, t *agent.Turn[tally]) error {
					if isFixed.Load() || t.Claim().Agent().ID().Name == "chat/good" {
						return hear(ctx, t)
					}
					attempts.Add(1)
					return misbehave(ctx, t)
				})
				post(t, c, "chat/bad", "one")
				post(t, c, "chat/good", "two")
				time.Sleep(12 * time.Second)
				expectIdle(t, c, "chat/good", 0, "two")
				if n := attempts.Load(); n < 4 || n > 5 || name != "ignores" && reported.Load() != n {
					t.Errorf("%d attempts and %d errors in 12 s", n, reported.Load())
				}
				isFixed.Store(true)
				time.Sleep(20 * time.Second)
				expectIdle(t, c, "chat/bad", 0, "one")
			})
		})
	}
}

// Claim: agents that fail together are retried at different times, within the delay.
func TestServe_RetriesWithJitter(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		var log logLines
		service := agent.Service[tally]{Prefix: "chat", Config: agent.Config[tally]{Logger: log.logger()}}
		for i := range 20 {
			post(t, c, fmt.Sprint("chat/", i), "one")
		}
		ctx, cancel := context.WithTimeout(t.Context(), 400*time.Millisecond)
		defer cancel()
		err := agent.Serve(ctx, c, service, func(context.Context, *agent.Turn[tally]) error { return errors.New("the model is busy") })
		if err != nil {
			t.Fatal(err)
		}
		delays := map[time.Duration]bool{}
		for _, text := range log.matches(`retry_in=(\S+)`) {
			delay, err := time.ParseDuration(text)
			if err != nil {
				t.Fatal(err)
			}
			if delay < time.Second/2 || delay > time.Second {
				t.Errorf("got the delay %v, want 0.5 s to 1 s", delay)
			}
			delays[delay] = true
		}
		if len(delays) < 10 {
			t.Errorf("got %d different delays for 20 agents, want at least 10", len(delays))
		}
	})
}

// Claim: if a step hangs, its context is canceled and the agent is released. The agent's next step
// still runs, although the hung step has already made a save that consumed the only message. That
// save does not clear the agent's wake time.
func TestServe_HungStep(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		var isCanceled atomic.Bool
		resume := make(chan struct{})
		defer close(resume)
		serve(t, c, agent.Service[tally]{Config: agent.Config[tally]{StepLimit: 2 * time.Second}}, func(ctx context.Context, t *agent.Turn[tally]) error {
			if len(t.State.Heard) > 0 {
				t.State.N++
				return hear(ctx, t) // returns ErrNoMessage
			}
			if err := hear(ctx, t); err != nil {
				return err
			}
			t.SleepFor(12 * time.Second)
			_, err := t.Save(ctx)
			isCanceled.Store(!async.Sleep(ctx, time.Hour))
			<-resume
			return err
		})
		post(t, c, "chat/a", "one")
		time.Sleep(10 * time.Second)
		if expectIdle(t, c, "chat/a", 1, "one"); !isCanceled.Load() {
			t.Error("the context of the hung step has not ended")
		}
		time.Sleep(3 * time.Second)
		expectIdle(t, c, "chat/a", 3, "one")
	})
}

// Claim: an agent whose owners have died twice runs only after a delay.
func TestServe_RepeatedCrashes(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c := cluster.Client()
		post(t, c, "chat/a", "one")
		var claims []client.DueClaim
		for range 2 {
			var isDead atomic.Bool
			doomed, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(
				func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
					if isDead.Load() {
						return status.Error(codes.InvalidArgument, "the process is dead")
					}
					return invoke(ctx, method, req, reply, cc, opts...)
				})}})
			if err == nil {
				claims, err = doomed.ClaimDue(t.Context(), client.DueRequest{Prefix: "chat", Serve: true, Max: 1, TTL: time.Second, Wait: time.Minute})
			}
			if err != nil || len(claims) != 1 {
				t.Fatalf("got the claims %v (%v)", claims, err)
			}
			isDead.Store(true)
			_ = doomed.Close()
		}
		time.Sleep(3 * time.Second)
		serve(t, c, agent.Service[tally]{}, hear)
		time.Sleep(400 * time.Millisecond)
		if a, err := c.Agent("chat/a").Show(t.Context()); err != nil || a.Head != aged.Version(1) {
			t.Errorf("the agent has run at once: %+v, %v", a, err)
		}
		time.Sleep(time.Second)
		expectIdle(t, c, "chat/a", 0, "one")
	})
}

// Claim: when Serve stops, a short step is saved. A long step is interrupted, and the next process
// repeats it at once.
func TestServe_Stops(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		stop := serve(t, c, agent.Service[tally]{}, func(ctx context.Context, t *agent.Turn[tally]) error {
			if err := hear(ctx, t); err != nil {
				return err
			}
			d, _ := time.ParseDuration(t.State.Heard[0])
			async.Sleep(ctx, d)
			return ctx.Err()
		})
		post(t, c, "chat/short", "3s")
		post(t, c, "chat/long", "1h")
		time.Sleep(time.Second)
		stop()
		expectIdle(t, c, "chat/short", 0, "3s")
		serve(t, c, agent.Service[tally]{}, hear)
		time.Sleep(500 * time.Millisecond)
		expectIdle(t, c, "chat/long", 0, "1h")
	})
}

// Claim: agents that run under Serve can ask each other questions. An answer that arrives too late
// is dropped without running a step, and the asking agent does not stay due because of it.
func TestServe_LateAnswer(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		post(t, c, "chat/oracle", "no question")
		serve(t, c, agent.Service[tally]{}, func(ctx context.Context, t *agent.Turn[tally]) error {
			m, err := t.Message(ctx)
			if m.Agent.Name == "chat/oracle" {
				d, _ := time.ParseDuration(string(m.Payload))
				time.Sleep(d)
				t.Answer(m, []byte("yes"))
				return err
			}
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			answer, _ := t.Ask(ctx, "chat/oracle", m.Payload)
			t.State.Heard = append(t.State.Heard, string(answer.Payload))
			return err
		})
		post(t, c, "chat/asker", "0s", "2s")
		time.Sleep(5 * time.Second)
		expectIdle(t, c, "chat/asker", 0, "yes", "")
		if cp, err := c.Agent("chat/asker").Restore(t.Context()); err != nil || len(cp.Messages) > 0 {
			t.Errorf("the inbox contains %v (%v)", cp.Messages, err)
		}
	})
}

// Claim: Serve rejects an invalid configuration, and Run rejects a wake time.
func TestServe_Misuse(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		for _, s := range []agent.Service[tally]{
			{},
			{Prefix: "a//b"},
			{Prefix: "a", Concurrency: -1},
			{Prefix: "a", Config: agent.Config[tally]{Every: 2}},
			{Prefix: "a", Config: agent.Config[tally]{TTL: time.Nanosecond}},
		} {
			if err := agent.Serve(t.Context(), c, s, hear); !errors.Is(err, hawser.ErrInvalid) {
				t.Errorf("%+v: got %v", s, err)
			}
		}
		cfg, _ := config("a")
		err := agent.Run(t.Context(), c, cfg, func(_ context.Context, t *agent.Turn[tally]) error {
			t.SleepFor(time.Hour)
			return nil
		})
		if !errors.Is(err, hawser.ErrInvalid) {
			t.Errorf("Run: got %v", err)
		}
	})
}
