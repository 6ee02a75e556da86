// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// fakeSubject is a fake recovery.Subject whose process becomes healthy after a given number of
// recovery actions.
type fakeSubject struct {
	mu      sync.Mutex
	is      recovery.Evidence
	acts    []recovery.Action
	at      []time.Time
	healsAt int // the number of recovery actions after which the fake process is healthy, or 0 for never
	vetoes  bool
	onAct   func() // may be nil
	ends    bool   // true if Supervise is expected to return on its own
}

func (p *fakeSubject) Changed() <-chan struct{} { return nil }

func (p *fakeSubject) Observe(context.Context) (recovery.Evidence, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.is
	if p.vetoes {
		p.is = recovery.Evidence{Ready: true, Well: true}
	}
	return e, nil
}

func (p *fakeSubject) Act(_ context.Context, a recovery.Action, _ agent.Decision) error {
	if p.onAct != nil {
		p.onAct()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.acts, p.at = append(p.acts, a), append(p.at, time.Now())
	if len(p.acts) == p.healsAt {
		p.is = recovery.Evidence{Ready: true, Well: true}
	}
	return nil
}

func (p *fakeSubject) actions() []recovery.Action {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.acts)
}

func crashed(code int) recovery.Evidence {
	return recovery.Evidence{Exit: &recovery.Exit{Code: code}, Ready: true}
}

func supervise(t *testing.T, c *client.Client, name string, p *fakeSubject) (stop func() error, decisions func() []agent.Decision) {
	t.Helper()
	var mu sync.Mutex
	var list []agent.Decision
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- recovery.Supervise(ctx, recovery.Config{
			Agent: name, Client: c, Subject: p, Limits: recovery.Limits{IdleAfter: time.Second}, Attempts: 3,
			Pause: 50 * time.Millisecond, VerifyWithin: 300 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
			OnDecision: func(d agent.Decision) {
				mu.Lock()
				defer mu.Unlock()
				list = append(list, d)
			},
		})
	}()
	limit := 3 * time.Second
	if p.ends {
		limit = 30 * time.Second
	}
	stop = sync.OnceValue(func() error {
		select {
		case err := <-done:
			cancel()
			return err
		case <-time.After(limit):
		}
		cancel()
		return <-done
	})
	t.Cleanup(func() { cancel(); _ = stop() })
	return stop, func() []agent.Decision {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(list)
	}
}

// Claim: each failure triggers its action, and the outcome is verified and recorded with the
// evidence. After several failed attempts the agent is quarantined, and Run refuses it until the
// quarantine is lifted.
func TestSupervise(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		healed := &fakeSubject{is: crashed(2), healsAt: 2}
		stop, decisions := supervise(t, c, "healed", healed)
		deadline := time.Now().Add(30 * time.Second)
		for len(decisions()) < 4 && time.Now().Before(deadline) {
			time.Sleep(10 * time.Millisecond)
		}
		if got := healed.actions(); !slices.Equal(got, []recovery.Action{recovery.Restart, recovery.Restart}) {
			t.Errorf("actions %v", got)
		}
		if d := decisions(); len(d) != 4 || d[1].Outcome == "recovered" || d[3].Outcome != "recovered" || d[3].Attempt != 2 || d[3].Failure != "crash" {
			t.Errorf("decisions %+v", d)
		}
		records, err := agent.Records(t.Context(), c, "healed", 10)
		for len(records) < 4 && err == nil && time.Now().Before(deadline) { // the last record may still be in flight
			records, err = agent.Records(t.Context(), c, "healed", 10)
		}
		if err != nil || len(records) != 4 || records[0].Last.Outcome != "recovered" || records[0].Quarantined {
			t.Errorf("records %+v, %v", records, err)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}

		hopeless := &fakeSubject{is: crashed(1), ends: true}
		stop, _ = supervise(t, c, "hopeless", hopeless)
		err = stop()
		var quarantined *agent.QuarantinedError
		if !errors.As(err, &quarantined) {
			t.Fatalf("ended with %v", err)
		}
		if got := hopeless.actions(); !slices.Equal(got, []recovery.Action{recovery.Restart, recovery.Restart, recovery.Restart, recovery.Stop}) {
			t.Errorf("actions %v", got)
		}
		cfg := agent.Config[int]{Name: "hopeless", Logger: slog.New(slog.DiscardHandler)}
		step := func(context.Context, *agent.Turn[int]) error { return agent.Done }
		if err := agent.Run(t.Context(), c, cfg, step); !errors.As(err, &quarantined) {
			t.Errorf("run in quarantine: %v", err)
		}
		if err := agent.Unquarantine(t.Context(), c, "hopeless", "me", "it is mended"); err != nil {
			t.Fatal(err)
		}
		if err := agent.Run(t.Context(), c, cfg, step); err != nil {
			t.Errorf("run after the release: %v", err)
		}
		if err := agent.Unquarantine(t.Context(), c, "hopeless", "me", "again"); err == nil {
			t.Error("released twice")
		}
	})
}

// Claim: an agent that shows progress is not killed, and a finished agent is left alone.
func TestSupervise_Vetoes(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		alive := &fakeSubject{is: recovery.Evidence{Ready: true, Idle: time.Minute}, vetoes: true}
		stop, decisions := supervise(t, c, "alive", alive)
		for end := time.Now().Add(30 * time.Second); len(decisions()) == 0 && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
		if d := decisions(); len(alive.actions()) != 0 || len(d) != 1 || d[0].Action != "none" {
			t.Errorf("actions %v, decisions %+v", alive.actions(), d)
		}
		done := &fakeSubject{is: crashed(0)}
		stop, _ = supervise(t, c, "done", done)
		if err := stop(); err != nil || len(done.actions()) != 0 {
			t.Errorf("actions %v, %v", done.actions(), err)
		}
	})
}

// Claim: an agent that was quarantined while running is not restarted after a crash, and the
// quarantine keeps its reason.
func TestSupervise_KeepsQuarantine(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		p := &fakeSubject{is: recovery.Evidence{Ready: true, Well: true}, ends: true}
		stop, _ := supervise(t, c, "a", p)
		if err := agent.Quarantine(t.Context(), c, "a", "me", "spends too much"); err != nil {
			t.Fatal(err)
		}
		p.mu.Lock()
		p.is = crashed(1)
		p.mu.Unlock()
		var quarantined *agent.QuarantinedError
		if err := stop(); !errors.As(err, &quarantined) || quarantined.Record.Reason != "spends too much" {
			t.Errorf("ended with %v", err)
		}
		if got := p.actions(); !slices.Equal(got, []recovery.Action{recovery.Stop}) {
			t.Errorf("actions %v", got)
		}
		r, err := agent.ReadRecord(t.Context(), c, "a")
		if err != nil || !r.Quarantined || r.Reason != "spends too much" || r.Last.Failure != "crash" {
			t.Errorf("record %+v, %v", r, err)
		}
	})
}

// Claim: recording a decision keeps a quarantine that was set after the decision was made.
func TestSupervise_QuarantinedMeanwhile(t *testing.T) {
	c := hawsertest.Start(t)
	p := &fakeSubject{is: crashed(1), healsAt: 1, onAct: func() {
		if err := agent.Quarantine(t.Context(), c, "a", "me", "spends too much"); err != nil {
			t.Error(err)
		}
	}}
	_, decisions := supervise(t, c, "a", p)
	for end := time.Now().Add(30 * time.Second); len(decisions()) < 2 && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	records, err := agent.Records(t.Context(), c, "a", 10)
	for end := time.Now().Add(30 * time.Second); len(records) < 3 && err == nil && time.Now().Before(end); {
		records, err = agent.Records(t.Context(), c, "a", 10)
	}
	if err != nil || len(records) != 3 || !records[0].Quarantined || records[0].Reason != "spends too much" || records[0].Last.Outcome != "recovered" {
		t.Errorf("records %+v, %v", records, err)
	}
}

// Claim: an external outage never causes a quarantine, and a crash after the outage gets the full
// number of attempts.
func TestSupervise_Outage(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		p := &fakeSubject{is: crashed(recovery.ExitOutage), healsAt: 6}
		stop, decisions := supervise(t, c, "a", p)
		deadline := time.Now().Add(30 * time.Second)
		for len(p.actions()) < 6 && time.Now().Before(deadline) {
			time.Sleep(10 * time.Millisecond)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
		if d := decisions(); len(p.actions()) != 6 || d[0].Failure != "outage of others" || d[0].Action != "restart" {
			t.Errorf("actions %v, decisions %+v", p.actions(), d)
		}
	})
}

// Claim: a process that stays alive after its agent has finished, in order to avoid a restart, does
// not count as stuck.
func TestSupervise_StaysWhenDone(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, Instance: "pod-1"})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		cfg := agent.Config[int]{Name: "a", Logger: slog.New(slog.DiscardHandler)}
		if err := agent.Run(t.Context(), c, cfg, func(context.Context, *agent.Turn[int]) error { return agent.Done }); err != nil {
			t.Fatal(err)
		}
		p := &fakeSubject{is: recovery.Evidence{Instance: "pod-1", Ready: true}}
		err = recovery.Supervise(t.Context(), recovery.Config{Agent: "a", Client: cluster.Client(), Subject: p, Limits: recovery.Limits{IdleAfter: time.Second}, Logger: cfg.Logger})
		if err != nil || len(p.actions()) != 0 {
			t.Errorf("actions %v, %v", p.actions(), err)
		}
	})
}

// Claim: an action that cannot start because of an external outage is not an attempt, and does not
// lead to a quarantine.
func TestSupervise_ActsWhenItCan(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		var acts atomic.Int32
		decided := make(chan agent.Decision, 100)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		err := recovery.Supervise(ctx, recovery.Config{
			Agent: "a", Client: simtest.Start(t), Attempts: 2, Pause: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
			Subject: recovery.Custom{
				Look: func(context.Context) (recovery.Evidence, error) {
					if acts.Load() > 5 {
						return recovery.Evidence{Ready: true, Well: true}, nil
					}
					return crashed(1), nil
				},
				Do: func(context.Context, recovery.Action, agent.Decision) error {
					if acts.Add(1) <= 5 {
						return fmt.Errorf("ask whoever runs it: %w", syscall.ECONNREFUSED)
					}
					return nil
				},
			},
			OnDecision: func(d agent.Decision) {
				if decided <- d; d.Outcome == "recovered" {
					cancel()
				}
			},
		})
		if err != nil || acts.Load() != 6 {
			t.Errorf("%d actions, %v", acts.Load(), err)
		}
		close(decided)
		for d := range decided {
			if d.Attempt != 1 || d.Action != "restart" {
				t.Errorf("decided %v", d)
			}
		}
	})
}
