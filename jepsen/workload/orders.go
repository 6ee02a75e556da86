// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Orders is a workload that pays each order with a transaction that commits at most once. All clients
// receive the same orders, repeatedly, as from a queue that delivers a job again after a worker's death.
// The clients also own the accounts, and save them while they take part in the transactions. Half of the
// owners store their votes, and the others vote in memory.
//
// The workload has its own namespace, and so its own transaction log.
type Orders struct {
	recorder *history.Recorder
	site     Site

	mu      sync.Mutex // guards ledgers
	ledgers []check.Ledger
}

const (
	// orderInterval is the time between two new orders. The history's clock numbers the orders, so that
	// separate processes agree on them.
	orderInterval = 300 * time.Millisecond
	// orderTime is the shortest timeout of a payment.
	orderTime = time.Second
)

// Name implements Workload.
func (*Orders) Name() string { return "orders" }

// inNamespace returns a client for the workload's namespace.
func (o *Orders) inNamespace(conn *client.Client) (*client.Client, error) {
	return conn.As(o.site.Namespace+o.Name(), "")
}

// Prepare implements Workload.
func (o *Orders) Prepare(ctx context.Context, conn *client.Client) error {
	conn, err := o.inNamespace(conn)
	if err != nil {
		return err
	}
	for i := range accounts {
		if _, err := client.SaveJSON(ctx, conn.Agent(nameIn(o, i)), check.Account{Balance: money}); err != nil {
			return err
		}
	}
	return keepAll(ctx, conn, o.Name())
}

// Run implements Workload.
func (o *Orders) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	conn, err := o.inNamespace(conn)
	if err != nil {
		return // Prepare has reported the error
	}
	var owners sync.WaitGroup
	defer owners.Wait()
	for i := range accounts {
		ownerRNG := rand.New(rand.NewPCG(rng.Uint64(), 0))
		owners.Go(func() {
			for ; ctx.Err() == nil; pause(ctx, ownerRNG, 50*time.Millisecond) {
				if ownerRNG.IntN(2) == 0 {
					o.serve(ctx, id, conn.Agent(nameIn(o, i)), ownerRNG)
				} else {
					o.run(ctx, id, conn, nameIn(o, i), ownerRNG)
				}
			}
		})
	}
	for ; ctx.Err() == nil; pause(ctx, rng, 60*time.Millisecond) {
		o.pay(ctx, id, conn, rng.IntN(5) > 0, rng)
	}
}

// nextOrder returns the number of the newest order, of one whose deadline is near, or of any earlier one.
func (o *Orders) nextOrder(rng *rand.Rand) int {
	newest := int(o.recorder.Now() / orderInterval)
	maxAge := oneOf(rng, 0, 0, int(3*orderTime/orderInterval), newest)
	return max(0, newest-rng.IntN(maxAge+1))
}

// payment returns the transaction for an order, and its amount. A few payments have a wrong amount.
// Without once, the transaction has a new ID.
func (o *Orders) payment(order int, once bool, rng *rand.Rand) (txn client.Txn, amount int) {
	fixed := rand.New(rand.NewPCG(uint64(order), 0))
	from := fixed.IntN(accounts)
	to := (from + 1 + fixed.IntN(accounts-1)) % accounts
	amount = 1 + fixed.IntN(30)
	txn = client.Txn{ID: fmt.Sprint("order-", order), Once: once, Timeout: oneOf(rng, orderTime, 2*orderTime)}
	if rng.IntN(10) == 0 {
		amount++
	}
	if !once {
		txn.ID = fmt.Sprint("plain-", o.recorder.Next())
	}
	txn.Participants = []client.TxnTask{
		{Agent: nameIn(o, from), Payload: fmt.Append(nil, -amount)}, {Agent: nameIn(o, to), Payload: fmt.Append(nil, amount)},
	}
	if rng.IntN(2) == 0 {
		slices.Reverse(txn.Participants)
	}
	return txn, amount
}

// pay makes one call for an order, and records the result. Some coordinators die at a
// random moment, or between the last vote and their decision.
func (o *Orders) pay(ctx context.Context, id int, conn *client.Client, once bool, rng *rand.Rand) {
	lifetime := callTime
	if rng.IntN(4) == 0 {
		lifetime = time.Duration(rng.Int64N(int64(50 * time.Millisecond)))
	}
	ctx, die := context.WithTimeout(ctx, lifetime)
	defer die()
	order := o.nextOrder(rng)
	txn, amount := o.payment(order, once, rng)
	if order%4 == 0 {
		txn.Decide = func(context.Context, hawser.TxnInfo) error {
			switch rng.IntN(6) {
			case 0:
				die()
			case 1:
				return errors.New("declined")
			}
			return nil
		}
	}
	op := o.recorder.Begin(history.Op{Client: id, Kind: history.Order, Agent: o.Name() + "/", Value: txn.ID, Sum: amount, Once: txn.Once, Stale: true})
	defer o.recorder.End(op)
	info, err := conn.Transact(ctx, txn)
	op.Outcome, op.Error = outcome(err)
	op.Code, op.Reason = hawser.CodeOf(err), string(hawser.ReasonOf(err))
	if info.State.Decided() {
		op.Revision, op.Number, op.Repeated = uint64(info.Revision), info.Attempt, info.Repeated
	}
}

// Check implements Workload.
func (o *Orders) Check(ops []history.Op, _ check.Final) []check.Verdict {
	o.mu.Lock()
	defer o.mu.Unlock()
	return []check.Verdict{check.Money(ops, o.ledgers), check.Orders(ops, o.ledgers), check.TxnLogs(ops, o.ledgers)}
}
