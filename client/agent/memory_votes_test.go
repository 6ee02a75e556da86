// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/compat"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// open runs the agents under the prefixes, which only vote, and waits until they can.
func (m *market) open(prefixes ...string) {
	for _, prefix := range prefixes {
		m.run(m.c, prefix, func(ctx context.Context, t *purseTurn) error {
			_, err := t.Message(ctx)
			return err
		})
	}
	time.Sleep(time.Second)
}

func (m *market) transact(txn client.Txn, changes map[string]int) error {
	_, err := client.TransactJSON(m.t.Context(), m.c, txn, changes)
	return err
}

func refuseDebts(ctx context.Context, p *purse, req client.TxnRequest) (*purse, error) {
	p, err := addCredits(ctx, p, req)
	if p.Credits < 0 {
		return nil, client.VoteNo("no funds")
	}
	return p, err
}

// Claim: a transaction that waits for an absent buyer delays no other, and commits when that buyer returns,
// although its caller has died.
func TestVotes_AbsentBuyer(t *testing.T) {
	inEachMarket(t, func(t *testing.T, m *market) {
		m.must(client.SaveJSON(t.Context(), m.c.Agent("bob/purse"), purse{Credits: 100}))
		m.open("shop", "ada")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := client.TransactJSON(ctx, m.c, client.Txn{}, map[string]int{"bob/purse": -7, shop: 7})
		if _, isUnknown := errors.AsType[*hawser.UnknownTxnError](err); !isUnknown {
			t.Fatalf("got %v, want an unknown outcome", err)
		}
		began := time.Now()
		for range 20 {
			m.must(nil, m.transact(client.Txn{}, map[string]int{ada: -1, shop: 1}))
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("the other payments took %v of virtual time", took)
		}
		m.open("bob")
		m.wantCredits("bob/purse", 93)
		m.wantCredits(shop, 127)
	})
}

// Claim: a seller's steps continue while its only transaction waits for an absent buyer.
func TestVotes_StepsBesideAnAbsentBuyer(t *testing.T) {
	inEachMarket(t, func(t *testing.T, m *market) {
		m.must(client.SaveJSON(t.Context(), m.c.Agent("bob/purse"), purse{Credits: 100}))
		m.run(m.c, "shop", func(ctx context.Context, t *purseTurn) error {
			if _, err := t.Message(ctx); err != nil {
				return err
			}
			t.State.Credits += 1000
			return nil
		})
		time.Sleep(time.Second)
		paid := make(chan error, 1)
		go func() { paid <- m.transact(client.Txn{Timeout: time.Minute}, map[string]int{"bob/purse": -7, shop: 7}) }()
		time.Sleep(100 * time.Millisecond)
		post(t, m.c, shop, "step")
		time.Sleep(2 * time.Second)
		m.wantCredits(shop, 1100)
		m.open("bob")
		m.must(nil, <-paid)
		m.wantCredits(shop, 1107)
	})
}

// Claim: a no that rests on a vote that never commits does not abort its transaction.
func TestVotes_NoOnAVoidState(t *testing.T) {
	inEachMarket(t, func(t *testing.T, m *market) {
		m.must(client.SaveJSON(t.Context(), m.c.Agent("bob/purse"), purse{}))
		var refusals atomic.Int32
		m.cfg.Participant.Prepare = func(ctx context.Context, p *purse, req client.TxnRequest) (*purse, error) {
			if req.Agent == "bob/purse" {
				time.Sleep(30 * time.Millisecond)
				return nil, client.VoteNo("closed")
			}
			p, err := refuseDebts(ctx, p, req)
			if err != nil {
				refusals.Add(1)
			}
			return p, err
		}
		m.open("shop", "ada", "bob")
		var callers sync.WaitGroup
		for _, changes := range []map[string]int{{ada: -100, "bob/purse": 100}, {"bob/purse": 0}} { // with a line, bob is likely to agree
			callers.Go(func() {
				if err := m.transact(client.Txn{}, changes); !errors.Is(err, hawser.ErrTxnAborted) {
					t.Errorf("got %v, want an abort", err)
				}
			})
			time.Sleep(5 * time.Millisecond)
		}
		m.must(nil, m.transact(client.Txn{}, map[string]int{ada: -100, shop: 100}))
		callers.Wait()
		if refusals.Load() == 0 {
			t.Error("ada has not voted ahead")
		}
		m.wantCredits(ada, 0)
		m.wantCredits(shop, 200)
	})
}

// Claim: a write after a yes succeeds, and the transaction commits on top of it.
func TestVotes_WriteAfterAYes(t *testing.T) {
	inMarket(t, "Serve", func(t *testing.T, m *market) {
		m.cfg.Participant.Prepare = func(ctx context.Context, p *purse, req client.TxnRequest) (*purse, error) {
			if req.Agent == shop {
				time.Sleep(time.Second)
			}
			return addCredits(ctx, p, req)
		}
		m.open("shop", "ada")
		paid := make(chan error, 1)
		go func() { paid <- m.pay(t.Context(), ada) }()
		time.Sleep(500 * time.Millisecond)
		m.must(client.SaveJSON(t.Context(), m.c.Agent(ada), purse{Credits: 1000}, client.ExpectVersion(aged.Version(1))))
		m.must(nil, <-paid)
		m.wantCredits(ada, 970)
		m.wantCredits(shop, 130)
	})
}

// Claim: votes commit together whether they fit into a message, only into a command, or into neither.
func TestVotes_Large(t *testing.T) {
	for _, size := range []int{60 << 10, 150 << 10, 2 << 20} {
		withSleepers(t, func(t *testing.T, c *client.Client, s agent.Service[tally]) {
			s.Config.Participant.Prepare = func(_ context.Context, state *tally, _ client.TxnRequest) (*tally, error) {
				noise := make([]byte, size)
				_, _ = rand.Read(noise)
				state.Heard = []string{fmt.Sprintf("%x", noise)}
				state.N++
				return state, nil
			}
			serve(t, c, s, hear)
			time.Sleep(time.Second)
			var callers sync.WaitGroup
			for range 2 {
				callers.Go(func() {
					if err := transactAll(t.Context(), c, "", "chat/a", "chat/b"); err != nil {
						t.Errorf("%d bytes: %v", size, err)
					}
				})
			}
			callers.Wait()
			for _, name := range []string{"chat/a", "chat/b"} {
				if state, _ := head(t, c, name); state.N != 2 || len(state.Heard[0]) != 2*size {
					t.Errorf("%d bytes: %s has %d commits", size, name, state.N)
				}
			}
		})
	}
}

// Claim: a step's reference survives several commits that were prepared ahead, and that change other parts.
func TestVotes_AheadKeepsReferences(t *testing.T) {
	type shelf struct {
		Credits int
		Notes   map[string]int
	}
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		if _, err := client.SaveJSON(t.Context(), c.Agent("a"), shelf{Notes: map[string]int{"old": 1}}); err != nil {
			t.Fatal(err)
		}
		cfg := agent.Config[shelf]{Name: "a"}
		cfg.Participant.Prepare = func(_ context.Context, s *shelf, _ client.TxnRequest) (*shelf, error) {
			time.Sleep(time.Millisecond)
			s.Credits++
			return s, nil
		}
		attempts := 0
		err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[shelf]) error {
			attempts++
			notes := turn.State.Notes
			err := turn.Wait(ctx, func(context.Context) error {
				failures := make([]error, 10)
				var callers sync.WaitGroup
				for i := range failures {
					callers.Go(func() { failures[i] = transactAll(t.Context(), c, "", "a") }) //nolint:contextcheck // these are not the step's transactions
				}
				callers.Wait()
				return errors.Join(failures...)
			})
			if err != nil {
				return err
			}
			notes["new"] = 2
			return agent.Done
		})
		if err != nil {
			t.Fatal(err)
		}
		got, err := client.RestoreJSON[shelf](t.Context(), c.Agent("a"))
		if err != nil || got.Credits != 10 || len(got.Notes) != 2 || attempts != 1 {
			t.Errorf("got %+v (%v) after %d attempts, want 10 credits and two notes after one", got, err, attempts)
		}
	})
}

// payThrough lets four callers pay the shop while disturb runs, and checks that each order is paid once.
func payThrough(t *testing.T, runner string, nodes *hawsertest.Cluster, disturb func()) {
	t.Helper()
	m := &market{t: t, runner: runner, cluster: nodes, c: nodes.Client(), failures: make(chan error, 10)}
	m.cfg = agent.Config[purse]{Logger: m.log.logger(), Grace: time.Millisecond}
	m.cfg.Participant.Prepare = addCredits
	for _, name := range []string{ada, shop} {
		m.must(client.SaveJSON(t.Context(), m.c.Agent(name), purse{}))
	}
	m.open("shop", "ada")
	var isOver atomic.Bool
	var orders atomic.Int32
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			for !isOver.Load() {
				txn := client.Txn{ID: fmt.Sprint("order-", orders.Add(1)), Once: true, Timeout: time.Minute}
				if err := m.transact(txn, map[string]int{ada: -1, shop: 1}); err != nil {
					t.Error(err)
					return
				}
				time.Sleep(300 * time.Millisecond)
			}
		})
	}
	time.Sleep(time.Second)
	disturb()
	isOver.Store(true)
	callers.Wait()
	m.wantCredits(ada, -int(orders.Load()))
	m.wantCredits(shop, int(orders.Load()))
}

// Claim: each order is paid once although the leader dies, and the next one freezes.
func TestVotes_LeaderFails(t *testing.T) {
	testutil.Medium(t)
	for _, runner := range []string{"Run", "Serve"} {
		simtest.Run(t, func(t *testing.T) {
			nodes := simtest.StartCluster(t, 3, simtest.InMemory)
			payThrough(t, runner, nodes, func() {
				nodes.Restart(nodes.KillLeader())
				time.Sleep(3 * time.Second)
				nodes.FreezeLeader()
				time.Sleep(5 * time.Second)
				nodes.Mend()
			})
		})
	}
}

// Claim: voters store their votes while an upgrade is held, and continue when it is finished.
func TestVotes_DuringAnUpgrade(t *testing.T) {
	testutil.Medium(t)
	for _, runner := range []string{"Run", "Serve"} {
		simtest.Run(t, func(t *testing.T) {
			nodes := simtest.StartCluster(t, 1, func(cfg *cluster.Config) {
				cfg.DataDir, cfg.HoldUpgrade = compat.Data(t, "f45d2738"), cluster.HoldUntilFinished
			})
			payThrough(t, runner, nodes, func() {
				if _, err := nodes.Client().Cluster().FinishUpgrade(t.Context()); err != nil {
					t.Error(err)
				}
				time.Sleep(7 * time.Second)
			})
		})
	}
}

// Claim: of concurrent payments from one account, exactly those with funds commit.
func TestVotes_NoOverdraft(t *testing.T) {
	inEachMarket(t, func(t *testing.T, m *market) {
		m.cfg.Participant.Prepare = refuseDebts
		m.open("shop", "ada")
		results := make([]error, 32)
		var callers sync.WaitGroup
		for i := range results {
			callers.Go(func() { results[i] = m.pay(t.Context(), ada) })
		}
		callers.Wait()
		results = slices.DeleteFunc(results, func(err error) bool { return errors.Is(err, hawser.ErrTxnAborted) && !agent.IsTransient(err) })
		if len(results) != 3 || errors.Join(results...) != nil {
			t.Errorf("got %v beside the refusals, want three commits", results)
		}
		m.wantCredits(ada, 10)
		m.wantCredits(shop, 190)
	})
}
