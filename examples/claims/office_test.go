// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

const (
	day   = 24 * time.Hour
	funds = 1000
)

// recorder stands in for the partners. The expert on fraud fails for the text "fire".
type recorder struct {
	// duringTransfer, if set, runs after the bank has paid and before it responds.
	duringTransfer func()

	mu        sync.Mutex
	reminders int
	payments  map[string]int64 // by idempotency key
}

func (*recorder) consult(_ context.Context, job task) (string, error) {
	if job.Topic == "fraud" && job.Text == "fire" {
		return "", errors.New("the model is down")
	}
	return "fine", nil
}

func (r *recorder) remind(context.Context, string, string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reminders++
	return nil
}

func (r *recorder) transfer(_ context.Context, key, _ string, cents int64) (string, error) {
	r.mu.Lock()
	r.payments[key] = cents
	r.mu.Unlock()
	if r.duringTransfer != nil {
		r.duringTransfer()
	}
	return "receipt", nil
}

func (r *recorder) totals() (reminders int, paid int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, cents := range r.payments {
		paid += cents
	}
	return r.reminders, paid
}

// office is the service on a cluster, with a funded budget.
type office struct {
	*hawsertest.Cluster
	t        *testing.T
	partners *recorder
	service  *service
	// stop stops the worker that the last call of start has started.
	stop func()
}

func newOffice(t *testing.T, cluster *hawsertest.Cluster) *office {
	t.Helper()
	o := &office{Cluster: cluster, t: t, partners: &recorder{payments: map[string]int64{}}}
	o.service = &service{partners: o.partners, client: cluster.Client()}
	o.send(budgetName, funds)
	return o
}

// withWaitingClaim calls f when claim/1 waits for the approval of 300 cents. The node has a test clock. It also
// runs on a simulated network, which only makes the test faster.
func withWaitingClaim(t *testing.T, f func(*testing.T, *office)) {
	t.Helper()
	simtest.Run(t, func(t *testing.T) {
		o := newOffice(t, simtest.StartCluster(t, 1, hawsertest.WithTestClock(), simtest.InMemory))
		o.start(o.service.work)
		o.AwaitIdle()
		o.send("claim/1", request{Cents: 300, Text: "hail"})
		o.AwaitIdle()
		o.expectClaim("claim/1", waiting, "")
		f(t, o)
	})
}

// start runs a worker until the test ends or calls o.stop.
func (o *office) start(work func(context.Context) error) {
	ctx, cancel := context.WithCancel(o.t.Context())
	var worker sync.WaitGroup
	worker.Go(func() {
		if err := work(ctx); err != nil {
			o.t.Errorf("the worker has failed: %v", err)
		}
	})
	o.stop = func() {
		cancel()
		worker.Wait()
	}
	o.t.Cleanup(o.stop)
}

func (o *office) send(to string, value any) {
	o.t.Helper()
	if _, err := client.SendJSON(o.t.Context(), o.Client(), to, value, client.CreateRecipient()); err != nil {
		o.t.Fatal(err)
	}
}

// questions returns the questions that the console shows to the manager.
func (o *office) questions() (found []hawser.Waiting) {
	o.t.Helper()
	for w, err := range o.Client().Waiting(o.t.Context(), manager) {
		if err != nil {
			o.t.Fatal(err)
		}
		found = append(found, w)
	}
	return found
}

// question returns the only question to the manager.
func (o *office) question() hawser.Waiting {
	o.t.Helper()
	found := o.questions()
	if len(found) != 1 {
		o.t.Fatalf("the manager has the questions %+v, want one", found)
	}
	return found[0]
}

func (o *office) tryAnswer(q hawser.Waiting, text string) error {
	return agent.Answer(o.t.Context(), o.Client(), manager, q.Number, []byte(text))
}

func (o *office) answer(text string) {
	o.t.Helper()
	if err := o.tryAnswer(o.question(), text); err != nil {
		o.t.Fatal(err)
	}
}

// expectWithdrawn fails the test unless the manager has no question, and an answer to q is refused.
func (o *office) expectWithdrawn(q hawser.Waiting) {
	o.t.Helper()
	if found := o.questions(); len(found) > 0 {
		o.t.Errorf("the manager still has the questions %+v", found)
	}
	if err := o.tryAnswer(q, "yes"); !errors.Is(err, hawser.ErrRefused) || !strings.Contains(err.Error(), "withdrawn") {
		o.t.Errorf("a late answer returned %v, want a refusal that explains the withdrawal", err)
	}
}

func (o *office) expectClaim(name, phase, outcome string) *claim {
	o.t.Helper()
	c, err := claims.Load(o.t.Context(), o.Client(), name)
	if err != nil {
		o.t.Fatal(err)
	}
	if c.Phase != phase || c.Outcome != outcome {
		o.t.Fatalf("%s has the phase %q and the outcome %q, want %q and %q", name, c.Phase, c.Outcome, phase, outcome)
	}
	return c
}

// expectBooks fails the test unless the bank and the budget agree on the amount paid, and nothing is reserved.
func (o *office) expectBooks(paid int64) {
	o.t.Helper()
	if _, got := o.partners.totals(); got != paid {
		o.t.Errorf("the bank has paid %d cents, want %d", got, paid)
	}
	got, err := client.RestoreJSON[budget](o.t.Context(), o.Client().Agent(budgetName))
	if want := (budget{Free: funds - paid, Spent: paid}); err != nil || got != want {
		o.t.Errorf("the budget is %+v (%v), want %+v", got, err, want)
	}
}

func (o *office) expectReminders(want int) {
	o.t.Helper()
	if got, _ := o.partners.totals(); got != want {
		o.t.Errorf("got %d reminders, want %d", got, want)
	}
}
