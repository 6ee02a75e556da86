// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// maxOwnership limits the time after which the owner of a bank account is replaced.
const maxOwnership = 8 * time.Second

// teller votes for the accounts of a bank, and records its votes under the client ID id.
type teller struct {
	bank     *Bank
	id       int
	inMemory bool
}

// own runs one owner after another for every account. Each owner draws the form of its votes.
func (b *Bank) own(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	var owners sync.WaitGroup
	for i := range accounts {
		own := childRNG(rng)
		owners.Go(func() {
			for ctx.Err() == nil {
				owning, stop := context.WithTimeout(ctx, time.Duration(own.Int64N(int64(maxOwnership))))
				form := own.IntN(6)
				t := teller{bank: b, id: id, inMemory: form > 1}
				if form == 0 {
					t.participate(owning, conn.Agent(b.account(i)))
				} else {
					t.run(owning, conn, b.account(i), own)
				}
				stop()
				async.Sleep(ctx, 10*time.Millisecond)
			}
		})
	}
	owners.Wait()
}

// participate owns an account without a runner, until ctx ends or the claim is lost.
func (t teller) participate(ctx context.Context, a *client.Agent) {
	own, err := a.Claim(ctx, client.TTL(time.Second))
	if err != nil {
		return
	}
	_ = own.Participate(ctx, client.Participant{Prepare: func(ctx context.Context, req client.TxnRequest) ([]byte, error) {
		head, err := a.Restore(ctx)
		if err != nil {
			return nil, err
		}
		var now balance
		if err := json.Unmarshal(head.State, &now); err != nil {
			return nil, err
		}
		req.Head = head.Version.Number
		if _, err := t.prepare(ctx, &now, req); err != nil {
			return nil, err
		}
		return json.Marshal(now)
	}})
	_ = release(ctx, own) // on failure, the claim expires with its TTL
}

// run owns an account under [agent.Run] until ctx ends. Its steps save between the votes, and half of them have
// unsaved changes while the account votes.
func (t teller) run(ctx context.Context, conn *client.Client, name string, rng *rand.Rand) {
	cfg := agent.Config[balance]{Name: name, TTL: 2 * time.Second, Grace: 50 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)}
	cfg.Participant.Prepare = t.prepare
	if !t.inMemory {
		cfg.Participant.Commit = commitUnreliably
	}
	_ = agent.Run(ctx, conn, cfg, func(ctx context.Context, turn *agent.Turn[balance]) error { // the next owner continues
		turn.State.Steps += rng.IntN(2)
		if err := waitInStep(ctx, turn, rng, 400*time.Millisecond); err != nil {
			return err
		}
		turn.State.Steps++
		return nil
	})
}

// waitInStep is [pause] for a step whose agent votes meanwhile.
func waitInStep[S any](ctx context.Context, turn *agent.Turn[S], rng *rand.Rand, most time.Duration) error {
	return turn.Wait(ctx, func(ctx context.Context) error {
		pause(ctx, rng, most)
		return ctx.Err()
	})
}

// prepare applies a transfer whose payload is the account's change.
func (t teller) prepare(_ context.Context, now *balance, req client.TxnRequest) (*balance, error) {
	change, err := client.DecodeJSON[int](req.Payload)
	if err != nil {
		return nil, client.VoteNo(err.Error())
	}
	return now, t.stage(now, req, change)
}

// stage applies a change to now, and records the vote.
func (t teller) stage(now *balance, req client.TxnRequest, change int) error {
	vote := history.Op{
		Client: t.id, Kind: history.Vote, Agent: t.bank.account(now.Account), Value: req.ID.ID, Attempt: req.Attempt,
		Number: req.Head, Base: now.hash(), Sum: change, InMemory: t.inMemory, Outcome: history.Failed,
	}
	if now.Balance+change < 0 {
		t.bank.recorder.Record(vote)
		return client.VoteNo(check.NoFunds)
	}
	now.Balance += change
	now.Txn = req.ID.ID
	now.Attempt = req.Attempt
	now.Read = req.Head
	vote.Key = now.hash()
	vote.Outcome = history.OK
	t.bank.recorder.Record(vote)
	return nil
}

// hash returns the SHA-256 of a version with this state.
func (b *balance) hash() string {
	state, _ := json.Marshal(b) //nolint:errchkjson // a balance has only integers and a string
	return hawser.Hash(sha256.Sum256(state)).String()
}
