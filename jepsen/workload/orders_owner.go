// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// serve owns an account for a while. It votes in the account's transactions, and meanwhile saves the
// account with the same handle.
func (o *Orders) serve(ctx context.Context, id int, a *client.Agent, rng *rand.Rand) {
	claim, err := a.Claim(ctx, client.TTL(2*time.Second))
	if err != nil {
		return
	}
	participant := client.Participant{Prepare: func(ctx context.Context, req client.TxnRequest) ([]byte, error) {
		loaded, err := loadAccount(ctx, a)
		if err != nil {
			return nil, err
		}
		next, err := preparePayment(ctx, &loaded, req)
		if err != nil {
			return nil, err
		}
		return json.Marshal(next)
	}}
	if rng.IntN(2) == 0 { // this owner must acknowledge decisions
		participant.Commit = func(context.Context, hawser.TxnID, uint64) error { return nil }
	}
	owning, stop := context.WithTimeout(ctx, time.Duration(2+rng.IntN(15))*time.Second)
	var saver sync.WaitGroup
	saver.Go(func() {
		for owning.Err() == nil {
			o.annotate(owning, id, claim, rng)
		}
	})
	_ = claim.Participate(owning, participant) // the next owner continues
	stop()
	saver.Wait()
	_ = release(ctx, claim) // on failure, the claim expires with its TTL
}

// run owns an account for a while under [agent.Run], which votes in memory. Each step saves a new note.
func (o *Orders) run(ctx context.Context, id int, conn *client.Client, name string, rng *rand.Rand) {
	ctx, stop := context.WithTimeout(ctx, time.Duration(2+rng.IntN(15))*time.Second)
	defer stop()
	cfg := agent.Config[check.Account]{Name: name, TTL: 2 * time.Second, Grace: 50 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)}
	cfg.Participant.Prepare = preparePayment
	_ = agent.Run(ctx, conn, cfg, func(ctx context.Context, t *agent.Turn[check.Account]) error { // the next owner continues
		err := waitInStep(ctx, t, rng, 400*time.Millisecond)
		if err != nil {
			return err
		}
		*t.State = check.Account{Balance: t.State.Balance, Note: fmt.Sprint("note-", o.recorder.Next())}
		op := history.Op{Client: id, Kind: history.Save, Agent: name, Value: t.State.Note}
		write(ctx, o.recorder, op, func(ctx context.Context) (saved hawser.Version, _ error) {
			saved, err = t.Save(ctx)
			return saved, err
		})
		return err
	})
}

// annotate loads an account, pauses, and saves the loaded balance with a new note. The save must fail if a
// payment has committed during the pause.
func (o *Orders) annotate(ctx context.Context, id int, claim *client.Claim, rng *rand.Rand) {
	loaded, err := loadAccount(ctx, claim.Agent())
	pause(ctx, rng, 400*time.Millisecond)
	if err != nil || ctx.Err() != nil {
		return
	}
	next := check.Account{Balance: loaded.Balance, Note: fmt.Sprint("note-", o.recorder.Next())}
	op := history.Op{Client: id, Kind: history.Save, Agent: claim.Agent().ID().Name, Value: next.Note}
	write(ctx, o.recorder, op, func(ctx context.Context) (hawser.Version, error) { return claim.SaveJSON(ctx, next) })
}

// preparePayment returns the state of an account after a payment.
func preparePayment(_ context.Context, loaded *check.Account, req client.TxnRequest) (*check.Account, error) {
	change, err := strconv.Atoi(string(req.Payload))
	if err != nil {
		return nil, err
	}
	if loaded.Balance+change < 0 {
		return nil, client.VoteNo("no funds")
	}
	return &check.Account{Balance: loaded.Balance + change, Order: req.ID.ID, Change: change}, nil
}

func loadAccount(ctx context.Context, a *client.Agent) (account check.Account, err error) {
	head, err := a.Restore(ctx)
	if err == nil {
		err = json.Unmarshal(head.State, &account)
	}
	return account, err
}
