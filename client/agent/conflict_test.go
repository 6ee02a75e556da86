// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

// wantNoFailure checks that no runner has reported a failure or a stall.
func (m *market) wantNoFailure() {
	m.t.Helper()
	if len(m.failures) > 0 {
		m.t.Errorf("got the failure %v", <-m.failures)
	}
	if warnings := m.log.matches(`(WARN.*)`); len(warnings) > 0 {
		m.t.Errorf("got the warnings %q", warnings)
	}
}

// overwriteDeposit subtracts a fee from the balance before a wait. The first attempt gets 30 credits in that wait.
func (m *market) overwriteDeposit(ctx context.Context, turn *purseTurn) error {
	before := turn.State.Credits
	err := turn.Wait(ctx, func(context.Context) error {
		if m.attempts.Load() > 1 {
			return nil
		}
		return m.deposit(30)
	})
	turn.State.Credits = before - 1
	return err
}

// flood deposits one credit 20 times per second. stop returns the number of commits.
func (m *market) flood() (stop func() int) {
	var commits atomic.Int32
	var isOver atomic.Bool
	var deposits sync.WaitGroup
	deposits.Go(func() {
		for !isOver.Load() {
			deposits.Go(func() {
				if m.deposit(1) == nil {
					commits.Add(1)
				}
			})
			time.Sleep(50 * time.Millisecond)
		}
	})
	stop = func() int {
		isOver.Store(true)
		deposits.Wait()
		return int(commits.Load())
	}
	m.t.Cleanup(func() { stop() })
	return stop
}

// Claim: a step that overwrites a commit is repeated with its message, under the same claim and without a
// failure. The first attempt sends nothing.
func TestConflict_RepeatsTheStep(t *testing.T) {
	inEachMarket(t, func(t *testing.T, m *market) {
		fences := make(chan uint64, 2)
		m.run(m.c, "ada", m.handler(func(ctx context.Context, turn *purseTurn) error {
			fences <- turn.Claim().Fence().Token
			turn.Send(shop, []byte("receipt"))
			return m.overwriteDeposit(ctx, turn)
		}))
		m.order(ada)
		m.awaitOrders(ada, 1)
		m.wantCredits(ada, 129)
		m.wantAttempts(2)
		m.wantNoFailure()
		if first, second := <-fences, <-fences; first != second {
			t.Errorf("the repeat has the fence %d, want %d", second, first)
		}
		if got := waitingFor(t, m.c, shop); len(got) != 1 {
			t.Errorf("the shop has got %q, want one receipt", got)
		}
	})
}

// Claim: a step with a conflict saves nothing, whatever it does afterwards.
func TestConflict_CannotBeEscaped(t *testing.T) {
	for name, rest := range map[string]agent.Step[purse]{
		"a save whose error is ignored": func(ctx context.Context, turn *purseTurn) error {
			_, _ = turn.Save(ctx)
			return nil
		},
		"a save whose error is replaced": func(ctx context.Context, turn *purseTurn) error {
			if _, err := turn.Save(ctx); err != nil {
				return errors.New("cannot save")
			}
			return nil
		},
		"another wait": func(ctx context.Context, turn *purseTurn) error { return turn.Wait(ctx, think(time.Second)) },
	} {
		t.Run(name, func(t *testing.T) {
			inMarket(t, "Serve", func(_ *testing.T, m *market) {
				m.buy(func(ctx context.Context, turn *purseTurn) error {
					return errors.Join(m.overwriteDeposit(ctx, turn), rest(ctx, turn))
				})
				m.wantCredits(ada, 129)
				m.wantNoFailure()
			})
		})
	}
}

// Claim: a step that subtracts a fee after each of its own payments finishes in its second attempt, with exact
// books.
func TestConflict_WithOwnCommits(t *testing.T) {
	inEachMarket(t, func(_ *testing.T, m *market) {
		m.buy(func(ctx context.Context, turn *purseTurn) error {
			for range 20 {
				if err := m.pay(ctx, ada); err != nil {
					return err
				}
				turn.State.Credits--
			}
			return nil
		})
		m.wantCredits(ada, 100-20*31)
		m.wantAttempts(2)
		m.wantNoFailure()
	})
}

// payOrder moves 30 credits and the order's number from ada to the shop.
func (m *market) payOrder(ctx context.Context, order int) error {
	_, err := client.TransactJSON(ctx, m.c, client.Txn{}, map[string]int{ada: -30 - order, shop: 30 + order})
	return err
}

// Claim: a loop over saved orders, with a fee for each, finishes with exact books and without a backoff.
func TestConflict_WithOwnCommitsAndSaves(t *testing.T) {
	for _, savesFirst := range []bool{false, true} {
		inMarket(t, "Run", func(_ *testing.T, m *market) {
			m.openShop()
			m.run(m.c, "ada", func(ctx context.Context, turn *purseTurn) error {
				for turn.State.Orders < 3 {
					if savesFirst {
						if _, err := turn.Save(ctx); err != nil {
							return err
						}
					}
					if err := m.payOrder(ctx, turn.State.Orders); err != nil {
						return err
					}
					turn.State.Credits--
					turn.State.Orders++
					if _, err := turn.Save(ctx); err != nil {
						return err
					}
				}
				return agent.Done
			})
			m.awaitOrders(ada, 3)
			m.wantCredits(ada, 4)
			m.wantNoFailure()
		})
	}
}

// Claim: a loop that skips a payment which the state records continues through its conflicts.
func TestConflict_WithRecordedPayments(t *testing.T) {
	inMarket(t, "Run", func(_ *testing.T, m *market) {
		m.openShop()
		m.run(m.c, "ada", func(ctx context.Context, turn *purseTurn) error {
			for p := turn.State; p.Orders < 3; {
				if isPaid := p.Credits < 90-31*p.Orders; !isPaid {
					if err := m.payOrder(ctx, p.Orders); err != nil {
						return err
					}
				}
				p.Credits--
				p.Orders++
				if _, err := turn.Save(ctx); err != nil {
					return err
				}
			}
			return agent.Done
		})
		m.awaitOrders(ada, 3)
		m.wantCredits(ada, 4)
		m.wantNoFailure()
	})
}

// Claim: a repeat that skips both its payment and its fee causes a warning.
func TestConflict_WarnsOfASkippedPayment(t *testing.T) {
	inMarket(t, "Serve", func(t *testing.T, m *market) {
		m.buy(func(ctx context.Context, turn *purseTurn) error {
			if turn.State.Credits < 100 {
				return nil
			}
			err := m.pay(ctx, ada)
			turn.State.Credits--
			return err
		})
		if !m.log.has("did not reach a transaction", "field=/Credits") {
			t.Error("got no warning of the skipped commit")
		}
	})
}

// Claim: an endless step that takes a message, subtracts a fee, pays and saves has exact books.
func TestConflict_InALoopOverMessages(t *testing.T) {
	inEachMarket(t, func(_ *testing.T, m *market) {
		m.openShop()
		for range 3 {
			m.order(ada)
		}
		m.run(m.c, "ada", func(ctx context.Context, turn *purseTurn) error {
			for {
				if _, err := turn.Message(ctx); err != nil {
					return err
				}
				turn.State.Credits--
				if err := m.pay(ctx, ada); err != nil {
					return err
				}
				turn.State.Orders++
				if _, err := turn.Save(ctx); err != nil {
					return err
				}
			}
		})
		m.awaitOrders(ada, 3)
		m.wantCredits(ada, 7)
		m.wantNoFailure()
	})
}

// Claim: a repeat may skip the payment of a completed effect, and request a saved payment with an id again.
func TestConflict_AfterAPaymentThatCommitsOnce(t *testing.T) {
	for name, pay := range map[string]func(context.Context, *market, *purseTurn) error{
		"an effect": func(ctx context.Context, m *market, turn *purseTurn) error { return m.payInEffect(ctx, turn, "pay") },
		"an id and a save": func(ctx context.Context, m *market, turn *purseTurn) error {
			_, paid := client.TransactJSON(ctx, m.c, client.Txn{ID: "order-1"}, map[string]int{ada: -30, shop: 30})
			_, err := turn.Save(ctx)
			return errors.Join(paid, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inMarket(t, "Run", func(_ *testing.T, m *market) {
				m.openShop()
				m.run(m.c, "ada", func(ctx context.Context, turn *purseTurn) error {
					paid := pay(ctx, m, turn)
					turn.State.Credits--
					turn.State.Orders++
					return cmp.Or(paid, m.payOrder(ctx, 1), agent.Done)
				})
				m.awaitOrders(ada, 1)
				m.wantCredits(ada, 38)
				m.wantNoFailure()
			})
		})
	}
}

// Claim: a step that repeats a save, pays and then fails pays once, with or without a Participant.
func TestStep_RepeatedSaveKeepsTheCommits(t *testing.T) {
	for _, votes := range []bool{false, true} {
		inEachMarket(t, func(_ *testing.T, m *market) {
			m.openShop()
			if !votes {
				m.cfg.Participant.Prepare = nil
			}
			m.order(ada)
			m.run(m.c, "ada", func(ctx context.Context, turn *purseTurn) error {
				m.attempts.Add(1)
				turn.State.Credits = 1
				_, saved := turn.Save(ctx)
				err := errors.Join(saved, tip(ctx, m.c), m.failOnce())
				turn.State.Orders++
				return cmp.Or(err, agent.Done)
			})
			m.awaitOrders(ada, 1)
			m.wantAttempts(2)
			m.wantCredits(shop, 130)
		})
	}
}

// wantRefusal waits for the error of a transaction that would pay again.
func (m *market) wantRefusal() {
	m.t.Helper()
	select {
	case err := <-m.failures:
		if !errors.Is(err, hawser.ErrInvalid) || !strings.Contains(err.Error(), "/Credits") {
			m.t.Errorf("got %v, want ErrInvalid that names the field", err)
		}
	case <-time.After(time.Minute):
		m.t.Fatal("got no error")
	}
}

// Claim: a step whose repeat would pay again ends with an error, and has paid once.
func TestConflict_NeverPaysAgain(t *testing.T) {
	for name, pay := range map[string]func(context.Context, *market, *purseTurn) error{
		"a new id in each attempt": func(ctx context.Context, m *market, _ *purseTurn) error {
			_, err := client.TransactJSON(ctx, m.c, client.Txn{ID: fmt.Sprint(m.attempts.Load())}, map[string]int{ada: -30, shop: 30})
			return err
		},
		"a new effect in each attempt": func(ctx context.Context, m *market, turn *purseTurn) error {
			return m.payInEffect(ctx, turn, fmt.Sprint(m.attempts.Load()))
		},
		"a new state before each payment": func(ctx context.Context, m *market, turn *purseTurn) error {
			turn.State.Orders++
			_, err := turn.Save(ctx)
			return errors.Join(err, m.pay(ctx, ada))
		},
		"a save before the fee": func(ctx context.Context, m *market, turn *purseTurn) error {
			paid := m.pay(ctx, ada)
			_, err := turn.Save(ctx)
			return errors.Join(paid, err)
		},
		"a new payload, and a save before the fee": func(ctx context.Context, m *market, turn *purseTurn) error {
			paid := m.payOrder(ctx, int(m.attempts.Load())-1)
			_, err := turn.Save(ctx)
			return errors.Join(paid, err)
		},
		"a loop with a local counter": func(ctx context.Context, m *market, turn *purseTurn) error {
			for range 3 {
				if err := m.pay(ctx, ada); err != nil {
					return err
				}
				turn.State.Credits--
				if _, err := turn.Save(ctx); err != nil {
					return err
				}
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			inMarket(t, "Run", func(_ *testing.T, m *market) {
				m.openShop()
				m.run(m.c, "ada", func(ctx context.Context, turn *purseTurn) error {
					if m.attempts.Add(1) > 3 {
						return errors.New("too many attempts")
					}
					err := pay(ctx, m, turn)
					turn.State.Credits--
					return err
				})
				m.wantRefusal()
				m.wantCredits(shop, 130)
			})
		})
	}
}

// Claim: a step with a new payload in each attempt pays once, although a pool or a service retries it, and
// the served agent gets a deposit in between.
func TestConflict_NeverPaysAgainInARetry(t *testing.T) {
	inEachMarket(t, func(_ *testing.T, m *market) {
		m.openShop()
		m.run(m.c, "ada", m.handler(func(ctx context.Context, turn *purseTurn) error {
			err := m.payOrder(ctx, int(m.attempts.Load())-1)
			turn.State.Credits--
			return err
		}))
		m.order(ada)
		m.wantRefusal()
		if m.runner == "Serve" {
			m.must(nil, m.deposit(1))
		}
		if m.runner != "Run" {
			m.wantRefusal()
			m.wantRefusal()
		}
		m.wantCredits(shop, 130)
	})
}

// Claim: a worker forgets a conflict once another worker has completed the step.
func TestConflict_EndsWithAnotherWorkersSave(t *testing.T) {
	inMarket(t, "Serve", func(_ *testing.T, m *market) {
		m.openShop()
		m.run(m.c, "ada", m.handler(func(ctx context.Context, turn *purseTurn) error {
			err := m.payOrder(ctx, int(m.attempts.Load())-1)
			if turn.State.Orders == 0 {
				turn.State.Credits--
			}
			return err
		}))
		first := m.order(ada)
		m.wantRefusal()
		var other *client.Claim
		eventually(m.t, "the worker releases the agent", func() bool {
			other, _ = m.c.Agent(ada).Claim(m.t.Context())
			return other != nil
		})
		m.must(other.SaveJSON(m.t.Context(), purse{Orders: 1}, client.Consume(first.Number), client.Overwrite()))
		m.must(nil, other.Release(m.t.Context()))
		m.order(ada)
		m.awaitOrders(ada, 2)
	})
}

// Claim: the steps of a wallet that gets 20 commits per second finish, although they subtract a fee after a
// model call. A model call that is an effect is made once, and so are a payment and a question.
func TestConflict_BusyWalletFinishes(t *testing.T) {
	inEachMarket(t, func(t *testing.T, m *market) {
		m.run(m.c, "shop", func(ctx context.Context, turn *purseTurn) error {
			question, err := turn.Message(ctx)
			turn.Answer(question, nil)
			return err
		})
		var calls atomic.Int32
		m.run(m.c, "ada", m.handler(func(ctx context.Context, turn *purseTurn) error {
			id := fmt.Sprint(turn.State.Orders)
			err := turn.Wait(ctx, func(ctx context.Context) error {
				_, called := turn.Effect(ctx, id, hawser.OnUnknownRetry, func(ctx context.Context, _ string) ([]byte, error) {
					calls.Add(1)
					return nil, think(time.Second)(ctx)
				})
				time.Sleep(300 * time.Millisecond) // a call that is no effect
				_, asked := turn.Ask(ctx, shop, nil)
				return errors.Join(called, asked)
			})
			err = errors.Join(err, m.pay(ctx, ada))
			turn.State.Credits--
			return err
		}))
		stop := m.flood()
		m.order(ada)
		m.order(ada)
		m.awaitOrders(ada, 2)
		m.wantCredits(ada, 100+stop()-2*31)
		m.wantAttempts(4)
		m.wantNoFailure()
		if got := calls.Load(); got != 2 {
			t.Errorf("got %d calls of the model, want 2", got)
		}
	})
}

// Claim: a repeat withholds its votes for 5 s in all, and a second conflict causes a backoff but no failure.
func TestConflict_WithholdsVotesBriefly(t *testing.T) {
	inEachMarket(t, func(t *testing.T, m *market) {
		var waited time.Duration
		m.buy(func(ctx context.Context, turn *purseTurn) error {
			if m.attempts.Load() != 2 {
				return m.overwriteDeposit(ctx, turn)
			}
			began := time.Now()
			err := errors.Join(turn.Wait(ctx, think(3*time.Second)), turn.Wait(ctx, func(context.Context) error { return m.deposit(30) }))
			waited = time.Since(began)
			turn.State.Credits--
			return err
		})
		if waited < 5*time.Second || waited > 5500*time.Millisecond {
			t.Errorf("the repeat has voted after %v, want 5s", waited)
		}
		m.wantCredits(ada, 159)
		if got := len(m.events.of(agent.Stalled)); got != 1 {
			t.Errorf("got %d Stalled events, want 1", got)
		}
		if len(m.failures) > 0 {
			t.Errorf("got the failure %v", <-m.failures)
		}
	})
}

// Claim: a repeat votes at once while it waits for a message, an answer or a transaction.
func TestConflict_RepeatVotesForItsPartners(t *testing.T) {
	for name, wait := range map[string]func(context.Context, *market, *purseTurn) error{
		"a message": func(ctx context.Context, m *market, turn *purseTurn) error {
			if _, err := m.c.Send(ctx, shop, nil); err != nil {
				return err
			}
			_, err := turn.Message(ctx)
			return err
		},
		"an answer": func(ctx context.Context, _ *market, turn *purseTurn) error {
			return turn.Wait(ctx, func(ctx context.Context) error {
				_, err := turn.Ask(ctx, shop, nil)
				return err
			})
		},
		"an answer to the client": func(ctx context.Context, m *market, turn *purseTurn) error {
			return turn.Wait(ctx, func(ctx context.Context) error {
				_, err := m.c.Ask(ctx, shop, nil)
				return err
			})
		},
		"a transaction": func(ctx context.Context, m *market, _ *purseTurn) error { return m.pay(ctx, ada) },
		"a transaction that precedes the wait": func(ctx context.Context, m *market, turn *purseTurn) error {
			paid := make(chan error)
			go func() { paid <- m.pay(ctx, ada) }()
			time.Sleep(100 * time.Millisecond)
			return turn.Wait(ctx, func(context.Context) error { return <-paid })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inMarket(t, "Run", func(t *testing.T, m *market) {
				m.run(m.c, "shop", func(ctx context.Context, turn *purseTurn) error {
					request, err := turn.Message(ctx)
					if err != nil {
						return err
					}
					turn.Answer(request, nil)
					if name == "a message" {
						turn.Send(ada, nil)
					}
					return m.deposit(1)
				})
				m.run(m.c, "ada", m.handler(func(ctx context.Context, turn *purseTurn) error {
					if m.attempts.Load() == 1 {
						return m.overwriteDeposit(ctx, turn)
					}
					return wait(ctx, m, turn)
				}))
				began := time.Now()
				m.order(ada)
				m.awaitOrders(ada, 1)
				if took := time.Since(began); took > 2*time.Second {
					t.Errorf("the step took %v", took)
				}
				m.wantAttempts(2)
			})
		})
	}
}

// Claim: a step cannot erase an empty member that a commit has added to a set.
func TestConflict_InASet(t *testing.T) {
	type set = map[string]struct{}
	inMarket(t, "Run", func(t *testing.T, m *market) {
		cfg := agent.Config[set]{Name: "members", New: func() *set { return &set{} }}
		cfg.Participant.Prepare = func(_ context.Context, s *set, _ client.TxnRequest) (*set, error) {
			(*s)["paid"] = struct{}{}
			return s, nil
		}
		m.must(nil, agent.Run(t.Context(), m.c, cfg, func(ctx context.Context, turn *agent.Turn[set]) error {
			next := set{"step": {}}
			maps.Copy(next, *turn.State)
			err := transactWith(ctx, m.c, "members", "")
			*turn.State = next
			return cmp.Or(err, agent.Done)
		}))
		if got, err := client.RestoreJSON[set](t.Context(), m.c.Agent("members")); len(got) != 2 {
			t.Errorf("got %v (%v), want two members", got, err)
		}
	})
}
