// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// The tests in this file run correct programs, which deduplication and conflicts must not disturb.

// Claim: steps that pay the same amount, and neither take a message nor change their state, each pay, also if
// they are not saved one by one.
func TestStep_EqualStepsEachPay(t *testing.T) {
	for _, every := range []int{1, 7} {
		inMarket(t, "Run", func(_ *testing.T, m *market) {
			m.openShop()
			m.cfg.Every = every
			m.cfg.Participant.Prepare = nil
			var paid atomic.Int32
			m.run(m.c, "ada", func(ctx context.Context, turn *purseTurn) error {
				if paid.Load() == 100 {
					_, err := turn.Message(ctx)
					return err
				}
				defer paid.Add(1)
				_, err := client.TransactJSON(ctx, m.c, client.Txn{}, map[string]int{shop: 1})
				return err
			})
			eventually(m.t, "100 steps", func() bool { return paid.Load() == 100 })
			m.wantCredits(shop, 200)
		})
	}
}

// Claim: two equal transfers in one step both pay.
func TestStep_EqualTransfersEachPay(t *testing.T) {
	for name, twice := range map[string]func(context.Context, *market, *purseTurn) error{
		"in a row": func(ctx context.Context, m *market, _ *purseTurn) error {
			return errors.Join(m.pay(ctx, ada), m.pay(ctx, ada))
		},
		"at once": func(ctx context.Context, m *market, turn *purseTurn) error {
			return turn.Wait(ctx, func(ctx context.Context) error {
				other := make(chan error)
				go func() { other <- m.pay(ctx, ada) }()
				return errors.Join(m.pay(ctx, ada), <-other)
			})
		},
		"around a save": func(ctx context.Context, m *market, turn *purseTurn) error {
			first := m.pay(ctx, ada)
			_, err := turn.Save(ctx)
			return errors.Join(first, err, m.pay(ctx, ada))
		},
		"in two effects around an error": func(ctx context.Context, m *market, turn *purseTurn) error {
			if err := errors.Join(m.payInEffect(ctx, turn, "first"), m.failOnce()); err != nil {
				return err
			}
			return m.payInEffect(ctx, turn.Claim(), "second")
		},
		"in an effect with the step's context, and after it": func(ctx context.Context, m *market, turn *purseTurn) error {
			_, err := turn.Effect(ctx, "first", hawser.OnUnknownRetry, func(context.Context, string) ([]byte, error) { return nil, m.pay(ctx, ada) })
			if err := errors.Join(err, m.failOnce()); err != nil {
				return err
			}
			return m.pay(ctx, ada)
		},
		"in an effect without a function, and after it": func(ctx context.Context, m *market, turn *purseTurn) error {
			_, mayRun, err := turn.Claim().BeginEffect(ctx, "first", hawser.OnUnknownRetry)
			if mayRun {
				paid := m.pay(ctx, ada)
				_, err = turn.Claim().FinishEffect(ctx, "first", nil)
				err = errors.Join(paid, err)
			}
			if err := errors.Join(err, m.failOnce()); err != nil {
				return err
			}
			return m.pay(ctx, ada)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inMarket(t, "Serve", func(_ *testing.T, m *market) {
				m.buy(func(ctx context.Context, turn *purseTurn) error { return twice(ctx, m, turn) })
				m.wantCredits(ada, 40)
			})
		})
	}
}

// Claim: an order pays although the step of an equal order, whose message was dropped, has already paid.
func TestStep_PaysAfterADroppedMessage(t *testing.T) {
	inEachMarket(t, func(t *testing.T, m *market) {
		m.openShop()
		paid := make(chan error, 1)
		stop := m.run(m.c, "ada", m.handler(func(ctx context.Context, _ *purseTurn) error {
			paid <- m.pay(ctx, ada)
			<-ctx.Done()
			return ctx.Err()
		}))
		first := m.order(ada)
		m.must(nil, <-paid)
		stop()
		m.must(nil, m.c.Agent(ada).DropMessage(t.Context(), first.Number, client.Drop{Force: true}))
		m.buy(func(ctx context.Context, _ *purseTurn) error { return m.pay(ctx, ada) })
		m.wantCredits(ada, 40)
	})
}

// savedOrder is the step of "Pay from a step" in the manual, for one order. The balance records the payment.
// The step does not finish until mayFinish is set.
func (m *market) savedOrder(mayFinish *atomic.Bool) func(context.Context, *purseTurn) error {
	return func(ctx context.Context, turn *purseTurn) error {
		if turn.State.Orders == 0 {
			turn.State.Orders = 1
			if _, err := turn.Save(ctx); err != nil {
				return err
			}
		}
		if turn.State.Credits == 100 {
			if err := m.pay(ctx, turn.Name()); err != nil {
				return err
			}
		}
		if !mayFinish.Load() {
			return errRateLimit
		}
		_, err := turn.Message(ctx)
		return err
	}
}

// Claim: a saved order pays once through errors, and again after a rollback to a cut. A fork pays for itself.
func TestStep_SavedOrder(t *testing.T) {
	inMarket(t, "Run", func(t *testing.T, m *market) {
		ctx := t.Context()
		m.must(client.SaveJSON(ctx, m.c.Agent(ada), purse{Credits: 100, Orders: 1}, client.Overwrite()))
		m.must(m.c.Cut(ctx, "open", client.CutAgents(ada, shop)))
		m.must(m.c.Agent(ada).Fork(ctx, "eve/purse"))
		var mayFinish atomic.Bool
		play := func(prefix string, wantShop int) {
			mayFinish.Store(false)
			defer m.openShop()()
			defer m.run(m.c, prefix, m.savedOrder(&mayFinish))()
			time.Sleep(2 * time.Second)
			mayFinish.Store(true)
			time.Sleep(5 * time.Second)
			m.wantCredits(prefix+"/purse", 70)
			m.wantCredits(shop, wantShop)
		}
		play("ada", 130)
		m.must(m.c.RollbackTo(ctx, "open"))
		m.wantCredits(shop, 100)
		play("ada", 130)
		play("eve", 160)
	})
}

// Claim: a step that changes another field than Prepare is not repeated.
func TestStep_OtherFieldIsNoConflict(t *testing.T) {
	inEachMarket(t, func(_ *testing.T, m *market) {
		m.buy(func(ctx context.Context, turn *purseTurn) error {
			return turn.Wait(ctx, func(context.Context) error { return m.deposit(30) })
		})
		m.wantCredits(ada, 130)
		m.wantAttempts(1)
	})
}

// Claim: a step that gets a deposit while it waits for its message, and then subtracts a fee, is not repeated.
func TestStep_DepositWhileIdleIsNoConflict(t *testing.T) {
	inEachMarket(t, func(_ *testing.T, m *market) {
		m.run(m.c, "ada", m.handler(func(_ context.Context, turn *purseTurn) error {
			turn.State.Credits--
			return nil
		}))
		time.Sleep(5 * time.Second)
		m.must(nil, m.deposit(30))
		m.order(ada)
		m.awaitOrders(ada, 1)
		m.wantCredits(ada, 129)
		m.wantAttempts(1)
	})
}

// Claim: two agents that ask and pay each other inside waits do not block each other, also in the repeats after
// their conflicts.
func TestStep_PartnersDoNotBlockEachOther(t *testing.T) {
	inEachMarket(t, func(t *testing.T, m *market) {
		trade := func(partner string) func(context.Context, *purseTurn) error {
			return func(ctx context.Context, turn *purseTurn) error {
				request, err := turn.Message(ctx)
				if err != nil {
					return err
				}
				err = turn.Wait(ctx, func(ctx context.Context) error {
					if turn.Name() == ada {
						if _, err := turn.Ask(ctx, partner, []byte("pay me")); err != nil {
							return err
						}
					}
					_, err := client.TransactJSON(ctx, m.c, client.Txn{}, map[string]int{turn.Name(): -len(partner), partner: len(partner)})
					return err
				})
				turn.Answer(request, nil)
				turn.State.Credits--
				turn.State.Orders++
				return err
			}
		}
		m.run(m.c, "ada", trade(shop))
		m.run(m.c, "shop", trade(ada))
		time.Sleep(5 * time.Second)
		began := time.Now()
		for range 3 {
			m.order(ada)
		}
		m.awaitOrders(ada, 3)
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("three trades took %v", took)
		}
		m.wantCredits(ada, 100+3*(len(ada)-len(shop)-1))
		m.wantCredits(shop, 100+3*(len(shop)-len(ada)-1))
	})
}
