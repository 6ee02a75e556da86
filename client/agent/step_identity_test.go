// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a step that pays and then fails pays once, and its repeat gets the first commit. The next order pays.
func TestStep_RepeatGetsTheFirstCommit(t *testing.T) {
	inEachMarket(t, func(t *testing.T, m *market) {
		infos := make(chan hawser.TxnInfo, 3)
		m.buy(func(ctx context.Context, _ *purseTurn) error {
			tasks := []client.TxnTask{{Agent: ada, Payload: []byte("-30")}, {Agent: shop, Payload: []byte("30")}}
			if m.attempts.Load() == 2 {
				slices.Reverse(tasks)
			}
			info, err := m.c.Transact(ctx, client.Txn{Participants: tasks})
			infos <- info
			return errors.Join(err, m.failOnce())
		})
		m.wantCredits(ada, 70)
		first, second := <-infos, <-infos
		if first.Repeated || !second.Repeated || first.ID != second.ID {
			t.Errorf("got %+v and then %+v, want the first commit again, as repeated", first, second)
		}
		m.order(ada)
		m.awaitOrders(ada, 2)
		m.wantCredits(ada, 40)
	})
}

// tip gives the shop 30 credits through a client, without the step's own agent.
func tip(ctx context.Context, c *client.Client) error {
	_, err := client.TransactJSON(ctx, c, client.Txn{}, map[string]int{shop: 30})
	return err
}

// Claim: every way in which a step can request a transaction commits once, also without a Participant.
func TestStep_CommitsOnce(t *testing.T) {
	for name, request := range map[string]func(context.Context, *market, *purseTurn) error{
		"with another context": func(_ context.Context, m *market, _ *purseTurn) error {
			return tip(m.t.Context(), m.c) //nolint:contextcheck // the outer context is under test
		},
		"on another goroutine": func(ctx context.Context, m *market, _ *purseTurn) error {
			return onGoroutine(func() error { return tip(ctx, m.c) })
		},
		"through another client": func(ctx context.Context, m *market, _ *purseTurn) error {
			return tip(ctx, dial(m.t, m.cluster))
		},
		"in an effect that fails": func(ctx context.Context, m *market, turn *purseTurn) error {
			run := func(ctx context.Context, _ string) ([]byte, error) {
				return nil, errors.Join(onGoroutine(func() error { return tip(ctx, m.c) }), m.failOnce())
			}
			_, _ = turn.Effect(ctx, "tip", hawser.OnUnknownRetry, run) // the step's own retry must find the commit too
			_, err := turn.Effect(ctx, "tip", hawser.OnUnknownRetry, run)
			return err
		},
		"before a direct save": func(ctx context.Context, m *market, turn *purseTurn) error {
			paid := tip(ctx, m.c)
			_, err := turn.Claim().SaveJSON(ctx, turn.State)
			return errors.Join(paid, err)
		},
		"after an abort": func(ctx context.Context, m *market, _ *purseTurn) error {
			if m.attempts.Load() == 1 {
				refuse := func(context.Context, hawser.TxnInfo) error { return errors.New("not yet") }
				_, _ = client.TransactJSON(ctx, m.c, client.Txn{Decide: refuse}, map[string]int{shop: 30})
			}
			return tip(ctx, m.c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inMarket(t, "Serve", func(_ *testing.T, m *market) {
				m.openShop()
				m.cfg.Participant.Prepare = nil
				m.run(m.c, "ada", m.handler(func(ctx context.Context, turn *purseTurn) error {
					return errors.Join(request(ctx, m, turn), m.failOnce())
				}))
				m.order(ada)
				m.awaitOrders(ada, 1)
				m.wantAttempts(2)
				m.wantCredits(shop, 130)
			})
		})
	}
}

// Claim: the next owner gets the commit of a new agent whose owner died in its first step, even if the
// transaction is in another namespace.
func TestStep_NextOwnerGetsTheCommit(t *testing.T) {
	inMarket(t, "Run", func(t *testing.T, m *market) {
		m.openShop()
		m.cfg.Participant.Prepare = nil
		paid := make(chan error)
		own := func(c *client.Client) {
			elsewhere, err := c.As("elsewhere", "")
			m.must(elsewhere, err)
			m.run(elsewhere, "new", func(ctx context.Context, _ *purseTurn) error {
				paid <- tip(ctx, c)
				<-ctx.Done()
				return ctx.Err()
			})
			m.must(nil, <-paid)
		}
		first, cut := dialUntilCut(t, m.cluster)
		own(first)
		cut()
		own(m.c)
		m.wantCredits(shop, 130)
	})
}

// Claim: a transaction in another cluster, in a callback of a vote, or after the end of a step is an ordinary
// transaction, even with the step's context.
func TestStep_OtherTransactionsAreOrdinary(t *testing.T) {
	inMarket(t, "Run", func(t *testing.T, m *market) {
		abroad := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		m.must(client.SaveJSON(t.Context(), abroad.Agent(shop), purse{}))
		m.run(abroad, "shop", m.handler(nil))
		var stepCtx context.Context
		m.cfg.Participant.Prepare = func(ctx context.Context, p *purse, req client.TxnRequest) (*purse, error) {
			if req.Agent != ada {
				return addCredits(ctx, p, req)
			}
			return p, tip(stepCtx, m.c)
		}
		m.buy(func(ctx context.Context, turn *purseTurn) error {
			stepCtx = context.WithoutCancel(ctx) //nolint:fatcontext // the context must outlive the step
			voted := turn.Wait(ctx, func(context.Context) error { return m.deposit(0) })
			return errors.Join(voted, tip(ctx, abroad), m.failOnce())
		})
		m.wantCredits(shop, 160)
		if got, err := client.RestoreJSON[purse](t.Context(), abroad.Agent(shop)); got.Credits != 60 {
			t.Errorf("the other cluster's shop has %+v (%v), want 60 credits", got, err)
		}
		m.must(nil, tip(stepCtx, m.c))
		m.wantCredits(shop, 190)
	})
}

// Claim: a transaction that a step's goroutine requests as the step ends is not lost, and does not hide the
// next step's equal transaction.
func TestStep_TransactionAtItsEnd(t *testing.T) {
	inEachMarket(t, func(_ *testing.T, m *market) {
		const orders = 10
		tipped := make(chan error, orders)
		m.run(m.c, "ada", m.handler(func(ctx context.Context, turn *purseTurn) error {
			go func() { tipped <- tip(context.WithoutCancel(ctx), m.c) }()
			if turn.State.Orders%2 == 0 {
				time.Sleep(10 * time.Millisecond) // lets the transaction begin
			}
			return nil
		}))
		for i := range orders {
			m.order(ada)
			m.awaitOrders(ada, i+1)
		}
		m.openShop()
		for range orders {
			m.must(nil, <-tipped)
		}
		m.wantCredits(shop, 100+30*orders)
	})
}

// Claim: a goroutine that outlives a failed attempt cannot pay in addition to the repeat.
func TestStep_RefusesALeftover(t *testing.T) {
	inMarket(t, "Run", func(t *testing.T, m *market) {
		contexts := make(chan context.Context, 2)
		m.buy(func(ctx context.Context, _ *purseTurn) error {
			contexts <- context.WithoutCancel(ctx)
			return errors.Join(m.pay(ctx, ada), m.failOnce())
		})
		if err := m.pay(<-contexts, ada); !errors.Is(err, hawser.ErrInvalid) {
			t.Errorf("got %v, want ErrInvalid", err)
		}
		m.wantCredits(ada, 70)
	})
}

// Claim: a step whose transaction is aborted by a rollback to a cut is repeated, and pays once.
func TestStep_ContinuesAfterARollbackToACut(t *testing.T) {
	inMarket(t, "Run", func(t *testing.T, m *market) {
		m.order(ada)
		m.must(m.c.Cut(t.Context(), "ordered", client.CutAgents(ada, shop)))
		m.cfg.Participant.Prepare = nil // a participant would notice the end of its claim by itself
		m.run(m.c, "ada", m.handler(func(ctx context.Context, _ *purseTurn) error { return tip(ctx, m.c) }))
		time.Sleep(2500 * time.Millisecond) // the transaction waits for the shop
		m.must(m.c.RollbackTo(t.Context(), "ordered"))
		m.cfg.Participant.Prepare = addCredits
		m.openShop()
		m.awaitOrders(ada, 1)
		m.wantCredits(shop, 130)
	})
}

// Claim: a repeat that skips a commit with an id causes a warning in the agent's health, which stays healthy.
func TestStep_WarnsOfASkippedCommit(t *testing.T) {
	inMarket(t, "Run", func(t *testing.T, m *market) {
		m.buy(func(ctx context.Context, _ *purseTurn) error {
			if m.attempts.Load() > 1 {
				return nil
			}
			_, err := client.TransactJSON(ctx, m.c, client.Txn{ID: "order-17"}, map[string]int{ada: -30, shop: 30})
			return errors.Join(err, errRateLimit)
		})
		time.Sleep(time.Second)
		all := agent.Running()
		got := all[slices.IndexFunc(all, func(s agent.Status) bool { return s.Agent == ada })]
		if got.Problem != "" {
			t.Errorf("got the problem %q, want none", got.Problem)
		}
		if len(got.Warnings) != 1 || !strings.Contains(got.Warnings[0], "order-17") {
			t.Errorf("got the warnings %q, want one about order-17", got.Warnings)
		}
	})
}
