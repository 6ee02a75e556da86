// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/history"
)

// bookkeeper holds the callbacks of one worker of a [Market]. The history is their external ledger: they
// record each request, and check.Books executes the requests in order.
type bookkeeper struct {
	market *Market
	id     int
	// isUnreliable makes some calls of Commit and Rollback fail.
	isUnreliable bool

	mu sync.Mutex
	// epochs holds the epoch of each account's current claim, if Prepare has run under that claim. The ledger
	// needs the epoch to reject the late Rollback of a paused worker.
	epochs map[string]uint64
}

// work runs one worker after another until ctx ends.
func (m *Market) work(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	for ; ctx.Err() == nil; pause(ctx, rng, 100*time.Millisecond) {
		serving, cancel := context.WithTimeout(ctx, time.Duration(rng.Int64N(int64(20*time.Second))))
		k := &bookkeeper{market: m, id: id, isUnreliable: rng.IntN(3) == 0}
		_ = k.serve(serving, conn) // Finish reports permanent errors
		cancel()
	}
}

// serve serves both groups of accounts until ctx ends.
func (k *bookkeeper) serve(ctx context.Context, conn *client.Client) error {
	k.epochs = map[string]uint64{}
	inMemory := make(chan error, 1)
	go func() {
		inMemory <- k.serveGroup(ctx, conn, memoryGroup, agent.Participant[balance]{Prepare: k.prepare})
	}()
	err := k.serveGroup(ctx, conn, storedGroup, agent.Participant[balance]{Prepare: k.prepare, Commit: k.commit, Rollback: k.rollback})
	return errors.Join(err, <-inMemory)
}

func (k *bookkeeper) serveGroup(ctx context.Context, conn *client.Client, group string, p agent.Participant[balance]) error {
	cfg := agent.Config[balance]{TTL: 2 * time.Second, Grace: 2 * slowVote, Participant: p, Logger: slog.New(slog.DiscardHandler)}
	cfg.OnEvent = func(e agent.Event) {
		if e.Kind == agent.Owned {
			k.setEpoch(e.Agent, 0)
		}
	}
	service := agent.Service[balance]{Prefix: k.market.name + "/" + group, Config: cfg}
	return agent.Serve(ctx, conn, service, func(ctx context.Context, t *agent.Turn[balance]) error {
		_, err := t.Message(ctx)
		return err
	})
}

func (k *bookkeeper) setEpoch(account string, epoch uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.epochs[account] = epoch
}

func (k *bookkeeper) epoch(account string) uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.epochs[account]
}

func (k *bookkeeper) prepare(ctx context.Context, now *balance, req client.TxnRequest) (*balance, error) {
	e, err := client.DecodeJSON[entry](req.Payload)
	if err != nil {
		return nil, client.VoteNo(err.Error())
	}
	isGuest := now.Account >= accounts
	if now.Account < hotAccounts || isGuest {
		async.Sleep(ctx, slowVote)
	}
	t := teller{bank: &k.market.Bank, id: k.id, inMemory: now.Account%2 == 1}
	if err := t.stage(now, req, e.Change); err != nil {
		return nil, err
	}
	if !t.inMemory {
		k.setEpoch(req.Agent, req.Prepared.Epoch)
		if err := k.request(ctx, req.ID, history.Op{Kind: history.Hold, To: req.Agent, Epoch: req.Prepared.Epoch, Sum: e.Change}); err != nil {
			return nil, err
		}
	}
	if deadline, _ := ctx.Deadline(); e.FailsUntil != 0 && time.Until(deadline) > e.FailsUntil {
		return nil, errOnPurpose
	}
	return now, nil
}

func (k *bookkeeper) commit(ctx context.Context, id hawser.TxnID, _ uint64) error {
	if k.isUnreliable && rand.N(12) == 0 {
		return errOnPurpose
	}
	return k.request(ctx, id, history.Op{Kind: history.Book})
}

func (k *bookkeeper) rollback(ctx context.Context, id hawser.TxnID) error {
	if k.isUnreliable && rand.N(12) == 0 {
		return errOnPurpose
	}
	account := client.AgentOf(ctx).Name
	return k.request(ctx, id, history.Op{Kind: history.Free, To: account, Epoch: k.epoch(account)})
}

// request sends op to the ledger, under the key that the reference prescribes.
func (k *bookkeeper) request(ctx context.Context, id hawser.TxnID, op history.Op) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	op.Client = k.id
	op.Agent = k.market.name + "/"
	op.Value = id.ID
	op.Key = fmt.Sprint(client.AgentOf(ctx), " ", id.ID, " ", client.AttemptOf(ctx))
	op.Outcome = history.OK
	k.market.recorder.Record(op)
	return nil
}
