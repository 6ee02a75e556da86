// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawsertest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

const day = 24 * time.Hour

// alarm is an agent that sleeps for each duration of a message in turn.
type alarm struct {
	Pauses []time.Duration
	Began  time.Time
	// Rang holds the times from Began to each wake time, rounded to minutes.
	Rang []time.Duration
}

type alarmTurn = agent.Turn[alarm]

func ring(ctx context.Context, t *alarmTurn) error {
	a := t.State
	if t.Woke() {
		a.Rang = append(a.Rang, t.Now().Sub(a.Began).Round(time.Minute))
	} else {
		m, err := t.Message(ctx)
		if err != nil {
			return err
		}
		if a.Pauses, err = client.DecodeJSON[[]time.Duration](m.Payload); err != nil {
			return err
		}
		a.Began = t.Now()
	}
	if len(a.Rang) < len(a.Pauses) {
		t.SleepFor(a.Pauses[len(a.Rang)])
	}
	return nil
}

// alarms is a node with a test clock.
type alarms struct {
	*hawsertest.Cluster
	t *testing.T
}

// withAlarms runs f in virtual time, in which the node's timeouts take no real time.
func withAlarms(t *testing.T, f func(*testing.T, alarms)) {
	t.Helper()
	simtest.Run(t, func(t *testing.T) {
		f(t, alarms{simtest.StartCluster(t, 1, hawsertest.WithTestClock(), simtest.InMemory), t})
	})
}

// serve starts a worker for the prefix "alarm" after a delay.
func (a alarms) serve(delay time.Duration, step agent.Step[alarm]) (stop func()) {
	s := agent.Service[alarm]{Prefix: "alarm"}
	s.Config.Logger = slog.New(slog.DiscardHandler)
	ctx, cancel := context.WithCancel(a.t.Context())
	var worker sync.WaitGroup
	worker.Go(func() {
		time.Sleep(delay)
		if err := agent.Serve(ctx, a.Client(), s, step); err != nil {
			a.t.Errorf("Serve: %v", err)
		}
	})
	stop = func() {
		cancel()
		worker.Wait()
	}
	a.t.Cleanup(stop)
	return stop
}

func (a alarms) set(name string, pauses ...time.Duration) {
	a.t.Helper()
	if _, err := client.SendJSON(a.t.Context(), a.Client(), name, pauses, client.CreateRecipient()); err != nil {
		a.t.Fatal(err)
	}
}

func (a alarms) expect(name string, want ...time.Duration) {
	a.t.Helper()
	got, err := client.RestoreJSON[alarm](a.t.Context(), a.Client().Agent(name))
	if err != nil || !slices.Equal(got.Rang, want) {
		a.t.Fatalf("%s rang after %v (%v), want %v", name, got.Rang, err, want)
	}
}

// expectRefusal fails the test unless an advance is refused with an error that contains all texts.
func (a alarms) expectRefusal(by time.Duration, texts ...string) {
	a.t.Helper()
	_, err := a.Node(0).SkipTime(a.t.Context(), by)
	if !errors.Is(err, hawser.ErrRefused) {
		a.t.Fatalf("got %v, want a refusal", err)
	}
	for _, text := range texts {
		if !strings.Contains(err.Error(), text) {
			a.t.Errorf("the error %q does not contain %q", err, text)
		}
	}
}

// Claim: a node with real sockets and files follows a test clock, also if the test sets it with WithConfig.
func TestAdvance_InRealTime(t *testing.T) {
	setByConfig := hawsertest.WithConfig(func(cfg *cluster.Config) { cfg.Tuning.TestClock = true })
	a := alarms{hawsertest.StartCluster(t, 1, setByConfig), t}
	a.serve(0, ring)
	a.set("alarm/a", 2*day, 5*day)
	a.Advance(7 * day)
	a.expect("alarm/a", 2*day, 7*day)
	if ahead := time.Until(a.Now()).Round(time.Hour); ahead != 7*day {
		t.Errorf("the clock is %v ahead, want a week", ahead)
	}
}

// Claim: however the advances are split, each timer fires at its own time, and none fires early. Method:
// random chains of timers, with slow steps and a worker that starts late, are compared with their sums.
func TestAdvance_PassesTimersInOrder(t *testing.T) {
	withAlarms(t, func(t *testing.T, a alarms) {
		random := rand.New(rand.NewPCG(1, 2))
		a.serve(3*time.Second, func(ctx context.Context, turn *alarmTurn) error {
			err := ring(ctx, turn)
			time.Sleep(100 * time.Millisecond)
			return err
		})
		due := map[string][]time.Duration{}
		for i := range 4 {
			name := fmt.Sprint("alarm/", i)
			var pauses []time.Duration
			var sum time.Duration
			for range 4 {
				pause := time.Duration(1+random.IntN(3)) * day
				sum += pause
				pauses = append(pauses, pause)
				due[name] = append(due[name], sum)
			}
			a.set(name, pauses...)
		}
		for passed := time.Duration(0); passed < 12*day; {
			by := time.Duration(1+random.IntN(4)) * day
			a.Advance(by)
			passed += by
			for name, times := range due {
				reached, _ := slices.BinarySearch(times, passed+1)
				a.expect(name, times[:reached]...)
			}
		}
	})
}

// Claim: a failed step is retried before the time passes. A step that always fails neither blocks an advance of
// a year, nor is it retried each minute of that year, also if it saves before it fails or ignores its message.
func TestAdvance_FailingSteps(t *testing.T) {
	withAlarms(t, func(t *testing.T, a alarms) {
		var flaky, attempts atomic.Int32
		a.serve(0, func(ctx context.Context, turn *alarmTurn) error {
			failure := errors.New("the model is down")
			if turn.Name() == "alarm/flaky" {
				if flaky.Add(1) <= 3 {
					return failure
				}
				return ring(ctx, turn)
			}
			attempts.Add(1)
			switch turn.Name() {
			case "alarm/saves":
				_, err := turn.Save(ctx)
				return errors.Join(err, failure)
			case "alarm/ignores":
				return nil
			}
			return failure
		})
		for _, name := range []string{"alarm/flaky", "alarm/fails", "alarm/saves", "alarm/ignores"} {
			a.set(name, day)
		}
		a.Advance(365 * day)
		a.expect("alarm/flaky", day)
		if n := attempts.Load(); n < 30 || n > 60 {
			t.Errorf("the three stuck agents made %d attempts, want 10 to 20 each", n)
		}
	})
}

// Claim: a step that waits for a person counts as idle, and keeps its claim through an advance. A message to
// an agent that no worker serves is an output, and delays nothing.
func TestAdvance_StepWaitsForPerson(t *testing.T) {
	withAlarms(t, func(t *testing.T, a alarms) {
		var attempts atomic.Int32
		a.serve(0, func(ctx context.Context, turn *alarmTurn) error {
			if !turn.Woke() {
				attempts.Add(1)
				if _, err := turn.Ask(ctx, "people/kim", []byte("May I?"), client.CreateRecipient()); err != nil {
					return err
				}
				turn.Send("mail/ada", []byte("approved"), client.CreateRecipient())
			}
			return ring(ctx, turn)
		})
		a.set("alarm/a", day)
		a.Advance(30 * day)
		for m, err := range a.Client().Agent("people/kim").Messages(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			if err := agent.Answer(t.Context(), a.Client(), "people/kim", m.Number, []byte("yes")); err != nil {
				t.Fatal(err)
			}
		}
		a.Advance(day)
		a.expect("alarm/a", day)
		if n := attempts.Load(); n != 1 {
			t.Errorf("the step ran %d times, want once", n)
		}
	})
}

// Claim: an advance fails with the agent's name if the prefix was never served, or if its worker has stopped.
// Jump passes the timers of an outage.
func TestAdvance_WithoutWorker(t *testing.T) {
	withAlarms(t, func(_ *testing.T, a alarms) {
		a.set("alarm/a", day)
		a.expectRefusal(2*day, "stopped after 0s", "alarm/a", "no worker")
		stop := a.serve(0, ring)
		a.Advance(time.Hour)
		stop()
		a.expectRefusal(2*day, "stopped after 22h59m", "alarm/a", "no worker")
		a.Jump(2 * day)
		a.serve(0, ring)
		a.AwaitIdle()
		a.expect("alarm/a", 3*day)
	})
}

// Claim: an advance fails with the agent's name if a step does not end, and the step's claim survives a jump.
// A question that an earlier step has sent without waiting does not make the step idle.
func TestAdvance_StepDoesNotEnd(t *testing.T) {
	withAlarms(t, func(t *testing.T, a alarms) {
		release := make(chan struct{})
		var attempts atomic.Int32
		a.serve(0, func(ctx context.Context, turn *alarmTurn) error {
			if turn.Woke() {
				attempts.Add(1)
				<-release
			} else {
				turn.SendQuestion("people/kim", []byte("May I?"), client.CreateRecipient())
			}
			return ring(ctx, turn)
		})
		a.set("alarm/a", time.Hour)
		a.expectRefusal(day, "alarm/a", "still running")
		a.Jump(day)
		close(release)
		a.AwaitIdle()
		a.expect("alarm/a", day+time.Hour+time.Minute) // the refusal has taken a minute
		if n := attempts.Load(); n != 1 {
			t.Errorf("the step ran %d times, want once", n)
		}
	})
}

// Claim: an advance over more timers than fit into the caller's timeout fails with the agent's name.
func TestAdvance_TooManyTimers(t *testing.T) {
	withAlarms(t, func(t *testing.T, a alarms) {
		a.serve(0, ring)
		a.set("alarm/a", slices.Repeat([]time.Duration{time.Hour}, 1000)...)
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		_, err := a.Node(0).SkipTime(ctx, 1000*time.Hour)
		if !errors.Is(err, hawser.ErrRefused) || !strings.Contains(err.Error(), "alarm/a") {
			t.Errorf("got %v, want a refusal that names the agent", err)
		}
	})
}
