// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/history"
)

// ServedBank is [Bank] with accounts that sleep under [agent.Serve]. A worker with Commit claims an account
// for its vote, and the others vote in memory without a claim. Each account also pays from the steps of its timer.
type ServedBank struct{ Bank }

// ServedBankName is the name of the workload [ServedBank].
const ServedBankName = "served-bank"

// Prepare implements Workload.
func (b *ServedBank) Prepare(ctx context.Context, conn *client.Client) error {
	for i := range accounts {
		first := balance{Account: i, Balance: money}
		if _, err := client.SaveJSON(ctx, conn.Agent(b.account(i)), first, client.WakeAt(b.name, time.Time{})); err != nil {
			return err
		}
	}
	return keepAll(ctx, conn, b.name)
}

// Run implements Workload. A worker is replaced again and again by one with other settings, as in a deploy.
func (b *ServedBank) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	if id%3 != 1 {
		b.Bank.Run(ctx, id, conn, rng)
		return
	}
	pay := func(ctx context.Context, t *agent.Turn[balance]) error {
		own := rand.New(rand.NewPCG(rand.Uint64(), 1))
		b.transfer(ctx, id, conn, conn, t.State.Account, otherThan(t.State.Account, own), own)
		t.SleepFor(rand.N(5 * time.Second))
		return nil
	}
	for ; ctx.Err() == nil; pause(ctx, rng, 100*time.Millisecond) {
		s, lifetime := b.service(id, 1+rng.IntN(3)), 10*time.Second
		switch rng.IntN(5) {
		case 0:
			s.Config.Participant.Prepare, lifetime = nil, time.Second
		case 1, 2:
			s.Config.Participant = agent.Participant[balance]{Prepare: teller{bank: &b.Bank, id: id}.prepare, Commit: commitUnreliably}
		}
		serving, cancel := context.WithTimeout(ctx, time.Duration(rng.Int64N(int64(lifetime))))
		_ = agent.Serve(serving, conn, s, pay) // Finish reports permanent errors
		cancel()
	}
}

func commitUnreliably(context.Context, hawser.TxnID, uint64) error {
	if rand.N(12) == 0 {
		return errOnPurpose
	}
	return nil
}

func (b *ServedBank) service(id, concurrency int) agent.Service[balance] {
	cfg := agent.Config[balance]{TTL: 2 * time.Second, Grace: 50 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)}
	cfg.Participant.Prepare = teller{bank: &b.Bank, id: id, inMemory: true}.prepare
	return agent.Service[balance]{Prefix: b.name, Concurrency: concurrency, Config: cfg}
}

// Finish implements Finisher. It checks that a worker with one slot commits a new transfer of each account.
func (b *ServedBank) Finish(ctx context.Context, conn *client.Client) error {
	serving, stop := context.WithCancel(ctx)
	served := make(chan error, 1)
	go func() {
		served <- agent.Serve(serving, conn, b.service(Harness, 1), func(_ context.Context, t *agent.Turn[balance]) error {
			t.SleepFor(time.Hour)
			return nil
		})
	}()
	async.Sleep(ctx, transferTime) // the transfers and claims from the time of the faults expire
	var err error
	for i := 0; i < accounts && err == nil; i++ {
		err = b.checkAccount(ctx, conn, i)
	}
	stop()
	return errors.Join(err, <-served)
}

// checkAccount checks that an account commits a transfer within the default timeout, and has kept its timer.
func (b *ServedBank) checkAccount(ctx context.Context, conn *client.Client, i int) error {
	txn := client.Txn{ID: hawser.NewTxnID(conn.Namespace()).ID, Participants: []client.TxnTask{
		{Agent: b.account(i), Payload: []byte("0")}, {Agent: b.account((i + 1) % accounts), Payload: []byte("0")},
	}}
	if op := b.transact(ctx, Harness, conn, txn, DrainTime, false); op.Outcome != history.OK {
		return fmt.Errorf("a transfer after the faults has not committed: %s", op.Error)
	}
	head, err := conn.Agent(b.account(i)).Restore(ctx)
	if err != nil {
		return err
	}
	if head.Version.Labels[hawser.LabelWake] == "" {
		return fmt.Errorf("%s has lost its wake time", b.account(i))
	}
	return nil
}
