// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package year

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

const (
	goTill     = "crew/go"
	pythonTill = "crew/python"
	// diary is an agent that saves often enough for the default policy to prune it.
	diary            = "diary"
	notesPerCustomer = 64
	claimTTL         = 30 * time.Second
)

// till is the state of a shop's long-lived agent. Payments change the credits, and messages the tips.
type till struct {
	Credits  int `json:"credits"`
	Payments int `json:"payments"`
	Tips     int `json:"tips"`
	Messages int `json:"messages"`
}

// goShop is the Go counterpart of shop.py. It keeps one client for the whole test.
type goShop struct{ db *client.Client }

func startGoShop(t *testing.T, c *cluster) shop {
	t.Helper()
	s := goShop{c.dial(t)}
	for _, name := range []string{goTill, pythonTill} {
		_, err := client.SaveJSON(t.Context(), s.db.Agent(name), till{})
		cmdtest.NoError(t, err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		err := s.runTill(t.Context())
		for errors.Is(err, hawser.ErrWrongCluster) { // on 127.0.0.1, Run waits only 15 s for a restore
			err = s.runTill(t.Context())
		}
		if t.Context().Err() == nil {
			t.Errorf("%s has stopped: %v", goTill, err)
		}
	})
	t.Cleanup(running.Wait)
	return s.work
}

func (s goShop) runTill(ctx context.Context) error {
	cfg := agent.Config[till]{Name: goTill, TTL: claimTTL}
	cfg.Participant.Prepare = func(_ context.Context, state *till, req client.TxnRequest) (*till, error) {
		amount, err := client.DecodeJSON[int](req.Payload)
		if err != nil {
			return nil, err
		}
		state.Credits += amount
		state.Payments++
		return state, nil
	}
	return agent.Run(ctx, s.db, cfg, func(ctx context.Context, turn *agent.Turn[till]) error {
		message, err := turn.Message(ctx)
		if err != nil {
			return err
		}
		tip, err := client.DecodeJSON[int](message.Payload)
		if err != nil {
			return err
		}
		turn.State.Tips += tip
		turn.State.Messages++
		return nil
	})
}

// work runs all tasks at once, each for every customer of the round. Customers are numbered from 1.
func (s goShop) work(ctx context.Context, round int) error {
	tasks := []func(context.Context, int) error{s.lookUp, s.openCart, s.closeCart, s.pay, s.tip, s.chat, s.takeNotes}
	failures := make([]error, len(tasks))
	var running sync.WaitGroup
	for i, task := range tasks {
		running.Go(func() {
			last := *customers * round
			for customer := last - *customers + 1; customer <= last; customer++ {
				if err := task(ctx, customer); err != nil {
					failures[i] = fmt.Errorf("customer %d in Go: %w", customer, err)
				}
			}
		})
	}
	running.Wait()
	return errors.Join(failures...)
}

// lookUp checks that the customer is not banned.
func (s goShop) lookUp(ctx context.Context, customer int) error {
	a, err := s.db.Agent(fmt.Sprint("banned/", customer)).Show(ctx)
	if errors.Is(err, hawser.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("%s exists, although it was never saved", a.ID)
}

func (s goShop) openCart(ctx context.Context, customer int) error {
	cart := s.db.Agent(fmt.Sprint("carts/go/", customer))
	_, err := client.SaveJSON(ctx, cart, customer, client.Tags(fmt.Sprint("customer=", customer)))
	return err
}

// closeCart empties and deletes a cart of the previous round.
func (s goShop) closeCart(ctx context.Context, customer int) error {
	earlier := customer - *customers
	if earlier < 1 {
		return nil
	}
	cart := s.db.Agent(fmt.Sprint("carts/go/", earlier))
	got, err := client.RestoreJSON[int](ctx, cart)
	if err != nil {
		return err
	}
	if got != earlier {
		return fmt.Errorf("%s contains %d, want %d", cart.ID(), got, earlier)
	}
	if _, err := client.SaveJSON(ctx, cart, 0); err != nil {
		return err
	}
	return cart.Delete(ctx)
}

// pay pays the customer's number to the other shop. As the manual advises, it repeats a transaction
// that has timed out or has an unknown outcome.
func (s goShop) pay(ctx context.Context, customer int) error {
	txn := client.Txn{ID: fmt.Sprint("go-", customer), Once: true, Timeout: time.Minute}
	for {
		_, err := client.TransactJSON(ctx, s.db, txn, map[string]int{goTill: -customer, pythonTill: customer})
		mayRepeat := errors.Is(err, hawser.ErrTxnAborted) || errors.Is(err, hawser.ErrOutcomeUnknown)
		if !mayRepeat || ctx.Err() != nil {
			return err
		}
	}
}

func (s goShop) tip(ctx context.Context, customer int) error {
	_, err := client.SendJSON(ctx, s.db, pythonTill, customer)
	return err
}

// chat runs an agent that streams, records an effect and sends a tip. Retention removes the agent.
func (s goShop) chat(ctx context.Context, customer int) error {
	cfg := agent.Config[int]{Name: fmt.Sprint("threads/go/", customer), TTL: claimTTL, Once: true}
	return agent.Run(ctx, s.db, cfg, func(ctx context.Context, turn *agent.Turn[int]) error {
		if err := turn.Stream(ctx, "hello"); err != nil {
			return err
		}
		mail := func(context.Context, string) ([]byte, error) { return []byte("sent"), nil }
		if _, err := turn.Effect(ctx, "mail", hawser.OnUnknownRetry, mail); err != nil {
			return err
		}
		if err := turn.SendJSON(pythonTill, customer); err != nil {
			return err
		}
		return agent.Done
	})
}

// takeNotes changes the diary one line at a time, so that most versions are deltas.
func (s goShop) takeNotes(ctx context.Context, customer int) error {
	a := s.db.Agent(diary)
	notes, err := client.RestoreJSON[[notesPerCustomer]string](ctx, a)
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return err
	}
	note := func(customer, line int) string {
		return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, customer, line)))
	}
	for i := range notes {
		if want := note(customer-1, i); customer > 1 && notes[i] != want {
			return fmt.Errorf("line %d of the diary is %q, want %q", i, notes[i], want)
		}
		notes[i] = note(customer, i)
		if _, err := client.SaveJSON(ctx, a, notes); err != nil {
			return err
		}
	}
	return nil
}
