// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// purse is the state of an agent in a [market]. A transaction changes only Credits.
type purse struct{ Credits, Orders int }

type purseTurn = agent.Turn[purse]

// The agents of a market. Each begins with 100 credits.
const (
	ada  = "ada/purse"
	shop = "shop/purse"
)

var errRateLimit = errors.New("the model: HTTP 429")

// market runs paying agents under one kind of runner, in virtual time.
type market struct {
	t       *testing.T
	runner  string
	cluster *hawsertest.Cluster
	c       *client.Client
	// cfg applies to the agents that start afterwards.
	cfg    agent.Config[purse]
	events seen
	log    logLines
	// deposit gives ada credits from outside of any step, and waits for the decision.
	deposit func(credits int) error
	// attempts counts the attempts of ada's steps that have taken a message.
	attempts atomic.Int32
	// failures receives the first errors that a runner reports.
	failures chan error
}

// inEachMarket runs a test under Run, RunPool and Serve.
func inEachMarket(t *testing.T, test func(t *testing.T, m *market)) {
	t.Helper()
	for _, runner := range []string{"Run", "RunPool", "Serve"} {
		t.Run(runner, func(t *testing.T) { inMarket(t, runner, test) })
	}
}

func inMarket(t *testing.T, runner string, test func(t *testing.T, m *market)) {
	t.Helper()
	simtest.Run(t, func(t *testing.T) {
		m := &market{t: t, runner: runner, cluster: simtest.StartCluster(t, 1, simtest.InMemory), failures: make(chan error, 10)}
		m.c = m.cluster.Client()
		m.deposit = func(credits int) error {
			return onGoroutine(func() error {
				_, err := client.TransactJSON(t.Context(), m.c, client.Txn{}, map[string]int{ada: credits})
				return err
			})
		}
		m.cfg = agent.Config[purse]{OnEvent: m.events.note, Logger: m.log.logger(), Grace: time.Millisecond}
		m.cfg.Participant.Prepare = addCredits
		for _, name := range []string{ada, shop} {
			m.must(client.SaveJSON(t.Context(), m.c.Agent(name), purse{Credits: 100}))
		}
		test(t, m)
	})
}

func addCredits(_ context.Context, p *purse, req client.TxnRequest) (*purse, error) {
	change, err := client.DecodeJSON[int](req.Payload)
	p.Credits += change
	return p, err
}

func (m *market) must(_ any, err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *market) fail(_ string, err error) {
	if err == nil {
		return
	}
	select {
	case m.failures <- err:
	default:
	}
}

// run runs the agents under a prefix until stop is called or the test ends. Run runs only the prefix's purse.
func (m *market) run(c *client.Client, prefix string, step agent.Step[purse]) (stop func()) {
	ctx, cancel := context.WithCancel(m.t.Context())
	cfg := m.cfg
	var running sync.WaitGroup
	running.Go(func() {
		switch m.runner {
		case "Run":
			cfg.Name = prefix + "/purse"
			m.fail("", agent.Run(ctx, c, cfg, step))
		case "RunPool":
			m.fail("", agent.RunPool(ctx, c, agent.Pool[purse]{
				Prefix: prefix, Logger: slog.New(slog.DiscardHandler), OnError: m.fail,
				New: func(string) (agent.Config[purse], agent.Step[purse]) { return cfg, step },
			}))
		default:
			m.fail("", agent.Serve(ctx, c, agent.Service[purse]{Prefix: prefix, Config: cfg, OnError: m.fail}, step))
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	m.t.Cleanup(stop)
	return stop
}

// openShop runs the shop, which only votes.
func (m *market) openShop() (stop func()) {
	return m.run(m.c, "shop", func(ctx context.Context, t *purseTurn) error {
		_, err := t.Message(ctx)
		return err
	})
}

// handler returns a step that takes a message, calls handle, and counts the order.
func (m *market) handler(handle agent.Step[purse]) agent.Step[purse] {
	return func(ctx context.Context, t *purseTurn) error {
		if _, err := t.Message(ctx); err != nil {
			return err
		}
		m.attempts.Add(1)
		if err := handle(ctx, t); err != nil {
			return err
		}
		t.State.Orders++
		return nil
	}
}

// order sends a message to an agent.
func (m *market) order(to string) hawser.Message {
	m.t.Helper()
	sent, err := m.c.Send(m.t.Context(), to, []byte("buy"))
	m.must(sent, err)
	return sent
}

// buy starts the shop and ada, and waits until ada has handled one order.
func (m *market) buy(handle agent.Step[purse]) {
	m.t.Helper()
	m.openShop()
	m.run(m.c, "ada", m.handler(handle))
	m.order(ada)
	m.awaitOrders(ada, 1)
}

// pay moves 30 credits from an agent to the shop.
func (m *market) pay(ctx context.Context, from string) error {
	_, err := client.TransactJSON(ctx, m.c, client.Txn{}, map[string]int{from: -30, shop: 30})
	return err
}

// payInEffect is like pay for ada, within an effect.
func (m *market) payInEffect(ctx context.Context, of client.EffectRunner, id string) error {
	_, err := client.EffectJSON(ctx, of, id, hawser.OnUnknownRetry, func(ctx context.Context, _ string) (bool, error) {
		return true, m.pay(ctx, ada)
	})
	return err
}

// failOnce returns a transient error in the first attempt of ada's step.
func (m *market) failOnce() error {
	if m.attempts.Load() == 1 {
		return errRateLimit
	}
	return nil
}

// purseOf returns an agent's saved state.
func (m *market) purseOf(name string) purse {
	m.t.Helper()
	p, err := client.RestoreJSON[purse](m.t.Context(), m.c.Agent(name))
	m.must(p, err)
	return p
}

func (m *market) awaitOrders(name string, n int) {
	m.t.Helper()
	eventually(m.t, "the orders are handled", func() bool {
		time.Sleep(100 * time.Millisecond)
		return m.purseOf(name).Orders >= n
	})
}

func (m *market) wantCredits(name string, want int) {
	m.t.Helper()
	if got := m.purseOf(name).Credits; got != want {
		m.t.Errorf("%s has %d credits, want %d", name, got, want)
	}
}

func (m *market) wantAttempts(want int32) {
	m.t.Helper()
	if got := m.attempts.Load(); got != want {
		m.t.Errorf("got %d attempts, want %d", got, want)
	}
}

func onGoroutine(f func() error) error {
	done := make(chan error)
	go func() { done <- f() }()
	return <-done
}

// think simulates a call of a model.
func think(d time.Duration) func(context.Context) error {
	return func(context.Context) error {
		time.Sleep(d)
		return nil
	}
}
